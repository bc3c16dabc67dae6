// Logs people in with their company's accounts, at a provider of OpenID Connect that others
// wrote, in a real browser. It prints what it did, and ends with 1 at the first thing that is
// wrong.
//
//   node login.mjs https://127.0.0.1:7482/db/shop http://127.0.0.1:7000 SECRET https://127.0.0.1:7482/tomorrow
import assert from 'node:assert/strict';
import Provider from 'oidc-provider';
import { chromium } from 'playwright-core';

const [, , base, issuer, secret, tomorrow] = process.argv;

// Of each person it knows the groups. It tells them, as OpenID Connect has it, only to whoever
// asks for more than the ID token, and takes no login without PKCE.
const groups = { dora: ['staff', 'dba'], viktor: ['staff'], mallory: [] };
console.warn = console.info = () => {}; // it says that this is nothing for a real company
const provider = new Provider(issuer, {
  clients: [{ client_id: 'baton', client_secret: secret, redirect_uris: [base + '/sso-back'] }],
  claims: { openid: ['sub'], email: ['email', 'email_verified'], groups: ['groups'] },
  pkce: { required: () => true },
  findAccount: (_, id) => ({
    accountId: id,
    claims: () => ({ sub: id, email: id + '@example.com', email_verified: true, groups: groups[id] }),
  }),
});
const wrong = [];
provider.on('server_error', (_, e) => wrong.push(`the provider failed: ${e.stack}`));
const server = provider.listen(new URL(issuer).port, '127.0.0.1');

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM || '/usr/bin/chromium',
  args: ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run', '--disable-quic'],
});

async function open() {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, locale: 'en-US' });
  const page = await context.newPage();
  page.setDefaultTimeout(20000);
  return page;
}

// toProvider goes there as people do, from the first page.
async function toProvider(page) {
  await page.goto(base + '/');
  await page.getByRole('link', { name: 'Log in' }).click();
  await page.getByRole('link', { name: 'Log in with your account' }).click();
}

async function logIn(page, who) {
  await toProvider(page);
  await page.locator('input[name=login]').fill(who);
  await page.locator('input[name=password]').fill('any');
  await page.locator('button[type=submit]').click();
  await page.locator('button[type=submit]', { hasText: 'Continue' }).click(); // yes, Baton may know
}

const known = (page, who, role) => page.locator('.who', { hasText: `${who}@example.com ${role}` }).waitFor();

const page = await open();
await logIn(page, 'dora');
await known(page, 'dora', 'operator');
assert.equal(page.url(), base + '/');
console.log('logged in: by a group, below the path of a proxy');

await page.getByRole('button', { name: 'Log out' }).click();
await page.getByRole('link', { name: 'Log in' }).waitFor();
await toProvider(page); // it still knows the browser, and asks nothing
await known(page, 'dora', 'operator');
console.log('logged out, and in once more without a password');

await page.request.get(tomorrow);
await page.getByRole('link', { name: 'Pause …' }).click();
await page.getByRole('link', { name: 'Log in with your account' }).click();
await known(page, 'dora', 'operator');
console.log('the day after: asked to log in again');

const viewer = await open();
await logIn(viewer, 'viktor');
await known(viewer, 'viktor', 'viewer');
assert.equal(await viewer.getByRole('link', { name: 'Pause …' }).count(), 0, 'a viewer is offered a pause');

const stranger = await open();
await logIn(stranger, 'mallory');
await stranger.getByRole('alert').filter({ hasText: 'mallory@example.com is not in any group with access to this cluster' }).waitFor();
await stranger.getByRole('link', { name: 'Back to the cluster' }).click();
await stranger.getByRole('link', { name: 'Log in' }).waitFor();

const other = await open();
await toProvider(other);
await other.getByRole('link', { name: 'Cancel' }).click();
await other.getByRole('alert').filter({ hasText: 'End-User aborted interaction' }).waitFor();
console.log('a viewer sees, a stranger does not, and one who changed their mind is told so');

await browser.close();
server.close();
server.closeAllConnections();
assert.deepEqual(wrong, []);
