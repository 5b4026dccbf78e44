// Every page with data: it loads, fits the width, and passes axe. Screenshots go to test-results.
import { checkAccessibility, DESKTOP, expect, loaded, open, painted, PHONE, test } from './console';
import { api } from './stack/telemetry';

const LOOKS = (['en', 'ko'] as const).flatMap((locale) =>
  (['light', 'dark'] as const).flatMap((colorScheme) =>
    [DESKTOP, PHONE].map((viewport) => ({ locale, colorScheme, viewport })),
  ),
);

// The first and the last look differ in language, theme and width.
for (const look of process.env.CONSOLE_ALL_LOOKS ? LOOKS : [LOOKS[0]!, LOOKS.at(-1)!]) {
  const name = `${look.locale}-${look.colorScheme}-${look.viewport.width}`;
  test.describe(name, () => {
    test.use(look);
    test('all pages are sound', async ({ page }, { project }) => {
      test.slow();
      const [alert] = await api<{ fingerprint: string }[]>(
        '/api/v2/alerts?filter=service="cart"&filter=alertname="ErrorLogs"',
      );
      const [span] = await api<{ trace_id: string }[]>('/api/v1/sql', {
        query:
          "SELECT trace_id FROM spans WHERE name = 'POST /charges' ORDER BY duration_ns DESC LIMIT 1",
      });
      const failures = {
        lang: 'traceql',
        q: '{ status = error } | rate() by (resource.service.name)',
      };
      const pages: [string, Record<string, string>?][] = [
        [''],
        [`alerts/${alert!.fingerprint}`],
        ['services/payment'],
        ['services/payment/POST%20%2Fcharges'],
        [`traces/${span!.trace_id}`],
        ['errors'],
        ['logs'],
        ['traces', { min: '512' }],
        ['explore', failures],
        ['rules/new', { ...failures, past: '1h' }],
        ['alerts'],
        ['history'],
        ['rules'],
        ['silences'],
        ['receivers'],
        ['dashboards'],
        ['dashboards/bonghwa-logs'],
        ['usage'],
        ['send'],
      ];

      for (const [at, [path, params]] of pages.entries()) {
        await open(page, path, params);
        await loaded(page);
        await painted(page);
        await page.screenshot({
          path: `${project.outputDir}/pages/${name}-${String(at).padStart(2, '0')}.png`,
        });
        expect
          .soft(await page.evaluate(() => document.documentElement.scrollWidth), path)
          .toBeLessThanOrEqual(look.viewport.width);
        await checkAccessibility(page);
      }
    });
  });
}
