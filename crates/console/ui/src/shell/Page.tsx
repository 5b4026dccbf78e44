// Chooses the page for a path. The pages of the main flow load with the console, and others later.
import { lazy } from 'react';
import { Empty } from '~/components/Loaded';
import { PageHead } from '~/components/PageHead';
import { AlertPage } from '~/pages/alerts/AlertPage';
import { AlertsPage } from '~/pages/alerts/AlertsPage';
import { ErrorsPage } from '~/pages/errors/ErrorsPage';
import { HomePage } from '~/pages/home/HomePage';
import { LogsPage } from '~/pages/logs/LogsPage';
import { SendPage } from '~/pages/send/SendPage';
import { ServicePage } from '~/pages/service/ServicePage';
import { TracePage } from '~/pages/trace/TracePage';
import { TracesPage } from '~/pages/traces/TracesPage';
import { UsagePage } from '~/pages/usage/UsagePage';
import { t } from '~/state/language';
import { pageLink } from '~/state/route';

const ExplorePage = lazy(() => import('~/pages/explore/ExplorePage'));
const NewRulePage = lazy(() => import('~/pages/rule/NewRulePage'));
const DashboardsPage = lazy(() => import('~/pages/dashboards/DashboardsPage'));
const DashboardPage = lazy(() => import('~/pages/dashboards/DashboardPage'));

export function Page({ path: [section, id, endpoint] }: { path: string[] }) {
  switch (section) {
    case undefined:
      return <HomePage />;
    case 'services':
      return id ? <ServicePage name={id} endpoint={endpoint} /> : <HomePage />;
    case 'alerts':
      return id ? <AlertPage id={id} /> : <AlertsPage tab="alerts" />;
    case 'rules':
      return id === 'new' ? <NewRulePage /> : <AlertsPage tab="rules" />;
    case 'history':
    case 'silences':
    case 'receivers':
      return <AlertsPage tab={section} />;
    case 'errors':
      return <ErrorsPage />;
    case 'logs':
      return <LogsPage />;
    case 'traces':
      return id ? <TracePage id={id} /> : <TracesPage />;
    case 'explore':
      return <ExplorePage />;
    case 'dashboards':
      return id ? <DashboardPage uid={id} /> : <DashboardsPage />;
    case 'usage':
      return <UsagePage />;
    case 'send':
      return <SendPage />;
    default:
      return (
        <>
          <PageHead title={t('No such page', '페이지가 없습니다')} />
          <Empty>
            <a className="link" href={pageLink([])}>
              {t('Go to Home', '홈으로 가기')}
            </a>
          </Empty>
        </>
      );
  }
}
