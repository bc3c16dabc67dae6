// Tests the web UI of a running cluster in a real browser: with a mouse, with a keyboard, on a
// phone screen, and for accessibility (axe). It prints each step, and exits with status 1 at the
// first failure.
//
//   node page.mjs https://10.77.0.11:7482 TOKEN
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { chromium } from 'playwright-core';

const [, , base, token] = process.argv;
const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM || '/usr/bin/chromium',
  args: ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run', '--disable-quic'],
});
const errors = [];

async function open(options) {
  // The page's content security policy would block axe.
  const context = await browser.newContext({ ignoreHTTPSErrors: true, bypassCSP: true, ...options });
  const page = await context.newPage();
  page.on('pageerror', (e) => errors.push(`a script failed: ${e.message}`));
  page.on('response', (r) => { if (r.status() >= 500) errors.push(`${r.url()}: ${r.status()}`); });
  return page;
}

async function logIn(page) {
  await page.goto(base + '/login');
  await page.getByLabel(/Token|令牌/).fill(token);
  await page.keyboard.press('Enter');
  await page.locator('.who', { hasText: 'tester' }).waitFor();
}

// checkAccessibility fails if the page violates WCAG 2.1 level AA.
async function checkAccessibility(page, name) {
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => window.axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'] }));
  assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html}`), [], name);
}

const primary = (page) => page.locator('.node.primary').getAttribute('data-node');

async function waitForPrimary(page, node) {
  await page.locator(`.node.primary[data-node="${node}"]`).waitFor({ timeout: 60000 });
  await page.locator('.banner.well').waitFor({ timeout: 60000 });
}

// checkAllPages opens each page in the navigation bar and checks its accessibility and width.
async function checkAllPages(page, name) {
  const links = await page.locator('nav a').evaluateAll((all) => all.map((a) => a.getAttribute('href')));
  assert.ok(links.length >= 5, `${name}: the links are ${links}`);
  for (const link of links) {
    await page.goto(`${base}/${link}`);
    await page.locator('h1, .banner').first().waitFor();
    await checkAccessibility(page, `${name}: ${link}`);
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
    assert.ok(wide <= 0, `${name}: ${link} is ${wide} pixels too wide`);
  }
}

const page = await open({ viewport: { width: 1200, height: 900 }, locale: 'en-US' });
await page.goto(base + '/');
assert.equal(await page.locator('a[href^="do?kind=switchover"]').count(), 0, 'an anonymous user is offered a switchover');
await checkAccessibility(page, 'anonymous user');
await logIn(page);
await waitForPrimary(page, await primary(page));
await checkAllPages(page, 'light theme');
console.log('checked the home page as an anonymous user, and all pages as an administrator');

// Switchover with the mouse: drag the crown icon onto another node.
await page.goto(base + '/');
let was = await primary(page);
let next = await page.locator('[data-takes]').first().getAttribute('data-node');
await page.locator('.crown').dragTo(page.locator(`[data-node="${next}"]`));
await page.locator('select[name=to]').waitFor();
assert.equal(await page.locator('select[name=to]').inputValue(), next);
await checkAccessibility(page, 'confirmation page');
await page.getByLabel('Reason').fill('try <b>the crown</b>');
await page.getByRole('button', { name: 'Confirm' }).click();
await waitForPrimary(page, next);
console.log(`switchover by drag and drop from ${was} to ${next}`);

// Switchover with the keyboard only. A second user sees its progress.
const other = await open({ viewport: { width: 390, height: 800 }, colorScheme: 'dark', locale: 'zh-CN', isMobile: true, hasTouch: true });
await logIn(other);
await checkAllPages(other, 'phone, dark theme, Chinese');
await other.goto(base + '/');
await waitForPrimary(other, next);
await page.goto(base + '/');
const make = page.locator(`[data-node="${was}"] a`, { hasText: 'Make primary' });
await make.focus();
await page.keyboard.press('Enter');
await page.getByLabel('New primary').waitFor();
for (let i = 0; i < 30 && !(await page.evaluate(() => document.activeElement.textContent === 'Confirm')); i++) {
  await page.keyboard.press('Tab');
}
await page.keyboard.press('Enter');
await other.locator('.steps li').first().waitFor({ timeout: 60000 });
await waitForPrimary(other, was);
await waitForPrimary(page, was);
assert.ok(await other.locator('.steps li').count() >= 4, 'the steps of the switch are missing');
console.log(`switchover by keyboard back to ${was}; a phone showed its progress`);

// Pause and resume automatic failover, and turn maintenance mode on and off.
async function press(name) {
  await page.goto(base + '/');
  await page.getByRole('link', { name }).first().click();
  await page.getByRole('button', { name: 'Confirm' }).click();
  await page.locator('[role=status]', { hasText: 'done' }).first().waitFor({ timeout: 60000 });
}
await press('Pause …');
await page.locator('.banner .warn', { hasText: 'tester' }).waitFor();
await press('Resume …');
await press('Maintenance …');
await press('End maintenance …');
await page.goto(base + '/do?kind=maintenance&node=' + was);
await page.getByRole('button', { name: 'Confirm' }).click();
await page.locator('[role=status]', { hasText: 'move the primary role first' }).first().waitFor({ timeout: 60000 });
await page.goto(base + '/actions');
const auditLog = await page.locator('main').innerText();
for (const entry of ['switchover to ' + next, 'try <b>the crown</b>', 'pause', 'resume', 'maintenance']) {
  assert.ok(auditLog.includes(entry), `the audit log lacks ${entry}:\n${auditLog}`);
}
console.log('started and ended a pause and a maintenance; the audit log has all entries');

// A form that was opened before another user's switchover is rejected.
await page.goto(base + '/do?kind=switchover');
const stale = await open({});
await logIn(stale);
await stale.goto(base + '/do?kind=switchover');
await stale.getByRole('button', { name: 'Confirm' }).click();
await stale.locator('[role=status]', { hasText: 'done' }).first().waitFor({ timeout: 60000 });
await page.getByRole('button', { name: 'Confirm' }).click();
await page.getByRole('alert').filter({ hasText: 'nothing was done' }).waitFor();
console.log('a switchover from an outdated page was rejected');

// The page reports a lost connection and reconnects automatically.
await page.goto(base + '/');
await page.context().setOffline(true);
await page.locator('#lost-touch').waitFor({ state: 'visible', timeout: 60000 });
await page.context().setOffline(false);
await page.locator('#lost-touch').waitFor({ state: 'hidden', timeout: 60000 });
await page.getByRole('button', { name: 'Log out' }).click();
await page.getByRole('link', { name: 'Log in' }).waitFor();
console.log('reconnected after a lost connection, and logged out');

await browser.close();
assert.deepEqual(errors, []);
