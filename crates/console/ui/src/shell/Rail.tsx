import {
  IconBell,
  IconBug,
  IconChartPie,
  IconHome,
  IconLayoutDashboard,
  IconListDetails,
  IconPlugConnected,
  IconTerminal2,
  IconTimeline,
} from '@tabler/icons-react';
import { t } from '~/state/language';
import { pageLink, route } from '~/state/route';
import { useStore } from '~/state/store';
import flame from './flame.svg';

const SECTION_OF = new Map([
  ['services', ''],
  ['rules', 'alerts'],
  ['history', 'alerts'],
  ['silences', 'alerts'],
  ['receivers', 'alerts'],
]);

export function sections() {
  return [
    { id: '', title: t('Home', '홈'), Icon: IconHome },
    { id: 'alerts', title: t('Alerts', '알림'), Icon: IconBell },
    { id: 'errors', title: t('Errors', '오류'), Icon: IconBug },
    { id: 'logs', title: t('Logs', '로그'), Icon: IconListDetails },
    { id: 'traces', title: t('Traces', '트레이스'), Icon: IconTimeline },
    { id: 'explore', title: t('Explore', '탐색'), Icon: IconTerminal2 },
    { id: 'dashboards', title: t('Dashboards', '대시보드'), Icon: IconLayoutDashboard },
    { id: 'usage', title: t('Usage', '사용량'), Icon: IconChartPie },
    { id: 'send', title: t('Send data', '데이터 보내기'), Icon: IconPlugConnected },
  ];
}

export function Rail({ onNavigate }: { onNavigate?: () => void }) {
  const [first = ''] = useStore(route).path;
  const current = SECTION_OF.get(first) ?? first;
  return (
    <nav aria-label={t('Pages', '페이지')}>
      <div className="brand">
        <img src={flame} alt="" width={24} height={24} />
        {t('Bonghwa', '봉화')}
      </div>
      {sections().map(({ id, title, Icon }) => (
        <a
          key={id}
          className="rail-link"
          href={pageLink([id])}
          aria-current={id === current ? 'page' : undefined}
          onClick={onNavigate}
        >
          <Icon size={18} stroke={1.7} />
          {title}
        </a>
      ))}
    </nav>
  );
}
