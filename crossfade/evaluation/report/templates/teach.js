// What the page of review.js shows of a lesson: overlays, all frames, and the marks of answers.
"use strict";

const OPACITY = 0.35;
const YELLOW = "#ffe600";
const PAUSE_MS = 700; // How long the effect of an answer is shown before the next frame.
let overlay = null;
let asked = 0; // The questions that were answered in this frame.

function isOn(id) {
  return $(id).getAttribute("aria-pressed") === "true";
}

function decoded(address) {
  const image = new Image();
  image.src = address;
  return image.decode().then(() => image);
}

// Draws a path, which is in fractions of the frame, with a rim that shows on any color.
function trace(pen, path, [left, top, width, height], color, size, rim = "#000") {
  const placed = new Path2D();
  placed.addPath(path, new DOMMatrix([width, 0, 0, height, left, top]));
  pen.lineCap = pen.lineJoin = "round";
  for (const [style, thickness] of [[rim, size + 2.5], [color, size]]) {
    pen.strokeStyle = style;
    pen.lineWidth = thickness * pen.canvas.width / (pen.canvas.clientWidth || pen.canvas.width);
    pen.stroke(placed);
  }
  return placed;
}

// It begins with a tiny circle, because browsers may drop a line without a length.
function line(corners) {
  const path = new Path2D();
  path.arc(...corners[0], 0.001, 0, 2 * Math.PI);
  for (const each of corners) path.lineTo(...each);
  return path;
}

// The frame lends only its brightness, because its own colors would shift those of the classes.
function cover(pen, image, source, area) {
  pen.save();
  for (const [operation, alpha] of [["color", 0.6], ["source-over", OPACITY]]) {
    pen.globalCompositeOperation = operation;
    pen.globalAlpha = alpha;
    pen.drawImage(image, ...source, ...area);
  }
  pen.restore();
}

function addFrames() {
  state.lesson.pictures.forEach((_, k) => {
    const button = $("frames").appendChild(document.createElement("button"));
    button.setAttribute("aria-label", `Frame ${k + 1}`);
    button.appendChild(document.createElement("canvas"));
    button.addEventListener("click", () => look(k));
  });
  for (const k of state.lesson.fixed) {
    $("classes").children[k].disabled = true;
    $("classes").children[k].title = "The source model labels this class, and answers cannot change it.";
  }
}

// The overlays of all frames come as one picture, one below the other.
async function drawFrames(overlays) {
  const images = await Promise.all(state.lesson.pictures.map(picture));
  const rows = overlays.naturalHeight / images.length;
  images.forEach((image, k) => {
    const canvas = $("frames").children[k].firstChild;
    [canvas.width, canvas.height] = [160, Math.round(160 * image.naturalHeight / image.naturalWidth)];
    const pen = canvas.getContext("2d");
    pen.drawImage(image, 0, 0, canvas.width, canvas.height);
    cover(pen, overlays, [0, k * rows, overlays.naturalWidth, rows], [0, 0, canvas.width, canvas.height]);
    $("frames").children[k].setAttribute("aria-current", k === state.lesson.frame);
  });
}

function look(frame) {
  return act("look", { frame });
}

async function redraw() {
  $("question").textContent = teaching.question();
  showUndo();
  draw(await still(state.point), true);
}

function showUndo() {
  const { restores, redo } = state.lesson;
  const last = `${restores ? "Restore" : "Undo"} “${state.last ?? "can't tell"}”`;
  $("undo").disabled = !(selected.length || state.answers || restores);
  $("undone").textContent = selected.length ? "Unselect" : $("undo").disabled ? "Undo" : last;
  $("redo").disabled = !redo;
}

// One wrong answer about a large region can turn a whole class into another.
function showEffect() {
  const { effect, used } = state.lesson;
  const last = effect && state.last ? ` The last one changed ${(100 * effect.share).toFixed(1)}% of all pixels.` : "";
  $("result").textContent = `${used || "No"} ${used > 1 ? "answers correct" : "answer corrects"} the teacher.${last}`;
  $("large").hidden = !effect?.changed;
  $("changed").textContent = effect?.changed ? `“${state.last ?? "can't tell"}” has changed much in all frames: ${effect.changed}.` : "";
}

function listMarks() {
  $("marks").replaceChildren(...state.lesson.marks.map(([label, corners, path, mark]) => {
    const button = document.createElement("button");
    button.textContent = `Remove “${state.classes[label]}”`;
    button.style.setProperty("--color", color(label));
    button.addEventListener("click", () => act("remove", { mark }));
    const chosen = { path: path ? new Path2D(path) : line(corners), width: path ? 5 : 14 };
    for (const event of ["pointerenter", "focus", "pointerleave", "blur"]) {
      button.addEventListener(event, () => {
        hovered = ["pointerenter", "focus"].includes(event) ? { corners, choices: [chosen], chosen } : null;
        redraw();
      });
    }
    return button;
  }));
}

