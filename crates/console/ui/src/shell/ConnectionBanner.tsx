// Says that the server is gone or the sign-in has ended. The page stays, with all that was typed.
import { useEffect } from 'react';
import { queryClient } from '~/api/answer';
import { connection, request } from '~/api/client';
import { t } from '~/state/language';
import { useStore } from '~/state/store';

const PROBE_INTERVAL = 2000;

export function ConnectionBanner() {
  const state = useStore(connection);

  useEffect(() => {
    if (state === 'up') return;
    const timer = setInterval(() => {
      // A failed probe has already set the state of the connection.
      request({}, state === 'down' ? 'ready' : 'api/v1/whoami').then(recover, () => {});
    }, PROBE_INTERVAL);
    return () => clearInterval(timer);
  }, [state]);

  if (state === 'up') return null;
  return (
    <div className="banner" role="alert">
      {state === 'down'
        ? t(
            'The server cannot be reached. This page continues as soon as it is back.',
            '서버에 연결할 수 없습니다. 연결되면 자동으로 이어집니다.',
          )
        : t(
            'You are not signed in, or your sign-in has ended. Sign in again; this page keeps what you typed.',
            '로그인하지 않았거나 로그인이 만료되었습니다. 다시 로그인하세요. 입력한 내용은 유지됩니다.',
          )}
    </div>
  );
}

function recover() {
  connection.set('up');
  void queryClient.invalidateQueries();
}
