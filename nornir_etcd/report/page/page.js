{
  const root = document.documentElement;

  // The theme is the system's until the button is used. The choice is saved if the browser allows it for this page.
  const button = document.getElementById("theme");
  const system = matchMedia("(prefers-color-scheme: dark)");
  const kept = (value) => {
    try {
      if (value !== undefined) localStorage.setItem("nornir-etcd-theme", value);
      return localStorage.getItem("nornir-etcd-theme");
    } catch {
      return null; // the browser has no storage for files, or it is turned off
    }
  };
  const dark = () => (root.dataset.theme ? root.dataset.theme === "dark" : system.matches);
  const show = () => {
    button.textContent = dark() ? "light theme" : "dark theme";
  };
  if (["light", "dark"].includes(kept())) root.dataset.theme = kept();
  button.addEventListener("click", () => {
    root.dataset.theme = dark() ? "light" : "dark";
    kept(root.dataset.theme);
    show();
  });
  system.addEventListener("change", show);
  button.hidden = false;
  show();

  // A link to a folded cluster opens it.
  const unfold = () => {
    const place = location.hash.length > 1 && document.getElementById(location.hash.slice(1));
    const folded = place && place.querySelector(":scope > details");
    if (folded) folded.open = true;
  };
  addEventListener("hashchange", unfold);
  unfold();

  // Folded parts are opened for printing, except the conditions before and after finished steps.
  let opened = [];
  let secondary = null;
  addEventListener("beforeprint", () => {
    opened = [...document.querySelectorAll("details:not([open], .why), details.why:not([open]):has(pre, code)")];
    for (const one of opened) one.open = true;
    secondary = document.querySelector("input[name=secondary]:not(:checked)");
    secondary?.click();
  });
  addEventListener("afterprint", () => {
    for (const one of opened) one.open = false;
    secondary?.click();
  });
}
