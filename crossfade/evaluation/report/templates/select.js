// How a person selects regions, points and lines in a frame of `crossfade review`.
//
// A selection has `corners`, and `choices` from the smallest to the largest, of which one is `chosen`. The first choice
// is null, which stands for the bare point or line.
"use strict";

const MAX_CORNERS = 200;
let regions = []; // Those of the frame.
let selected = []; // What the person has marked and not yet named, in place of the question.
let hovered = null; // What a click would select.
let questioned = null;
let outlining = null; // The request for outlines, for which a quick key has to wait.

function numbered(described, first) {
  return described.map((region, k) => ({ ...region, id: first + k, path: new Path2D(region.path) }));
}

function contains(path, [x, y]) {
  return $("frame").getContext("2d").isPointInPath(path, x, y, "evenodd");
}

function selection(corners, made = [], preferred = undefined) {
  const found = corners.length > 1 ? [] : regions.filter((region) => contains(region.path, corners[0]));
  const choices = [null, ...[...found, ...made].sort((a, b) => a.area - b.area)];
  const best = isOn("outlined") ? choices.reduce((a, b) => (a?.quality > b.quality ? a : b)) : null;
  return { corners, choices, chosen: choices.includes(preferred) ? preferred : best };
}

function toName() {
  return selected.length ? selected : [hovered?.stepped ? hovered : questioned];
}

function resize(step) {
  if (busy) return;
  const each = selected.at(-1) ?? hovered ?? questioned;
  each.chosen = each.choices[Math.max(0, Math.min(each.choices.length - 1, each.choices.indexOf(each.chosen) + step))];
  each.stepped = true;
  redraw();
}

// Returns whether there was anything to drop.
function unselect(count) {
  if (busy || !selected.splice(-count).length) return false;
  redraw();
  return true;
}

function corner(event) {
  const box = $("frame").getBoundingClientRect();
  const fractions = [(event.clientX - box.left) / box.width, (event.clientY - box.top) / box.height];
  return fractions.map((part) => Number(Math.min(1, Math.max(0, part)).toFixed(4)));
}

// A size that the person has stepped to stays while the pointer is in that region.
function hover(event) {
  const kept = hovered?.stepped ? hovered.chosen : undefined;
  hovered = selection([corner(event)], [], kept);
  hovered.stepped = hovered.chosen === kept;
}

function listenToPointer() {
  const frame = $("frame");
  const isDrawing = (event) => selected.length && frame.hasPointerCapture(event.pointerId);
  frame.addEventListener("pointerdown", (event) => {
    if (event.button) return;
    frame.setPointerCapture(event.pointerId);
    hover(event);
    selected.push(hovered);
    hovered = null;
    redraw();
  });
  frame.addEventListener("pointermove", (event) => {
    if (isDrawing(event)) {
      const { corners } = selected.at(-1);
      const [[x, y], [lastX, lastY]] = [corner(event), corners.at(-1)];
      // A click that slips is still a click.
      if (corners.length >= MAX_CORNERS || Math.hypot(x - lastX, y - lastY) < 0.015) return;
      selected.splice(-1, 1, selection([...corners, [x, y]]));
    } else hover(event);
    redraw();
  });
  frame.addEventListener("pointerup", (event) => {
    if (isDrawing(event) && isOn("outlined")) outlining = outline(selected.at(-1));
  });
  frame.addEventListener("pointerleave", () => {
    hovered = null;
    if (!busy) redraw();
  });
}

// SAM adds its own choices. A region that the pointer has shown stays chosen.
async function outline(each) {
  await idle();
  if (!selected.includes(each) || !(await act("outline", { corners: each.corners }))) return;
  const preferred = each.stepped ? each.chosen : each.chosen ?? undefined;
  Object.assign(each, selection(each.corners, numbered(state.lesson.made, regions.length), preferred));
  await redraw();
}
