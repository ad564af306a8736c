"use strict";
// A button in every heading sorts its table: first the direction that puts the largest number or the first name on top.
for (const table of document.querySelectorAll("table[data-sortable]")) {
  const headings = [...table.tHead.rows[0].cells];
  headings.forEach((heading, column) => {
    const words = heading.classList.contains("words");
    const button = document.createElement("button");
    button.type = "button";
    button.textContent = heading.textContent;
    heading.replaceChildren(button);
    button.addEventListener("click", () => {
      const first = words ? "ascending" : "descending";
      const other = words ? "descending" : "ascending";
      const order = heading.getAttribute("aria-sort") === first ? other : first;
      headings.forEach((cell) => cell.removeAttribute("aria-sort"));
      heading.setAttribute("aria-sort", order);
      sortRows(table.tBodies[0], column, words, order === "ascending" ? 1 : -1);
    });
  });
}

// Cells without a number stay at the end in either direction.
function sortRows(body, column, words, sign) {
  const text = (row) => row.cells[column].textContent.trim();
  const number = (row) => parseFloat(text(row).replace("−", "-"));
  const compare = (a, b) => {
    if (words) return sign * text(a).localeCompare(text(b));
    const [x, y] = [number(a), number(b)];
    if (Number.isNaN(x) || Number.isNaN(y)) return Number.isNaN(x) - Number.isNaN(y);
    return sign * (x - y);
  };
  body.append(...[...body.rows].sort(compare));
}
