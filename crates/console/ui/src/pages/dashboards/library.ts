// The dashboards of the server, and those of `deploy/grafana`, which are built in.
import { hasStatus, type Call } from '~/api/client';
import {
  loadDashboard,
  MAX_DASHBOARD_BYTES,
  saveDashboard,
  type StoredSource,
} from '~/api/dashboards';
import { formatValue } from '~/format/units';
import { t } from '~/state/language';
import { readDashboard } from './model/read';
import type { Dashboard } from './model/types';

export type Source = StoredSource | 'built-in';

export interface Opened {
  dashboard: Dashboard;
  source: Source;
  version: number;
}

const FILES = import.meta.glob('../../../../../../deploy/grafana/dashboards/*.json', {
  eager: true,
  import: 'default',
});

export const BUILT_IN = Object.values(FILES).map(readDashboard);

export function sourceTitle(source: Source): string {
  return {
    stored: t('Stored', '저장됨'),
    file: t('From a file', '파일'),
    'built-in': t('Built in', '기본 제공'),
  }[source];
}

/** A dashboard of the server hides a built-in one with the same uid. */
export async function openDashboard(call: Call, uid: string): Promise<Opened> {
  try {
    const { dashboard, source, version } = await loadDashboard(call, uid);
    return { dashboard: { ...readDashboard(dashboard), uid }, source, version };
  } catch (error) {
    const dashboard = BUILT_IN.find((each) => each.uid === uid);
    if (!dashboard || !hasStatus(error, 404)) throw error;
    return { dashboard, source: 'built-in', version: 0 };
  }
}

export async function storeDashboard(dashboard: Dashboard, version: number) {
  const { size } = new Blob([JSON.stringify(dashboard)]);
  if (size > MAX_DASHBOARD_BYTES) {
    const [has, limit] = [size, MAX_DASHBOARD_BYTES].map((bytes) => formatValue(bytes, 'bytes'));
    throw new Error(
      t(
        `This dashboard has ${has}, and the server stores at most ${limit}. Split it.`,
        `대시보드 크기가 ${has}입니다. 서버는 ${limit}까지만 저장합니다. 나누어 주세요.`,
      ),
    );
  }
  await saveDashboard(dashboard.uid, dashboard, version);
}
