// Tests the web UI of a running cluster in a real browser: with a mouse, with a keyboard, on a
// phone screen, and for accessibility (axe). It prints each step, and exits with status 1 at the
// first failure.
//
//   node page.mjs https://10.77.0.11:7482 TOKEN
import assert from 'node:assert/strict';
import { checkAccessibility, finish, logIn, openPage, scriptErrors } from './common.mjs';

/** @typedef {import('playwright-core').Page} Page */

const [, , base, token] = process.argv;

/** @param {import('playwright-core').BrowserContextOptions} options */
async function open(options) {
  const page = await openPage(options);
  page.on('response', (r) => { if (r.status() >= 500) scriptErrors.push(`${r.url()}: ${r.status()}`); });
  return page;
}

/**
 * @param {Page} page
 * @param {string | null} node
 */
async function waitForPrimary(page, node) {
  await page.locator(`#live[data-primary="${node}"][data-ready=true]`).waitFor();
  await page.locator(`[data-node="${node}"][data-role=primary]`).waitFor();
}

/** @param {Page} page */
function waitForStream(page) {
  return page.waitForResponse((r) => r.request().resourceType() === 'eventsource');
}

/**
 * Opens the overview, and waits until its event stream is connected.
 * @param {Page} page
 */
async function openLivePage(page) {
  await Promise.all([waitForStream(page), page.goto(base + '/')]);
}

/**
 * Follows every link of the UI once per view, and checks the view's accessibility and width.
 * @param {Page} page
 * @param {string} name
 */