async function addClass(event) {
  if (event.key === "Enter" && !event.isComposing && !(await act("add_class", { name: $("new").value }))) return;
  if (["Enter", "Escape"].includes(event.key) && !event.isComposing) {
    $("new").value = "";
    $("new").blur();
  }
}

async function moveOn() {
  busy = true; // so that no answer goes to a question which is about to disappear
  document.body.setAttribute("aria-busy", true);
  draw(await still(state.point), false);
  await new Promise((wake) => setTimeout(wake, PAUSE_MS));
  busy = false;
  await look(selected.length ? state.lesson.frame : state.lesson.next); // A click meanwhile keeps the frame.
}

const teaching = {
  finished: "The lesson is finished, and the terminal shows what follows. You can close this tab.",

  // The enlarged view shows a region whole, with some of its surroundings.
  focus(aspect) {
    const { corners, chosen } = toName().at(-1);
    if (!chosen) return corners[0];
    const [x, y, width, height] = chosen.box;
    const side = Math.max(width * Math.max(1, aspect), height / Math.min(1, aspect));
    return [x + width / 2, y + height / 2, Math.min(1, 0.8 / (side * ZOOMS[1]))];
  },

  question() {
    const { corners, chosen } = toName().at(-1);
    if (selected.length > 1) return `What are these ${selected.length} yellow marks?`;
    if (chosen) return "What is inside the yellow outline?";
    return corners.length > 1 ? "What is under the line?" : "What is at the center of the ring?";
  },

  start() {
    addFrames();
    listenToPointer();
    const shift = (step) => look((state.lesson.frame + step + state.lesson.pictures.length) % state.lesson.pictures.length);
    bind("onward", ["enter"], () => look(state.lesson.next));
    bind("earlier", ["arrowleft"], () => shift(-1));
    bind("later", ["arrowright"], () => shift(1));
    bind("smaller", ["arrowdown"], () => resize(-1));
    bind("larger", ["arrowup"], () => resize(1));
    bind("revert", [], () => act("undo"));
    bind("redo", ["control+y", "control+shift+z"], () => act("redo"));
    for (const [id, key] of [["overlaid", " "], ["outlined", "."]]) {
      bind(id, [key], () => {
        $(id).setAttribute("aria-pressed", !isOn(id));
        hovered = null;
        redraw();
      });
    }
    $("new").hidden = !state.lesson.open;
    $("new").addEventListener("keydown", addClass);
  },

  async prepare({ lesson, point }) {
    overlay = await decoded(lesson.overlay);
    if (lesson.frame !== state?.lesson.frame) {
      asked = 0;
      selected = [];
      regions = numbered(lesson.regions, 0);
    }
    hovered = null;
    questioned = selection([[point.x, point.y]], [], regions[point.region] ?? null);
  },

  // The enlarged view stays free of the overlay, so that one sees what is really there.
  paint(canvas, area, marked) {
    const [pen, isWhole] = [canvas.getContext("2d"), canvas === $("frame")];
    if (isWhole && isOn("overlaid")) {
      cover(pen, overlay, [0, 0, overlay.naturalWidth, overlay.naturalHeight], area);
      for (const [label, corners, path] of state.lesson.marks) {
        if (path) trace(pen, new Path2D(path), area, color(label), 1.5, "#fff");
        trace(pen, line(path ? corners.slice(0, 1) : corners), area, color(label), 8, "#fff");
      }
    }
    if (isWhole && hovered?.chosen) trace(pen, hovered.chosen.path, area, "#fff", hovered.chosen.width ?? 1.5);
    const outside = new Path2D();
    outside.rect(...area);
    for (const { corners, chosen } of marked ? toName() : []) {
      if (chosen) outside.addPath(trace(pen, chosen.path, area, YELLOW, 2));
      else if (corners.length > 1) trace(pen, line(corners), area, YELLOW, 3);
      else ring(canvas, corners[0], area);
    }
    pen.fillStyle = "#0005"; // An outline alone does not tell which of its sides is meant.
    if (marked && !isWhole && toName().length === 1 && toName()[0].chosen) pen.fill(outside, "evenodd");
  },

  async report() {
    showEffect();
    showUndo();
    listMarks();
    await drawFrames(await decoded(state.lesson.overlays));
  },

  async answer(label) {
    await outlining;
    if (busy || (label === null && unselect(Infinity))) return;
    const isQuestion = !selected.length;
    for (const each of [...toName()]) {
      selected.shift();
      if (await act("answer", { corners: each.corners, region: each.chosen?.id, label })) continue;
      if (!isQuestion) selected.unshift(each);
      return redraw();
    }
    if (isQuestion && ++asked >= state.lesson.questions && !state.lesson.effect.changed) await moveOn();
  },
};
