// Swaps in what has changed, and lets the crown be dragged. Without it every page still works.
"use strict";

for (const button of document.querySelectorAll("[data-language]")) {
  button.addEventListener("click", () => {
    document.cookie = "baton-language=" + button.dataset.language + "; max-age=31536000; samesite=strict";
    location.reload();
  });
}

const live = document.querySelectorAll("[data-live]");
const lostTouch = document.getElementById("lost-touch");
let stream;

function swap(section, html) {
  // Whoever is on a link or has opened a detail stays there.
  const at = section.contains(document.activeElement) && document.activeElement.getAttribute("href");
  const open = [...section.querySelectorAll("details")].map((d) => d.open);
  section.innerHTML = html;
  section.querySelectorAll("details").forEach((d, i) => { d.open = open[i] || false; });
  if (at) {
    const again = [...section.querySelectorAll("a")].find((a) => a.getAttribute("href") === at);
    if (again) again.focus();
  }
}

function look() {
  if (stream) stream.close();
  stream = undefined;
  if (document.hidden) return; // a browser has few connections, and nobody looks
  stream = new EventSource("live" + location.search);
  stream.onopen = () => { lostTouch.hidden = true; };
  stream.onerror = () => {
    lostTouch.hidden = false;
    // The browser gives up by itself where it was refused.
    if (stream && stream.readyState === EventSource.CLOSED) setTimeout(look, 3000);
  };
  for (const section of live) {
    stream.addEventListener(section.id, (e) => { if (!dragged) swap(section, JSON.parse(e.data)); });
  }
}

let dragged = false;
if (live.length) {
  look();
  document.addEventListener("visibilitychange", look);
  addEventListener("online", look);
  addEventListener("offline", () => { lostTouch.hidden = false; }); // the stream would notice minutes later
  const target = (e) => e.target.closest && e.target.closest("[data-takes]");
  document.addEventListener("dragstart", (e) => {
    if (!e.target.classList || !e.target.classList.contains("crown")) return;
    dragged = true;
    e.dataTransfer.setData("text/plain", "crown");
    e.dataTransfer.effectAllowed = "move";
  });
  document.addEventListener("dragend", () => { dragged = false; });
  document.addEventListener("dragover", (e) => {
    document.querySelectorAll(".over").forEach((n) => n.classList.remove("over"));
    const node = dragged && target(e);
    if (node) { e.preventDefault(); node.classList.add("over"); }
  });
  document.addEventListener("drop", (e) => {
    const node = dragged && target(e);
    if (!node) return;
    e.preventDefault();
    location.href = "do?kind=switchover&to=" + encodeURIComponent(node.dataset.node);
  });
}
