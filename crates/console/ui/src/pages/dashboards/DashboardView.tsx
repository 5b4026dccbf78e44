import type { ReactNode } from 'react';
import { useRangeAnswer } from '~/api/answer';
import { Empty, Loaded } from '~/components/Loaded';
import { t } from '~/state/language';
import { useParams } from '~/state/route';
import './dashboards.css';
import type { Dashboard, Panel } from './model/types';
import { resolveVariables } from './model/variables';
import { Sections } from './Sections';
import { VariableBar } from './VariableBar';

/** The URL holds a variable as `var-NAME`, as in Grafana. */
export function useVariables({ templating: { list } }: Dashboard) {
  const params = useParams();
  const chosen = Object.fromEntries(list.map(({ name }) => [name, params.getAll(`var-${name}`)]));
  return useRangeAnswer(
    ['variables', list],
    (call, range) => resolveVariables(call, list, chosen, range),
    { filters: chosen },
  );
}

export function DashboardView({
  dashboard,
  actions,
}: {
  dashboard: Dashboard;
  actions?: (panel: Panel) => ReactNode;
}) {
  return (
    <Loaded answer={useVariables(dashboard)} height={300}>
      {({ bindings, resolved }) => (
        <>
          <VariableBar variables={resolved} />
          {dashboard.panels.length === 0 && (
            <Empty>
              {t(
                'No panels yet. Choose Edit, or add a query from Explore.',
                '아직 패널이 없습니다. 편집을 누르거나 탐색에서 쿼리를 추가하세요.',
              )}
            </Empty>
          )}
          <Sections dashboard={dashboard} bindings={bindings} actions={actions} />
        </>
      )}
    </Loaded>
  );
}
