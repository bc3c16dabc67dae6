// Updates the fleet's page. If an update fails or is late, the script hides the list, so that an old
// state is never taken for the current one.
"use strict";

const list = document.getElementById("fleet");
const outdatedNotice = document.getElementById("outdated");
let updatedAt = Date.now();
let isUpdating = false;

function setOutdated(isOutdated) {
  list.hidden = isOutdated;
  outdatedNotice.hidden = !isOutdated;
}

async function update() {
  const maxAge = 1000 * list.dataset.maxAge;
  const began = Date.now();
  if (began - updatedAt > maxAge) setOutdated(true); // timers stop in a hidden tab and on a sleeping laptop
  if (isUpdating || document.hidden) return;
  isUpdating = true;
  try {
    const response = await fetch(location.href, { signal: AbortSignal.timeout(maxAge) });
    if (response.status === 401) location.reload(); // the session has ended
    const current = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("fleet");
    replaceSection(list, current.innerHTML); // an error page has no list, so this throws
    updatedAt = began;
    setOutdated(false);
  } catch {
    setOutdated(true);
  }
  isUpdating = false;
}

setInterval(update, 1000 * list.dataset.refresh);
document.addEventListener("visibilitychange", update);
