import { Button, NativeSelect, TextInput } from '@mantine/core';
import { useState } from 'react';
import type { Alert } from '~/api/alerts';
import { useAnswer, useChange } from '~/api/answer';
import { may } from '~/api/caller';
import { deliveryErrors, receiverNames, sendTestAlert } from '~/api/receivers';
import { Card } from '~/components/Card';
import { Failure, Loaded, Note } from '~/components/Loaded';
import { Tag } from '~/components/marks';
import { formatMinute, formatMoment } from '~/format/time';
import { t } from '~/state/language';
import { SECOND } from '~/state/range';
import { pageLink } from '~/state/route';
import { ALERT_POLL } from './AlertList';

export function Receivers() {
  const names = useAnswer(['receivers'], receiverNames);
  // Somebody who has just sent a test waits for its result.
  const errors = useAnswer(['delivery-errors'], deliveryErrors, { refetchInterval: 3 * SECOND });
  return (
    <>
      <Card title={t('Receivers', '수신처')}>
        <Loaded
          answer={names}
          empty={t(
            'Nobody is told of alerts. Start the server with a Telegram bot, or with --alertmanager-config.',
            '알림을 받는 곳이 없습니다. 텔레그램 봇이나 --alertmanager-config와 함께 서버를 시작하세요.',
          )}
        >
          {(receivers) => (
            <div className="padded stack">
              <div className="row">
                {receivers.map((name) => (
                  <Tag key={name}>{name}</Tag>
                ))}
              </div>
              {may('alerts') && <TestMessage />}
            </div>
          )}
        </Loaded>
      </Card>
      <Card title={t('Delivery errors', '전송 오류')}>
        <Loaded
          answer={errors}
          empty={t('No delivery is failing.', '실패하고 있는 전송이 없습니다.')}
        >
          {(failing) =>
            failing.map(({ destination, message, since }) => {
              const time = formatMoment(since, formatMinute);
              return (
                <div key={destination} className="alert-row">
                  <div className="row">
                    <Tag tone="bad">{t(`Since ${time}`, `${time}부터`)}</Tag>
                    <b className="wrap">{destination}</b>
                  </div>
                  <code className="muted wrap">{message}</code>
                </div>
              );
            })
          }
        </Loaded>
      </Card>
    </>
  );
}

/** Tells on another page that messages do not arrive. */
export function DeliveryWarning() {
  const errors = useAnswer(['delivery-errors'], deliveryErrors, ALERT_POLL);
  if (!errors.data?.value.length) return null;
  return (
    <Note>
      {t('Some messages do not arrive.', '일부 메시지가 전달되지 않습니다.')}{' '}
      <a className="link" href={pageLink(['receivers'])}>
        {t('See why', '원인 보기')}
      </a>
    </Note>
  );
}

function TestMessage() {
  const [service, setService] = useState('');
  const [severity, setSeverity] = useState('warning');
  const annotations = {
    title: t('Test message', '테스트 메시지'),
    summary: t('Sent from the console. Nothing is wrong.', '콘솔에서 보냈습니다. 장애가 아닙니다.'),
  };
  const send = useChange(
    () => sendTestAlert({ service: service.trim(), severity }, annotations),
    ['alerts'],
  );
  return (
    <>
      <p className="muted">
        {t(
          'A test takes the same routes and waiting times as a real alert, and ends by itself.',
          '테스트는 실제 알림과 같은 경로와 대기 시간을 거치며, 저절로 끝납니다.',
        )}
      </p>
      <div className="test-fields">
        <TextInput
          size="xs"
          label={t('Service', '서비스')}
          placeholder={t('None', '없음')}
          value={service}
          onChange={(event) => setService(event.currentTarget.value)}
        />
        <NativeSelect
          size="xs"
          label={t('Severity', '심각도')}
          data={['warning', 'critical']}
          value={severity}
          onChange={(event) => setSeverity(event.currentTarget.value)}
        />
        <Button loading={send.isPending} onClick={() => send.mutate()}>
          {t('Send a test message', '테스트 메시지 보내기')}
        </Button>
      </div>
      <Failure error={send.error} />
      {send.isSuccess && <p role="status">{outcome(send.data)}</p>}
    </>
  );
}

/** Another node may not list the alert yet. */
function outcome(alert: Alert | undefined): string {
  if (!alert) return t('The test is on its way.', '테스트를 보내는 중입니다.');
  if (alert.status.state === 'suppressed')
    return t(
      'A silence or another alert mutes this test, so no message is sent.',
      '알림 끄기나 다른 알림 때문에 이 테스트는 전송되지 않습니다.',
    );
  const names = alert.receivers.map(({ name }) => name).join(', ');
  return t(`The test is on its way to ${names}.`, `${names}(으)로 테스트를 보내는 중입니다.`);
}
