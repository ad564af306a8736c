// What `crossfade review --teach` adds to the page of review.js: overlays, all frames, and marks of one's own.
"use strict";

const OPACITY = 0.5;
const MAX_CORNERS = 200;
const PAUSE_MS = 700; // How long the effect of an answer is shown before the next frame.
let overlay = null;
let own = []; // The corners of the point or the line that the person has marked, in place of the question.
let asked = 0; // The questions that were answered in this frame.

function decoded(address) {
  const image = new Image();
  image.src = address;
  return image.decode().then(() => image);
}

function line(pen, corners, [left, top, width, height], color, size) {
  pen.lineCap = pen.lineJoin = "round";
  for (const [style, thickness] of [["#000", 1.8 * size], ["#fff", 1.4 * size], [color, size]]) {
    pen.strokeStyle = style;
    pen.lineWidth = thickness;
    pen.beginPath();
    for (const [x, y] of [corners[0], ...corners]) pen.lineTo(left + x * width, top + y * height);
    pen.stroke();
  }
}

// The frame turns gray below the overlay, because its own colors would shift those of the classes.
function cover(pen, image, source, area) {
  pen.save();
  pen.globalCompositeOperation = "saturation";
  pen.fillRect(...area);
  pen.globalCompositeOperation = "source-over";
  pen.globalAlpha = OPACITY;
  pen.drawImage(image, ...source, ...area);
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
  draw(await still(state.point), true);
}

function corner(event) {
  const box = $("frame").getBoundingClientRect();
  const fractions = [(event.clientX - box.left) / box.width, (event.clientY - box.top) / box.height];
  return fractions.map((part) => Number(Math.min(1, Math.max(0, part)).toFixed(4)));
}

$("frame").addEventListener("pointerdown", (event) => {
  if (busy || !state.lesson || event.button) return;
  $("frame").setPointerCapture(event.pointerId);
  own = [corner(event)];
  redraw();
});
$("frame").addEventListener("pointermove", (event) => {
  if (!own.length || own.length >= MAX_CORNERS || !$("frame").hasPointerCapture(event.pointerId)) return;
  const [[x, y], [lastX, lastY]] = [corner(event), own.at(-1)];
  if (Math.hypot(x - lastX, y - lastY) < 0.015) return; // A click that slips is still a click.
  own.push([x, y]);
  redraw();
});

const teaching = {
  finished: "The lesson is finished, and the terminal shows what follows. You can close this tab.",
  request: () => ({ frame: state.lesson.frame }),
  focus: () => own[0] ?? [state.point.x, state.point.y],
  question: () => (own.length > 1 ? "What is under the line?" : "What is at the center of the ring?"),

  start() {
    document.body.className = "teaching";
    document.title = "Teach · crossfade";
    zoom = 1;
    addFrames();
    const shift = (step) => look((state.lesson.frame + step + state.lesson.pictures.length) % state.lesson.pictures.length);
    bind("onward", ["enter"], () => look(state.lesson.next));
    bind("earlier", ["arrowleft"], () => shift(-1));
    bind("later", ["arrowright"], () => shift(1));
    bind("overlaid", [" "], () => {
      $("overlaid").setAttribute("aria-pressed", $("overlaid").getAttribute("aria-pressed") !== "true");
      redraw();
    });
  },

  async prepare(next) {
    if (next.lesson.frame !== state?.lesson.frame) asked = 0;
    overlay = await decoded(next.lesson.overlay);
    own = [];
  },

  // The enlarged view stays free of the overlay, so that one sees what is really there.
  paint(canvas, area) {
    const pen = canvas.getContext("2d");
    const size = 7 * canvas.width / (canvas.clientWidth || canvas.width);
    if (canvas === $("frame") && $("overlaid").getAttribute("aria-pressed") === "true") {
      cover(pen, overlay, [0, 0, overlay.naturalWidth, overlay.naturalHeight], area);
      for (const [label, corners] of state.lesson.marks) line(pen, corners, area, `rgb(${state.colors[label].join()})`, size);
    }
    if (own.length > 1) line(pen, own, area, "#ffe600", size / 2);
  },

  async report() {
    const { used } = state.lesson; // those of reviews too
    $("result").textContent = `${used || "No"} ${used > 1 ? "answers correct" : "answer corrects"} the teacher.`;
    await drawFrames(await decoded(state.lesson.overlays));
  },

  async answer(label) {
    if (busy) return;
    if (label === null && own.length) {
      own = [];
      return redraw();
    }
    const [isQuestion, before] = [!own.length, state.answers];
    await act("answer", { corners: isQuestion ? [teaching.focus()] : own, label });
    if (!isQuestion || state.answers === before || ++asked < state.lesson.questions) return;
    busy = true; // so that no answer goes to a question which is about to disappear
    document.body.setAttribute("aria-busy", true);
    draw(await still(state.point), false);
    await new Promise((wake) => setTimeout(wake, PAUSE_MS));
    busy = false;
    await look(state.lesson.next);
  },
};
