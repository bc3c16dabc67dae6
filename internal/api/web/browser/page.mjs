// Looks at the page of a living cluster with a real browser, and steers it, as people do:
// with a mouse, a keyboard, a phone, and by ear (axe). It prints what it did, and ends with 1
// at the first thing that is wrong.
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
const wrong = [];

async function open(options) {
  // The page allows no program that it did not bring; axe is one.
  const context = await browser.newContext({ ignoreHTTPSErrors: true, bypassCSP: true, ...options });
  const page = await context.newPage();
  page.on('pageerror', (e) => wrong.push(`a script failed: ${e.message}`));
  page.on('response', (r) => { if (r.status() >= 500) wrong.push(`${r.url()}: ${r.status()}`); });
  return page;
}

async function logIn(page) {
  await page.goto(base + '/login');
  await page.getByLabel(/Token|令牌/).fill(token);
  await page.keyboard.press('Enter');
  await page.locator('.who', { hasText: 'tester' }).waitFor();
}

// heard fails where a screen reader, or somebody with weak eyes, would miss something.
async function heard(page, name) {
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => window.axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'] }));
  assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html}`), [], name);
}

const primary = (page) => page.locator('.node.primary').getAttribute('data-node');

async function becomes(page, node) {
  await page.locator(`.node.primary[data-node="${node}"]`).waitFor({ timeout: 60000 });
  await page.locator('.banner.well').waitFor({ timeout: 60000 });
}

// everyView opens each page by its link, and listens to it.
async function everyView(page, name) {
  const links = await page.locator('nav a').evaluateAll((all) => all.map((a) => a.getAttribute('href')));
  assert.ok(links.length >= 5, `${name}: the links are ${links}`);
  for (const link of links) {
    await page.goto(`${base}/${link}`);
    await page.locator('h1, .banner').first().waitFor();
    await heard(page, `${name}: ${link}`);
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
    assert.ok(wide <= 0, `${name}: ${link} is ${wide} pixels too wide`);
  }
}

const page = await open({ viewport: { width: 1200, height: 900 }, locale: 'en-US' });
await page.goto(base + '/');
assert.equal(await page.locator('a[href^="do?kind=switchover"]').count(), 0, 'a stranger is offered a switch');
await heard(page, 'a stranger');
await logIn(page);
await becomes(page, await primary(page));
await everyView(page, 'by day');
console.log('seen: every page, by a stranger and by an administrator');

// A switch with the mouse: the crown is dragged onto another server.
await page.goto(base + '/');
let was = await primary(page);
let next = await page.locator('[data-takes]').first().getAttribute('data-node');
await page.locator('.crown').dragTo(page.locator(`[data-node="${next}"]`));
await page.locator('select[name=to]').waitFor();
assert.equal(await page.locator('select[name=to]').inputValue(), next);
await heard(page, 'before a switch');
await page.getByLabel('Why').fill('try <b>the crown</b>');
await page.getByRole('button', { name: 'Confirm' }).click();
await becomes(page, next);
console.log(`dragged: the role from ${was} to ${next}`);

// Another who looks sees the steps of a switch that somebody makes with the keyboard alone.
const other = await open({ viewport: { width: 390, height: 800 }, colorScheme: 'dark', locale: 'zh-CN', isMobile: true, hasTouch: true });
await logIn(other);
await everyView(other, 'a phone by night, in Chinese');
await other.goto(base + '/');
await becomes(other, next);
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
await becomes(other, was);
await becomes(page, was);
assert.ok(await other.locator('.steps li').count() >= 4, 'the steps of the switch are missing');
console.log(`by keyboard: the role back to ${was}, seen step by step on a phone`);

// Pause, maintenance, and their ends.
async function press(name, yes = 'Confirm') {
  await page.goto(base + '/');
  await page.getByRole('link', { name }).first().click();
  await page.getByRole('button', { name: yes }).click();
  await page.locator('[role=status]', { hasText: 'done' }).first().waitFor({ timeout: 60000 });
}
await press('Pause …');
await page.locator('.banner .warn', { hasText: 'tester' }).waitFor();
await press('Resume …');
await press('Maintenance …');
await press('End maintenance …');
await page.goto(base + '/do?kind=maintenance&node=' + was);
await page.getByRole('button', { name: 'Confirm' }).click();
await page.locator('[role=status]', { hasText: 'hand the role over first' }).first().waitFor({ timeout: 60000 });
await page.goto(base + '/actions');
const deeds = await page.locator('main').innerText();
for (const deed of ['switchover to ' + next, 'try <b>the crown</b>', 'pause', 'resume', 'maintenance']) {
  assert.ok(deeds.includes(deed), `the list of actions lacks ${deed}:\n${deeds}`);
}
console.log('pressed: pause, maintenance, and their ends; all of it is in the list');

// A form that was opened before somebody else has switched changes nothing.
await page.goto(base + '/do?kind=switchover');
const stale = await open({});
await logIn(stale);
await stale.goto(base + '/do?kind=switchover');
await stale.getByRole('button', { name: 'Confirm' }).click();
await stale.locator('[role=status]', { hasText: 'done' }).first().waitFor({ timeout: 60000 });
await page.getByRole('button', { name: 'Confirm' }).click();
await page.getByRole('alert').filter({ hasText: 'nothing was done' }).waitFor();
console.log('refused: a switch from a page that was outdated');

// A browser that loses its connection says so, and comes back by itself.
await page.goto(base + '/');
await page.context().setOffline(true);
await page.locator('#lost-touch').waitFor({ state: 'visible', timeout: 60000 });
await page.context().setOffline(false);
await page.locator('#lost-touch').waitFor({ state: 'hidden', timeout: 60000 });
await page.getByRole('button', { name: 'Log out' }).click();
await page.getByRole('link', { name: 'Log in' }).waitFor();
console.log('lost and found: the connection; and logged out');

await browser.close();
assert.deepEqual(wrong, []);
