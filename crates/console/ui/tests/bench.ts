// The limits that concern the browser. Run it with an optimised server, on a quiet machine.
import { gzipSync } from 'node:zlib';
import type { Locator, Page } from '@playwright/test';
import { button, expect, loaded, open, test, withOwnServer } from './console';
import { api, nanos, resource, sendLogs } from './stack/telemetry';

const TAIL_SECONDS = Number(process.env.CONSOLE_TAIL_SECONDS ?? 600);

function report(what: string, value: number, limit: number) {
  console.log(`${what}: ${Math.round(value)} (limit ${limit})`);
  expect.soft(value, what).toBeLessThan(limit);
}

/** Prints the CPU time of the page's main thread, which other processes do not inflate. */
async function withCpuTime<T>(page: Page, what: string, action: () => Promise<T>): Promise<T> {
  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable');
  const threadTime = async () =>
    (await session.send('Performance.getMetrics')).metrics.find(
      ({ name }) => name === 'ThreadTime',
    )!.value;
  const before = await threadTime();
  const result = await action();
  console.log(
    `${what}, CPU ms of the main thread: ${Math.round(((await threadTime()) - before) * 1000)}`,
  );
  return result;
}

/** The milliseconds from a click until the next frame is drawn. */
function timeClick(target: Locator): Promise<number> {
  return target.evaluate(async (element: HTMLElement) => {
    const start = performance.now();
    element.click();
    await new Promise((done) => requestAnimationFrame(() => setTimeout(done)));
    return performance.now() - start;
  });
}

withOwnServer();

test('first load', async ({ page }) => {
  const bodies: Promise<Buffer>[] = [];
  page.on(
    'response',
    (response) => response.url().includes('/ui/') && bodies.push(response.body()),
  );
  await open(page, '');
  await loaded(page);
  report(
    'First load, kB with gzip',
    (await Promise.all(bodies)).reduce((sum, body) => sum + gzipSync(body).length, 0) / 1000,
    350,
  );
});

test('100,000 log rows', async ({ page }) => {
  for (let batch = 0; batch < 10; batch++) {
    await sendLogs(
      'rows',
      Array.from({ length: 10_000 }, (_, at) => `order ${batch}-${at} was shipped`),
    );
  }
  await open(page, 'logs', { service: 'rows' });
  for (const count of ['500', '5,000', '20,000', '60,000']) {
    await expect(page.getByText(`The newest ${count} lines`)).toBeVisible();
    await button(page, 'Load more').click();
  }
  await expect(page.getByText('100,000 lines')).toBeVisible();
  await loaded(page);

  const frames = await withCpuTime(page, '300 frames', () =>
    page.locator('.log-list').evaluate(async (list) => {
      const lengths = [];
      let last = await new Promise<number>(requestAnimationFrame);
      for (let frame = 1; frame <= 300; frame++) {
        list.scrollTop = (list.scrollHeight * frame) / 300;
        const time = await new Promise<number>(requestAnimationFrame);
        lengths.push(time - last);
        last = time;
      }
      return lengths.sort((a, b) => a - b);
    }),
  );
  report('Scrolling 100,000 rows, median frame in ms', frames[150]!, 50);
  report('Scrolling 100,000 rows, longest frame in ms', frames.at(-1)!, 50);
});

test('a trace of 80,000 spans', async ({ page }) => {
  const traceId = 'be'.repeat(16);
  const start = Date.now() - 3 * 3_600_000;
  const id = (index: number) => (index + 1).toString(16).padStart(16, '0');
  // Siblings differ in their names, so none is folded as a repeat.
  const spans = Array.from({ length: 80_000 }, (_, at) => ({
    traceId,
    spanId: id(at),
    parentSpanId: at === 0 ? undefined : id(Math.floor((at - 1) / 10)),
    name: `step ${at % 10}`,
    startTimeUnixNano: nanos(start + at / 10),
    endTimeUnixNano: nanos(start + 10_000 - at / 100),
  }));
  for (let at = 0; at < spans.length; at += 10_000) {
    await api('/v1/traces', {
      resourceSpans: [
        { resource: resource('batch'), scopeSpans: [{ spans: spans.slice(at, at + 10_000) }] },
      ],
    });
  }

  await open(page, 'silences');
  await loaded(page);
  const times = await withCpuTime(page, 'Opening', () =>
    page.evaluate(async (path) => {
      const began = performance.now();
      location.hash = path;
      while (!document.querySelector('.waterfall-row')) await new Promise(requestAnimationFrame);
      const [request] = performance
        .getEntriesByType('resource')
        .filter(({ name }) => name.includes('/api/traces/'));
      return { total: performance.now() - began, server: request?.duration ?? 0 };
    }, `#/traces/${traceId}`),
  );
  await expect(page.getByText('80,000 spans')).toBeVisible();
  await loaded(page);
  report(
    `Opening 80,000 spans, ms (the request took ${Math.round(times.server)})`,
    times.total,
    2000,
  );
  report(
    'Folding, ms',
    await withCpuTime(page, 'Folding', () => timeClick(button(page, 'Fold'))),
    100,
  );
  report(
    'Unfolding, ms',
    await withCpuTime(page, 'Unfolding', () => timeClick(button(page, 'Unfold'))),
    100,
  );
});

test('a live tail of 2,000 lines a second', async ({ page, context }) => {
  test.setTimeout((TAIL_SECONDS + 120) * 1000);
  const session = await context.newCDPSession(page);
  async function heapAfter(seconds: number): Promise<number> {
    for (let second = 0; second < seconds; second++) {
      // The timer sets the rate of the load.
      const lines = Array.from({ length: 2000 }, (_, at) => `request ${second}-${at} was served`);
      await Promise.all([sendLogs('stream', lines), new Promise((done) => setTimeout(done, 1000))]);
    }
    await session.send('HeapProfiler.collectGarbage');
    return (await session.send('Runtime.getHeapUsage')).usedSize / 1e6;
  }

  await open(page, 'logs', { service: 'stream', view: 'live' });
  await expect(page.getByText('Live', { exact: true })).toBeVisible();
  const warm = await heapAfter(10);
  report(`Growth of the heap in ${TAIL_SECONDS} s, MB`, (await heapAfter(TAIL_SECONDS)) - warm, 5);
  await expect(page.locator('.log-row').first()).toContainText(`request ${TAIL_SECONDS - 1}-`);
});
