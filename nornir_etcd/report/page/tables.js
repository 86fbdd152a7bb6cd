"use strict";
// For the page, and for each output of a notebook. There it runs once for each output, and skips those that are done.
for (const root of document.querySelectorAll("main.report:not([data-ready]), .nornir-etcd:not([data-ready])")) {
  root.dataset.ready = "";

  // Sorting: each heading gets a button, so that it works with the keyboard.
  const words = new Intl.Collator(undefined, { numeric: true });
  for (const table of root.querySelectorAll("table.sortable")) {
    const headings = [...table.tHead.rows[0].cells];
    headings.forEach((heading, column) => {
      const kind = heading.dataset.sort;
      if (!kind) return;
      const press = document.createElement("button");
      press.type = "button";
      heading.dataset.label = heading.textContent.trim(); // for printing
      press.append(...heading.childNodes);
      heading.append(press);
      press.addEventListener("click", () => {
        const down = heading.getAttribute("aria-sort") === "ascending";
        for (const other of headings) other.removeAttribute("aria-sort");
        heading.setAttribute("aria-sort", down ? "descending" : "ascending");
        const key = (row) => {
          const cell = row.cells[column];
          const text = cell.dataset.key ?? cell.textContent.trim();
          return kind === "number" ? Number(text) : text;
        };
        const keyed = [...table.tBodies[0].rows].map((row) => [key(row), row]);
        keyed.sort(([a], [b]) => (kind === "number" ? a - b : words.compare(a, b)) * (down ? -1 : 1));
        table.tBodies[0].append(...keyed.map(([, row]) => row));
      });
    });
  }

  // Filtering: by text, and findings also by severity, cluster, check and subject.
  const form = root.querySelector("form.filters");
  if (form) {
    const rows = [...root.querySelectorAll("table.filtered tbody tr")];
    const texts = new Map(rows.map((row) => [row, row.textContent.replace(/\s+/g, " ").toLowerCase()]));
    const filter = () => {
      const chosen = new FormData(form);
      const severities = new Set(chosen.getAll("severity"));
      const text = chosen.get("text").trim().replace(/\s+/g, " ").toLowerCase();
      // A reader who looks for something in particular also finds what is not about this run.
      const withSecondary = Boolean(text || chosen.get("secondary") || chosen.get("code") || chosen.get("subject"));
      let shown = 0;
      for (const row of rows) {
        const fits =
          (withSecondary || !("secondary" in row.dataset)) &&
          (!row.dataset.severity || severities.has(row.dataset.severity)) &&
          ["cluster", "code", "subject"].every((name) => !chosen.get(name) || row.dataset[name].split(" ").includes(chosen.get(name))) &&
          texts.get(row).includes(text);
        row.hidden = !fits;
        shown += fits;
      }
      form.querySelector("output").textContent = `${shown} of ${rows.length} shown`;
    };
    form.addEventListener("input", filter);
    form.addEventListener("submit", (event) => event.preventDefault());
    form.hidden = false;
    filter();
  }
}
