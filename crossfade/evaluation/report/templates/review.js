// The page of `crossfade review`. Names of classes and files reach the document through textContent only.
"use strict";

const KEYS = "abcdefghijklmnopqrstuvwxyz123456789";
const ZOOMS = [2, 3, 5, 8, 13];
const $ = (id) => document.getElementById(id);
const pictures = new Map();
const keys = new Map();
let state = null;
let busy = true; // An answer counts only while its point is on the screen.
let zoom = 1;

function picture(address) {
  if (!pictures.has(address)) {
    const image = new Image();
    image.src = address;
    pictures.set(address, image.decode().then(() => image, (error) => {
      pictures.delete(address);
      throw error;
    }));
  }
  return pictures.get(address);
}

function still(point) {
  return picture(point.picture);
}

function color(label) {
  return `rgb(${state.colors[label].join()})`;
}

// `area` is where the frame lies on the canvas.
function ring(canvas, point, area) {
  const [x, y] = point.map((part, k) => area[k] + part * area[k + 2]);
  const radius = canvas === $("frame") ? 11 : 16;
  const pen = canvas.getContext("2d");
  const unit = canvas.width / (canvas.clientWidth || canvas.width);
  for (const [color, width] of [["#000", 4], ["#ffe600", 2]]) {
    pen.strokeStyle = color;
    pen.lineWidth = width * unit;
    pen.beginPath();
    pen.arc(x, y, radius * unit, 0, 2 * Math.PI);
    for (const [right, down] of [[1, 0], [0, 1], [-1, 0], [0, -1]]) {
      pen.moveTo(x + right * radius * unit * 0.4, y + down * radius * unit * 0.4);
      pen.lineTo(x + right * radius * unit * 1.6, y + down * radius * unit * 1.6);
    }
    pen.stroke();
  }
}

function draw(image, marked) {
  const [frame, near] = [$("frame"), $("zoom")];
  const [width, height] = [image.naturalWidth, image.naturalHeight];
  const [x, y, closeness = 1] = teaching.focus(width / height);
  frame.parentElement.style.setProperty("--aspect", width / height);
  frame.height = 900;
  frame.width = Math.round(900 * width / height);
  frame.getContext("2d").drawImage(image, 0, 0, frame.width, frame.height);
  const scale = closeness * near.width * ZOOMS[zoom] / Math.min(width, height);
  const pen = near.getContext("2d");
  pen.clearRect(0, 0, near.width, near.height);
  pen.imageSmoothingQuality = "high";
  const area = [near.width / 2 - x * width * scale, near.height / 2 - y * height * scale, width * scale, height * scale];
  pen.drawImage(image, ...area);
  teaching.paint(frame, [0, 0, frame.width, frame.height], marked);
  teaching.paint(near, area, marked);
}

async function magnify(step) {
  if (busy) return;
  zoom = Math.min(ZOOMS.length - 1, Math.max(0, zoom + step));
  draw(await still(state.point), true);
}

// A class gets its initial if that is free, else another of its letters, else any key that is left.
function assignKeys(names) {
  const assigned = names.map(() => null);
  const isFree = (key) => KEYS.includes(key) && !assigned.includes(key) && !keys.has(key);
  for (const choices of [(name) => name.slice(0, 1), (name) => name, () => KEYS]) {
    names.forEach((name, k) => {
      assigned[k] ??= [...choices(name.toLowerCase())].find(isFree);
    });
  }
  return assigned;
}

// Classes that have a button keep it and their key.
function addClasses() {
  const first = $("classes").children.length;
  const assigned = assignKeys(state.classes.slice(first));
  state.classes.slice(first).forEach((name, k) => {
    const button = $("classes").appendChild(document.createElement("button"));
    button.style.setProperty("--color", color(first + k));
    if (assigned[k]) {
      button.appendChild(document.createElement("kbd")).textContent = assigned[k];
      button.setAttribute("aria-keyshortcuts", assigned[k]);
      keys.set(assigned[k], button);
    }
    button.appendChild(document.createElement("span")).textContent = name;
    button.addEventListener("click", () => teaching.answer(first + k));
  });
  $("search").hidden &&= assigned.every(Boolean);
}

