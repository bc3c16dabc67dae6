// Updates the live sections of the cluster page, and starts a switchover when the user drags the
// primary's crown icon onto another node. Every page also works without this script.
"use strict";

for (const button of document.querySelectorAll("[data-language]")) {
  button.addEventListener("click", () => {
    document.cookie = "baton-language=" + button.dataset.language + "; max-age=31536000; samesite=strict";
    location.reload();
  });
}

const live = document.querySelectorAll("[data-live]");
const disconnectedNotice = document.getElementById("lost-touch");
let stream;

function replaceSection(section, html) {
  // Keep the focused link and the expanded details.
  const focusedHref = section.contains(document.activeElement) && document.activeElement.getAttribute("href");
  const open = [...section.querySelectorAll("details")].map((d) => d.open);
  section.innerHTML = html;
  section.querySelectorAll("details").forEach((d, i) => { d.open = open[i] || false; });
  if (focusedHref) {
    const link = [...section.querySelectorAll("a")].find((a) => a.getAttribute("href") === focusedHref);
    if (link) link.focus();
  }
}

function connect() {
  if (stream) stream.close();
  stream = undefined;
  if (document.hidden) return; // browsers limit connections, so a hidden tab closes its event stream
  stream = new EventSource("live" + location.search);
  stream.onopen = () => { disconnectedNotice.hidden = true; };
  stream.onerror = () => {
    disconnectedNotice.hidden = false;
    // The browser does not reconnect automatically after an error response.
    if (stream && stream.readyState === EventSource.CLOSED) setTimeout(connect, 3000);
  };
  for (const section of live) {
    stream.addEventListener(section.id, (e) => { if (!dragged) replaceSection(section, JSON.parse(e.data)); });
  }
}

let dragged = false;
if (live.length) {
  connect();
  document.addEventListener("visibilitychange", connect);
  addEventListener("online", connect);
  addEventListener("offline", () => { disconnectedNotice.hidden = false; }); // the event stream would fail only minutes later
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
