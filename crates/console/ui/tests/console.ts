// What all browser tests share.
import { test as base, expect, type Page } from '@playwright/test';
import axe from 'axe-core';
import { startProxy } from './stack/proxy';
import { required, startServer } from './stack/server';

export { expect };

export const DESKTOP = { width: 1440, height: 900 };
export const PHONE = { width: 390, height: 844 };

/** Fails a test on an uncaught error, a dialog, a breach of the security policy or a foreign request. */
export const test = base.extend({
  page: async ({ page }, run) => {
    const faults: string[] = [];
    page.on('pageerror', (error) => faults.push(error.stack ?? error.message));
    page.on('dialog', (dialog) => faults.push(`dialog: ${dialog.message()}`));
    page.on(
      'console',
      (message) =>
        message.text().includes('Content Security Policy') && faults.push(message.text()),
    );
    page.on(
      'request',
      (sent) =>
        /^(data:|blob:|http:\/\/127\.0\.0\.1:\d+\/tools\/bonghwa\/)/.test(sent.url()) ||
        faults.push(sent.url()),
    );
    await run(page);
    expect(faults).toEqual([]);
  },
});

/** Gives a file's tests an empty server. The shared server's rules would keep reading their data. */
export function withOwnServer() {
  let stop: () => Promise<void>;
  test.beforeAll(async () => {
    const { CONSOLE_URL, SERVER_URL } = process.env;
    const server = await startServer();
    const proxy = await startProxy(server.url);
    Object.assign(process.env, { CONSOLE_URL: proxy.consoleUrl, SERVER_URL: server.url });
    stop = () => {
      Object.assign(process.env, { CONSOLE_URL, SERVER_URL });
      proxy.stop();
      return server.stop();
    };
  });
  test.afterAll(() => stop());
}

export async function open(page: Page, path: string, params: Record<string, string> = {}) {
  await page.goto(`${required('CONSOLE_URL')}#/${path}?${new URLSearchParams(params)}`);
  await painted(page);
}

export const card = (page: Page, name: string) => page.getByRole('region', { name, exact: true });

export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

export const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });

/** Waits until no view is loading, and checks that none has failed. */
export async function loaded(page: Page) {
  await expect(page.getByRole('heading', { level: 1 })).toBeVisible();
  await expect(async () => {
    await painted(page);
    expect(await page.locator('[aria-busy=true], [data-fetching]').count()).toBe(0);
  }).toPass({ timeout: 90_000, intervals: [200] });
  expect.soft(await page.getByRole('alert').allTextContents(), page.url()).toEqual([]);
}

export async function checkAccessibility(page: Page) {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe.source);
  const violations = await page.evaluate(async () => {
    const runOnly = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa'];
    const found = await (window as unknown as { axe: typeof axe }).axe.run({
      runOnly,
      resultTypes: ['violations'],
    });
    return found.violations.map(
      ({ id, nodes: [node] }) => `${id}: ${node?.html.slice(0, 200)} ${node?.failureSummary}`,
    );
  });
  expect.soft(violations, page.url()).toEqual([]);
}

export function painted(page: Page) {
  return page.evaluate(
    () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
  );
}
