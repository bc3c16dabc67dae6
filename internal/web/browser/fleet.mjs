// Tests the page of `baton fleet serve` in a real browser. It exits with status 1 at the first failure.
// The fleet must have the clusters search (critical), mail (unknown), crm (warning), auth and shop.
//
//   node fleet.mjs http://127.0.0.1:7479 TOKEN
import assert from 'node:assert/strict';
import { checkAccessibility, finish, openPage } from './common.mjs';

const [, , base, token] = process.argv;
const page = await openPage({ extraHTTPHeaders: { Authorization: `Bearer ${token}` } });
const context = page.context();
const names = () => page.locator('tr[data-cluster]').evaluateAll((rows) => rows.map((row) => row.dataset.cluster));

await page.goto(base + '/');
assert.deepEqual(await names(), ['search', 'mail', 'crm', 'auth', 'shop']);
await page.getByText('<script>x</script>').first().waitFor();
console.log('the worst cluster is first, and markup is shown as text');

await page.getByText('What to do').first().click();
await page.getByText('baton --cluster search resume').waitFor();
console.log('the repair commands are shown');

for (const [width, colorScheme] of /** @type {const} */ ([[1200, 'light'], [375, 'dark']])) {
  await page.setViewportSize({ width, height: 800 });
  await page.emulateMedia({ colorScheme });
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/fleet-${width}.png`, fullPage: true });
  await checkAccessibility(page, `the fleet at ${width} pixels`);
}
console.log('the page is accessible, and fits a phone');

await context.setOffline(true);
await page.locator('html[data-stale] #stale').waitFor();
await checkAccessibility(page, 'the stale fleet');
await context.setOffline(false);
await page.locator('#stale').waitFor({ state: 'hidden' });
console.log('the list is marked as stale while it cannot be updated');

await page.locator('input[name=label]').fill('tier=gold');
await page.keyboard.press('Enter');
await page.waitForURL(/tier/);
assert.deepEqual(await names(), ['shop']);
console.log('filtered by a label');

await finish();
