// Says that the server is gone. The page stays, with all that was typed.
import { useEffect } from 'react';
import { connection } from '~/api/client';
import { resume } from '~/api/session';
import { t } from '~/state/language';
import { useStore } from '~/state/store';

const PROBE_INTERVAL = 2000;

export function ConnectionBanner() {
  const state = useStore(connection);

  // A failed probe has already set the state of the connection.
  useEffect(() => {
    const probe = () => void resume().catch(() => {});
    if (state === 'down') {
      const timer = setInterval(probe, PROBE_INTERVAL);
      return () => clearInterval(timer);
    }
    // The user may have signed in again in another tab.
    if (state === 'signed-out') window.addEventListener('focus', probe);
    return () => window.removeEventListener('focus', probe);
  }, [state]);

  if (state !== 'down') return null;
  return (
    <div className="banner" role="alert">
      {t(
        'The server cannot be reached. This page continues as soon as it is back.',
        '서버에 연결할 수 없습니다. 연결되면 자동으로 이어집니다.',
      )}
    </div>
  );
}
