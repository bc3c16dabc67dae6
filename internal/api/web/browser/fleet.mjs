// Tests the page of `baton fleet serve` in a real browser. It exits with status 1 at the first failure.
// The fleet must have the clusters search (critical), mail (unknown), crm (warning), auth and shop.
//
//   node fleet.mjs http://127.0.0.1:7479 TOKEN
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
const context = await browser.newContext({ locale: 'en-US', extraHTTPHeaders: { Authorization: `Bearer ${token}` } });
const page = await context.newPage();
const errors = [];
page.on('pageerror', (e) => errors.push(e.message));
const names = () => page.locator('tr[data-cluster]').evaluateAll((rows) => rows.map((row) => row.dataset.cluster));

await page.goto(base + '/');
assert.deepEqual(await names(), ['search', 'mail', 'crm', 'auth', 'shop']);
await page.getByText('<script>x</script>').first().waitFor();
console.log('the worst cluster is first, and markup is shown as text');

for (const [width, colorScheme] of [[1200, 'light'], [375, 'dark']]) {
  await page.setViewportSize({ width, height: 800 });
  await page.emulateMedia({ colorScheme });
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => window.axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'] }));
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/fleet-${width}.png`, fullPage: true });
  assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes[0].html}`), []);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth), 0, 'the page is too wide');
}
console.log('the page is accessible, and fits a phone');

await context.setOffline(true);
await page.getByRole('alert').waitFor();
await page.locator('#fleet').waitFor({ state: 'hidden' });
await context.setOffline(false);
await page.locator('#fleet').waitFor();
console.log('the list is hidden while it cannot be updated');

await page.getByLabel('label').fill('tier=gold');
await page.keyboard.press('Enter');
await page.getByRole('heading', { name: '1 in total' }).waitFor();
assert.deepEqual(await names(), ['shop']);
console.log('filtered by a label');

await browser.close();
assert.deepEqual(errors, []);
