// Keys are read by `event.code`, so they also work while a Korean layout is on.
import { useWindowEvent } from '@mantine/hooks';
import { Dialog } from '~/components/overlays';
import { Properties } from '~/components/Properties';
import { t } from '~/state/language';

export function useShortcuts(open: (dialog: 'palette' | 'help') => void) {
  useWindowEvent('keydown', (event) => {
    if (event.isComposing || event.altKey) return;
    const hasControl = event.ctrlKey || event.metaKey;
    const isBusy = (event.target as Element).closest(
      'input, textarea, select, [contenteditable], [role=dialog]',
    );

    if (hasControl && event.code === 'KeyK') open('palette');
    else if (hasControl || isBusy) return;
    else if (event.code === 'Slash' && event.shiftKey) open('help');
    else if (event.code === 'Slash') focusSearch(() => open('palette'));
    else if (event.code === 'KeyJ') focusRow(1);
    else if (event.code === 'KeyK') focusRow(-1);
    else return;
    event.preventDefault();
  });
}

export function ShortcutHelp({ onClose }: { onClose: () => void }) {
  return (
    <Dialog title={t('Keys', '단축키')} onClose={onClose}>
      <Properties
        entries={[
          ['Ctrl K', t('Go to a service, page or trace', '서비스, 페이지, 트레이스로 이동')],
          ['/', t('Search on this page', '이 페이지에서 검색')],
          ['j, k', t('Next and previous row', '다음 행, 이전 행')],
          ['Enter', t('Open the row', '행 열기')],
          ['Ctrl Enter', t('Run the query', '쿼리 실행')],
          ['Ctrl Space', t('Complete the query', '쿼리 자동 완성')],
          ['Esc', t('Close', '닫기')],
        ]}
      />
    </Dialog>
  );
}

function focusSearch(otherwise: () => void) {
  const field = document.querySelector<HTMLElement>('main [data-search]');
  if (field) field.focus();
  else otherwise();
}

function focusRow(offset: number) {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')];
  const current = rows.indexOf(document.activeElement as HTMLElement);
  rows[current < 0 ? 0 : current + offset]?.focus();
}
