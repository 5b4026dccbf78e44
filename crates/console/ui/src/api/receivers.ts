// Receivers, the errors of their deliveries, and a test message.
import type { Alert } from './alerts';
import { request, requestJson, type Call } from './client';
import type { Labels } from './series';

export interface DeliveryError {
  /** The integration, such as `team/telegram[0]`, or another place that the ruler calls. */
  destination: string;
  message: string;
  since: number;
}

interface ActiveAlerts {
  data: { alerts: { labels: Labels; annotations: Labels; activeAt: string }[] };
}

export async function receiverNames(call: Call): Promise<string[]> {
  const receivers = await requestJson<{ name: string }[]>(call, 'api/v2/receivers');
  return receivers.map(({ name }) => name);
}

/** A failed delivery is an alert about Bonghwa. This API lists it while it is still pending. */
export async function deliveryErrors(call: Call): Promise<DeliveryError[]> {
  const { data } = await requestJson<ActiveAlerts>(call, 'api/v1/alerts');
  return data.alerts.flatMap(({ labels, annotations, activeAt }) =>
    labels.alertname === 'BonghwaUnhealthy' && labels.receiver
      ? {
          destination: labels.receiver,
          message: annotations.summary ?? '',
          since: Date.parse(activeAt),
        }
      : [],
  );
}

/** Raises an alert that ends by itself. It takes the real routes, and is returned as routed. */
export async function sendTestAlert(
  labels: Labels,
  annotations: Labels,
): Promise<Alert | undefined> {
  // With the labels of an earlier test, the server would see nothing new to send.
  const test = Date.now().toString(36);
  const alert = { labels: { ...labels, alertname: 'TestMessage', test }, annotations };
  await request({}, 'api/v2/alerts', { json: [alert] });
  const params = { filter: `test="${test}"` };
  return (await requestJson<Alert[]>({}, 'api/v2/alerts', { params }))[0];
}