async function checkAllViews(page, name) {
  const views = new Map([['/', base + '/'], ['/login', base + '/login']]);
  for (const [view, url] of views) {
    await page.goto(url);
    await checkAccessibility(page, `${name}: ${view}`);
    assert.doesNotMatch(await page.locator('main').innerText(), /`|\s\[db\d|%!/, `${name}: ${view} shows a raw string`);
    for (const href of await page.locator('a[href]').evaluateAll((all) => all.map((a) => /** @type {HTMLAnchorElement} */ (a).href))) {
      const link = new URL(href);
      const key = link.pathname + (link.searchParams.get('kind') ?? '');
      if (link.origin === base && !key.includes('.') && !key.startsWith('/v1') && !views.has(key)) views.set(key, href);
    }
  }
  for (const view of ['/node', '/switches', '/switch', '/outage', '/lost', '/actions', '/settings', '/doswitchover', '/dofailover']) {
    assert.ok(views.has(view), `${name}: no link leads to ${view}`);
  }
}

/**
 * Confirms the operation in the open dialog or page, and waits for its result.
 * @param {Page} page
 */
async function confirm(page, result = 'done') {
  await Promise.all([page.waitForEvent('load'), page.locator('[data-confirm]').click()]);
  await page.locator(`[data-request=${result}]`).waitFor();
}

const page = await open({ viewport: { width: 1200, height: 900 } });
await page.goto(base + '/');
assert.equal(await page.locator('[data-action]').count(), 0, 'an anonymous user is offered an operation');
await checkAccessibility(page, 'anonymous user');
await logIn(page, base, token);
const was = await page.locator('#live[data-ready=true]').getAttribute('data-primary');

// Switchover with the mouse: drag the primary's badge onto another node.
const next = await page.locator('[data-takes]').first().getAttribute('data-node');
await page.locator('.crown').dragTo(page.locator(`[data-node="${next}"]`));
assert.equal(await page.locator('dialog[open] select[name=to]').inputValue(), next);
assert.equal(await page.locator('[data-confirm]').innerText(), `Switch over to ${next}`);
await checkAccessibility(page, 'switchover dialog');
await page.locator('input[name=why]').fill('try <b>the badge</b>');
await confirm(page);
await waitForPrimary(page, next);
console.log(`switchover by drag and drop from ${was} to ${next}`);

await checkAllViews(page, 'light theme');
const phone = await open({ viewport: { width: 390, height: 800 }, colorScheme: 'dark', locale: 'zh-CN', isMobile: true, hasTouch: true });
await logIn(phone, base, token);
await checkAllViews(phone, 'phone, dark theme, Chinese');
console.log('checked all views on a desktop and on a phone');

// Switchover with the keyboard only. A second user sees its progress.
await phone.goto(base + '/');
await waitForPrimary(phone, next);
await page.goto(base + '/');
await page.locator(`[data-action=switchover][data-target="${was}"]`).focus();
await page.keyboard.press('Enter');
await page.locator('dialog[open]').waitFor();
for (let i = 0; i < 30 && await page.locator('[data-confirm]:focus').count() === 0; i++) {
  await page.keyboard.press('Tab');
}
await page.keyboard.press('Enter');
await waitForPrimary(phone, was);
await waitForPrimary(page, was);
await phone.locator('.steps li').nth(3).waitFor();
console.log(`switchover by keyboard back to ${was}; a phone showed its progress`);

// The history shows the finished switchover without a reload.
await page.goto(base + '/switches');
await page.locator('[data-switch]', { hasText: new RegExp(`${next} → ${was}\\s*[\\d.]+\\s*m?s`) }).getByRole('link').click();
await page.locator('[data-waterfall]').waitFor();

// Pause and resume automatic failover, and turn maintenance mode on and off.
for (const [action, problem] of [['pause', 'paused'], ['resume'], ['maintenance', 'in-maintenance'], ['maintenance-end']]) {
  await page.goto(base + '/');
  await page.locator(`[data-action=${action}]:not([data-target="${was}"])`).first().click();
  await confirm(page);
  if (problem) {
    await page.locator(`[data-problem=${problem}]`).waitFor();
    await page.locator('#live[data-health=degraded]').waitFor();
  }
}
await page.goto(base + '/do?kind=maintenance&node=' + was);
await confirm(page, 'refused');
await page.goto(base + '/actions');
const auditLog = (await page.locator('main').innerText()).toLowerCase();
for (const entry of ['switchover', 'try <b>the badge</b>', 'pause', 'resume', 'maintenance']) {
  assert.ok(auditLog.includes(entry), `the audit log lacks ${entry}:\n${auditLog}`);
}
console.log('started and ended a pause and a maintenance; the audit log has all entries');

// A form that was opened before another user's switchover is rejected.
await phone.goto(base + '/');
await waitForPrimary(phone, was);
await page.goto(base + '/do?kind=switchover');
await phone.locator('[data-action=switchover]').first().click();
await confirm(phone);
await page.locator('[data-confirm]').click();
await page.getByRole('alert').filter({ hasText: /nothing was done/i }).waitFor();
await checkAccessibility(page, 'error page');
console.log('a switchover from an outdated page was rejected');

// The title of a hidden tab stays current, although the browser stops its timers. A headless browser
// hides no tab, so a script imitates that.
const hidden = await open({});
await hidden.addInitScript('Object.defineProperty(document, "hidden", { value: true }); window.setInterval = () => 0;');
await openLivePage(hidden);
await waitForStream(hidden); // only the worker starts a second stream, and it cannot be loaded offline
await hidden.context().setOffline(true);
await hidden.waitForFunction(() => document.title.startsWith('No connection'));
await hidden.context().setOffline(false);
await hidden.waitForFunction(() => !document.title.startsWith('No connection'));
await hidden.close();
console.log('a hidden tab showed a lost connection and its recovery');

// The page reports a lost connection and reconnects automatically.
await openLivePage(page);
await page.context().setOffline(true);
await page.evaluate(() => window.stop()); // the offline mode blocks new requests, but ends no open stream
await page.locator('#stale a[data-peer]').first().waitFor();
await page.context().setOffline(false);
await page.locator('#stale').waitFor({ state: 'hidden' });
await page.getByRole('button', { name: 'Log out' }).click();
await page.getByRole('link', { name: 'Log in' }).first().waitFor();
console.log('reconnected after a lost connection, and logged out');

await finish();
