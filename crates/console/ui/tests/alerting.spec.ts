// Explore, flow 2, and silences.
import { button, card, checkAccessibility, expect, link, loaded, open, test } from './console';
import { api, nanos } from './stack/telemetry';

const LANGUAGES = [
  {
    lang: 'promql',
    typed: 'shop_rev',
    completed: 'shop_revenue_EUR_total',
    valid: 'sum(shop_stock)',
    wrong: 'sum(up{a="한글"}) foo',
    marked: 'foo',
  },
  {
    lang: 'logql',
    typed: '{service_name="pay',
    completed: 'payment',
    valid: '{service_name="cart"} |= "price"',
    wrong: '{a="한글"} |= foo',
    marked: 'foo',
  },
  {
    lang: 'traceql',
    typed: '{ span.payment.ca',
    completed: 'span.payment.card',
    valid: '{ status = error }',
    wrong: '{ name = "한글" && foo = 1 }',
    marked: 'foo',
  },
  {
    lang: 'sql',
    typed: 'SELECT severity_nu',
    completed: 'severity_number',
    wrong: 'SELECT body\nFROM logs "한글" bar',
    marked: 'bar',
    valid:
      'SELECT $__timeGroup(time) AS step, service_name, count(*) AS n FROM logs WHERE $__timeFilter(time) GROUP BY 1, 2',
  },
];

for (const { lang, typed, completed, valid, wrong, marked } of LANGUAGES) {
  test(`${lang} is completed, shows its error in place, and becomes a rule`, async ({ page }) => {
    await open(page, 'explore', { lang, q: wrong });
    await expect(page.locator('.cm-lintRange-error')).toHaveText(marked);

    const editor = page.getByRole('textbox', { name: /query$/ });
    await editor.fill(typed);
    await editor.press('Control+Space');
    await expect(page.getByRole('listbox').getByText(completed, { exact: true })).toBeVisible();
    await editor.fill(valid);
    await editor.press('Control+Enter');
    await expect(page.getByRole('heading', { name: /\d results?/ })).toBeVisible();

    await link(page, 'Alert on this').click();
    await expect(page.getByText(/It would have fired/)).toBeVisible();
    const before = await page.getByLabel('Threshold').inputValue();
    await page.locator('.threshold').hover();
    await page.mouse.down();
    await page.mouse.move(700, 330);
    await page.mouse.up();
    await expect(page.getByLabel('Threshold')).not.toHaveValue(before);
    await expect(card(page, 'What the message would say')).toContainText(/The value is \d/);

    // The rule must not fire while other tests look at the alerts.
    await page.getByLabel('For at least').selectOption('60');
    await page.getByRole('textbox', { name: 'Name' }).fill(`Tried_${lang}`);
    await button(page, 'Save the rule').click();
    await expect(link(page, `Tried_${lang}`)).toBeVisible();
    const { data } = await api<{ data: { groups: { rules: { query: string }[] }[] } }>(
      `/api/v1/rules?rule_group[]=Tried_${lang}`,
    );

    // The saved expression must run, and not only parse.
    await open(page, 'explore', { lang, q: data.groups[0]!.rules[0]!.query });
    await loaded(page);
    await open(page, 'rules');
    await link(page, `Tried_${lang}`).click();
    await button(page, 'Delete').click();
    await button(page, 'Delete for good').click();
    await expect(link(page, `Tried_${lang}`)).toHaveCount(0);
  });
}

test('a silenced alert looks silenced, until the silence is ended', async ({ page }) => {
  await open(page, 'alerts');
  await page
    .getByRole('link', { name: /Error logs checkout/ })
    .first()
    .click();
  await button(page, 'Silence').click();
  await checkAccessibility(page);
  await button(page, 'Start the silence').click();
  await expect(page.getByText('Silenced', { exact: true })).toBeVisible();
  await link(page, 'Show the silence').click();
  await button(page, 'End now').click();
  await expect(page.getByText('No alert is silenced.')).toBeVisible();
});

test('SQL that has never found a row still becomes a rule', async ({ page }) => {
  const q =
    "SELECT service_name, count(*) AS n FROM logs WHERE $__timeFilter(time) AND body = 'never' GROUP BY 1";
  await open(page, 'rules/new', { lang: 'sql', q });
  await expect(card(page, 'Tried on history')).toContainText('This shows only the present');
  await expect(card(page, 'As a rule file')).toContainText('"n" AS value');
});

test('a metric that is younger than a step is tried too', async ({ page }) => {
  const dataPoints = [{ timeUnixNano: nanos(Date.now()), asDouble: 7 }];
  const metrics = [{ name: 'young', gauge: { dataPoints } }];
  await api('/v1/metrics', { resourceMetrics: [{ scopeMetrics: [{ metrics }] }] });
  await open(page, 'rules/new', { lang: 'promql', q: 'young' });
  await expect(page.getByText(/It would have fired once/)).toBeVisible();
});
