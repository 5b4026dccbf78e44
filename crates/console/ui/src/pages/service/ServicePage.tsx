// One service, or one of its endpoints.
import { Button, SegmentedControl } from '@mantine/core';
import { Card } from '~/components/Card';
import { Tag } from '~/components/marks';
import { PageHead } from '~/components/PageHead';
import { orderChoices, readOrder, RequestTable } from '~/components/RequestTable';
import { PARTS, scopeParams, serviceLink, useScope } from '~/query/service';
import { t } from '~/state/language';
import { pageLink, replaceParams, useParams } from '~/state/route';
import { Calls } from './Calls';
import { Endpoints } from './Endpoints';
import { Instances } from './Instances';
import { JvmCharts } from './JvmCharts';
import { RecentErrorLines } from './RecentErrorLines';
import { RequestCharts } from './RequestCharts';

export function ServicePage({ name, endpoint }: { name: string; endpoint?: string }) {
  const scope = useScope(name);
  const order = readOrder(useParams().get('order'), 'slowest');
  const parent =
    endpoint === undefined
      ? { title: t('Services', '서비스'), link: pageLink([]) }
      : { title: name, link: serviceLink(scope) };

  return (
    <>
      <PageHead
        parent={parent}
        title={endpoint ?? name}
        details={PARTS.map((part) => scope[part] && <Tag key={part}>{scope[part]}</Tag>)}
      >
        <Button component="a" href={pageLink(['logs'], scopeParams(scope))}>
          {t('Logs', '로그')}
        </Button>
        <Button component="a" href={pageLink(['traces'], { ...scopeParams(scope), endpoint })}>
          {t('Traces', '트레이스')}
        </Button>
        <Button component="a" href={pageLink(['errors'], scopeParams(scope))}>
          {t('Errors', '오류')}
        </Button>
      </PageHead>
      <RequestCharts filter={{ scope, endpoint }} />
      {endpoint === undefined ? (
        <>
          <Endpoints scope={scope} />
          <div className="columns two">
            <Calls scope={scope} />
            <Instances scope={scope} />
          </div>
          <JvmCharts scope={scope} />
          <RecentErrorLines scope={scope} />
        </>
      ) : (
        <Card
          title={t('Traces', '트레이스')}
          actions={
            <SegmentedControl
              size="xs"
              aria-label={t('Order', '정렬')}
              data={orderChoices()}
              value={order}
              onChange={(value) => replaceParams({ order: value })}
            />
          }
        >
          <RequestTable filter={{ scope, endpoint }} order={order} />
        </Card>
      )}
    </>
  );
}
