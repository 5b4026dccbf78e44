// Drawers and dialogs. Each is open for as long as it is rendered.
import { Button, Drawer, Modal } from '@mantine/core';
import { useEffect, useState, type ReactNode } from 'react';
import { t } from '~/state/language';

interface Props {
  title: string;
  onClose: () => void;
  children: ReactNode;
}

export function DetailDrawer({ title, onClose, children }: Props) {
  useFocusReturn();
  return (
    <Drawer.Root opened onClose={onClose} position="right" size={640}>
      <Drawer.Overlay backgroundOpacity={0.12} />
      <Drawer.Content>
        <Drawer.Header role="presentation">
          <Drawer.Title fw={600} className="wrap">
            {title}
          </Drawer.Title>
          <Drawer.CloseButton aria-label={t('Close', '닫기')} />
        </Drawer.Header>
        <Drawer.Body className="stack">{children}</Drawer.Body>
      </Drawer.Content>
    </Drawer.Root>
  );
}

/** A click beside the dialog does not close it, because that would lose what was typed. */
export function Dialog({ title, onClose, children, size = 520 }: Props & { size?: number }) {
  useFocusReturn();
  return (
    <Modal.Root opened onClose={onClose} size={size} closeOnClickOutside={false}>
      <Modal.Overlay backgroundOpacity={0.35} />
      <Modal.Content>
        <Modal.Header role="presentation">
          <Modal.Title fw={600} className="wrap">
            {title}
          </Modal.Title>
          <Modal.CloseButton aria-label={t('Close', '닫기')} />
        </Modal.Header>
        <Modal.Body className="stack">{children}</Modal.Body>
      </Modal.Content>
    </Modal.Root>
  );
}

export function DeleteButton({ name, onDelete }: { name: string; onDelete: () => void }) {
  const [isAsking, setAsking] = useState(false);

  function confirm() {
    setAsking(false);
    onDelete();
  }
  return (
    <>
      <Button onClick={() => setAsking(true)}>{t('Delete', '삭제')}</Button>
      {isAsking && (
        <Dialog
          title={t(`Delete ${name}?`, `${name}을(를) 삭제할까요?`)}
          onClose={() => setAsking(false)}
        >
          <p>{t('This cannot be undone.', '되돌릴 수 없습니다.')}</p>
          <Button variant="filled" onClick={confirm}>
            {t('Delete for good', '영구 삭제')}
          </Button>
        </Dialog>
      )}
    </>
  );
}

function useFocusReturn() {
  const [opener] = useState(() => document.activeElement as HTMLElement | null);
  useEffect(() => () => opener?.focus({ preventScroll: true }), [opener]);
}
