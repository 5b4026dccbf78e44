import { Button } from '@mantine/core';
import { useState } from 'react';
import { Card } from '~/components/Card';
import { PageHead } from '~/components/PageHead';
import { Tabs } from '~/components/Tabs';
import { t } from '~/state/language';
import { pageLink } from '~/state/route';
import { AlertList, useAlerts } from './AlertList';
import { History } from './History';
import { DeliveryWarning, Receivers } from './Receivers';
import { Rules } from './Rules';
import { Silences } from './Silences';

const VIEWS = {
  alerts: Firing,
  history: History,
  rules: Rules,
  silences: Silences,
  receivers: Receivers,
};

export function AlertsPage({ tab }: { tab: keyof typeof VIEWS }) {
  const titles = {
    alerts: t('Firing', '발생 중'),
    history: t('History', '이력'),
    rules: t('Rules', '규칙'),
    silences: t('Silences', '알림 끄기'),
    receivers: t('Receivers', '수신처'),
  };
  const View = VIEWS[tab];
  return (
    <>
      <PageHead title={t('Alerts', '알림')}>
        <Button component="a" href={pageLink(['explore'])}>
          {t('New rule from a query', '쿼리로 새 규칙 만들기')}
        </Button>
      </PageHead>
      <Tabs
        label={t('Alerts', '알림')}
        current={tab}
        tabs={Object.entries(titles).map(([id, title]) => ({ id, title, link: pageLink([id]) }))}
      />
      <View />
    </>
  );
}

function Firing() {
  const alerts = useAlerts();
  const [limit, setLimit] = useState(100);
  return (
    <>
      <DeliveryWarning />
      <Card title={t('Firing alerts', '발생 중인 알림')}>
        <AlertList answer={alerts} limit={limit} />
        {(alerts.data?.value.length ?? 0) > limit && (
          <Button m={8} onClick={() => setLimit(limit * 4)}>
            {t('Show more', '더 보기')}
          </Button>
        )}
      </Card>
    </>
  );
}