function filterClasses() {
  const text = $("search").value.toLowerCase();
  state.classes.forEach((name, k) => { $("classes").children[k].hidden = !name.toLowerCase().includes(text); });
}

async function show(next, finished) {
  const image = finished ? null : await still(next.point);
  const first = !state;
  await teaching.prepare(next);
  state = next;
  addClasses();
  if (first) teaching.start();
  $("asking").hidden = $("unsure").hidden = !image;
  $("actions").hidden = finished;
  $("place").textContent = image ? state.point.place : "";
  $("question").textContent = image ? teaching.question() : teaching.finished;
  $("search").value = "";
  filterClasses();
  if (image) draw(image, true);
  await teaching.report();
}

function fail(error) {
  const lost = error instanceof TypeError || error instanceof DOMException;
  $("error").textContent = lost
    ? "The server is not responding. Your earlier answers are saved: run crossfade review again and open its new address."
    : error.message;
  $("error").hidden = false;
}

async function send(route, body) {
  busy = true;
  document.body.setAttribute("aria-busy", true);
  try {
    const response = await fetch(route, body && { method: "POST", body: JSON.stringify(body) });
    if (!response.ok) throw new Error(await response.text());
    await show(await response.json(), route === "finish");
    $("error").textContent = "Nothing was changed, because the lesson has gone on in another tab. This page is now up to date.";
    $("error").hidden = !state.outdated;
  } catch (error) {
    fail(error);
  }
  busy = !state || $("actions").hidden;
  document.body.setAttribute("aria-busy", false);
}

async function idle() {
  while (busy) await new Promise((wake) => setTimeout(wake, 20));
}

// Returns whether it was done.
async function act(route, body) {
  if (busy) return false;
  await send(route, { version: state.version, frame: state.lesson.frame, ...body });
  return $("error").hidden;
}

function bind(id, shortcuts, action) {
  $(id).addEventListener("click", action);
  for (const key of shortcuts) keys.set(key, $(id));
}

function searchKey(event) {
  if (event.key === "Enter") {
    const exact = state.classes.findIndex((name) => name.toLowerCase() === $("search").value.toLowerCase());
    if ($("search").value) ($("classes").children[exact] ?? $("classes").querySelector("button:not([hidden])"))?.click();
  }
  if (event.key === "Enter" || event.key === "Escape") $("search").blur();
}

bind("closer", ["+", "="], () => magnify(1));
bind("farther", ["-"], () => magnify(-1));
bind("unsure", ["0", "?"], () => state && teaching.answer(null));
bind("undo", ["backspace", "control+z"], () => idle().then(() => unselect(1) || act("undo")));
bind("finish", ["escape"], () => act("finish"));
$("search").addEventListener("input", filterClasses);

// After a click with the mouse, Space must switch the overlay and not press that button again.
document.addEventListener("click", (event) => { if (event.detail) event.target.closest("button")?.blur(); });
document.addEventListener("keydown", (event) => {
  if (event.altKey || event.target === $("new")) return;
  if (event.target === $("search")) return searchKey(event);
  if ([" ", "Enter"].includes(event.key) && event.target.closest("button")) return;
  if (event.key === "Escape" && unselect(Infinity)) return;
  const key = (event.ctrlKey || event.metaKey ? `control+${event.shiftKey ? "shift+" : ""}` : "") + event.key.toLowerCase();
  const target = key === "/" && !$("search").hidden ? $("search") : keys.get(key);
  if (!target) return;
  event.preventDefault();
  if (target === $("search")) target.focus();
  else if (!event.repeat) target.click();
});

document.addEventListener("DOMContentLoaded", () => send("state"));
