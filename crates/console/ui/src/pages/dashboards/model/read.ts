// Reads Grafana's JSON of schema 14 to 42, and repairs what the console relies on.
import { t } from '~/state/language';
import { COLUMNS, ROW_PIXELS } from './layout';
import type { Dashboard, Panel, Variable } from './types';

type Json = Record<string, unknown>;

export function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function newUid(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(6)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('');
}

export function emptyDashboard(title: string): Dashboard {
  return { uid: newUid(), title, schemaVersion: 39, panels: [], templating: { list: [] } };
}

export function parseDashboard(text: string): Dashboard {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (error) {
    throw new Error(
      t(
        `This is not valid JSON: ${(error as Error).message}`,
        `올바른 JSON이 아닙니다: ${(error as Error).message}`,
      ),
    );
  }
  return readDashboard(json);
}

export function readDashboard(json: unknown): Dashboard {
  // Grafana's HTTP API wraps the dashboard.
  const found = isObject(json) && isObject(json.dashboard) ? json.dashboard : json;
  if (!isObject(found) || !(Array.isArray(found.panels) || Array.isArray(found.rows))) {
    throw new Error(
      t(
        'This is not a Grafana dashboard: it has no "panels" and no "rows".',
        'Grafana 대시보드가 아닙니다. "panels"나 "rows"가 없습니다.',
      ),
    );
  }

  const { rows, ...source } = withInputs(found);
  const hasOldRows = objects(source.panels).length === 0 && objects(rows).length > 0;
  const variables = objects(isObject(source.templating) && source.templating.list).filter(
    ({ name }) => typeof name === 'string',
  );
  const usedIds = new Set<number>();
  return {
    ...source,
    // Grafana would look for `rows` again in a dashboard older than schema 16.
    ...(hasOldRows && { schemaVersion: 16 }),
    uid: typeof source.uid === 'string' && /^[\w-]{1,64}$/.test(source.uid) ? source.uid : newUid(),
    title: textOf(source.title) || t('Untitled', '제목 없음'),
    panels: (hasOldRows ? panelsOfRows(objects(rows)) : objects(source.panels)).map((panel) =>
      readPanel(panel, usedIds),
    ),
    templating: { list: variables as unknown as Variable[] },
  };
}

function readPanel(panel: Json, usedIds: Set<number>): Panel {
  let id = Number.isSafeInteger(panel.id) ? (panel.id as number) : usedIds.size + 1;
  while (usedIds.has(id)) id++;
  usedIds.add(id);

  const position = isObject(panel.gridPos) ? panel.gridPos : {};
  const w = whole(position.w, 12, 1, COLUMNS);
  return {
    ...panel,
    id,
    type: textOf(panel.type) || 'unknown',
    title: textOf(panel.title),
    gridPos: {
      x: whole(position.x, 0, 0, COLUMNS - w),
      y: whole(position.y, 0, 0, Infinity),
      w,
      h: whole(position.h, 8, 1, 100),
    },
    ...('targets' in panel && { targets: objects(panel.targets) }),
    ...('transformations' in panel && {
      transformations: objects(panel.transformations) as unknown as Panel['transformations'],
    }),
    ...('panels' in panel && {
      panels: objects(panel.panels).map((nested) => readPanel(nested, usedIds)),
    }),
  };
}

/** Before schema 16, a row had a height in pixels, and a panel spanned up to 12 columns. */
function panelsOfRows(rows: Json[]): Json[] {
  const hasHeaders = rows.some((row) => row.showTitle || row.collapse || row.repeat);
  const panels: Json[] = [];
  let y = 0;
  for (const row of rows) {
    const h = Math.max(3, Math.ceil((parseInt(String(row.height)) || 250) / ROW_PIXELS));
    const header = {
      type: 'row',
      title: row.title,
      repeat: row.repeat,
      collapsed: Boolean(row.collapse),
      gridPos: { x: 0, y: y++, w: COLUMNS, h: 1 },
    };
    let x = 0;
    const members = objects(row.panels).map(({ span, ...panel }) => {
      const w = whole(Number(span) * 2, 8, 1, COLUMNS);
      if (x + w > COLUMNS) [x, y] = [0, y + h];
      x += w;
      return { ...panel, gridPos: { x: x - w, y, w, h } };
    });
    y += h;
    if (hasHeaders) panels.push({ ...header, panels: header.collapsed ? members : [] });
    if (!header.collapsed) panels.push(...members);
  }
  return panels;
}

/** An exported dashboard leaves `${NAME}` for its data sources and constants. */
function withInputs({ __inputs: inputs, ...dashboard }: Json): Json {
  const values = new Map(
    objects(inputs).map((input) => [
      input.name,
      textOf(input.type === 'datasource' ? input.pluginId : input.value),
    ]),
  );
  if (values.size === 0) return dashboard;
  const fill = (text: string) =>
    text.replace(/\$\{([\w-]+)\}/g, (whole, name: string) => values.get(name) ?? whole);
  return JSON.parse(JSON.stringify(dashboard), (_, value: unknown) =>
    typeof value === 'string' ? fill(value) : value,
  ) as Json;
}

function objects(value: unknown): Json[] {
  return Array.isArray(value) ? value.filter(isObject) : [];
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

function whole(value: unknown, fallback: number, least: number, most: number): number {
  return Math.max(
    least,
    Math.min(most, Number.isFinite(value) ? Math.round(value as number) : fallback),
  );
}
