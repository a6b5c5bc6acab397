import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it, onTestFinished } from 'vitest';
import { argsOf } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { attempt, type Outcome } from '../../harness/controller/attempt.ts';
import { createControllerFixture } from '../../harness/controller/controller-process.ts';

const CLIENTS = 8;
const ROLLOUTS = 2;
/** The webhook refuses a proposal without an owner with this code. A failed call causes 500. */
const REVIEWED = 422;

it('no webhook call fails while controllers are replaced under load', async () => {
  const plane = await startControlPlane();
  onTestFinished(async () => await plane.stop());
  const { client } = plane.admin;
  await installCustomResources(client);
  const place = await createControllerFixture(plane);
  onTestFinished(async () => await place.stop());
  const args = ['--leader-elect', ...argsOf('controller', 'webhook-shutdown-delay')(await renderChart())];
  let endpoint = await place.start({ args });
  await endpoint.ready();
  // As with a Service, a connection stays with the endpoint that it was opened to.
  const service = createServer((socket) => {
    pipeline(socket, connect(endpoint.webhookPort, '127.0.0.1'), socket, () => undefined);
  });
  await once(service.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void service.close());
  await place.installWebhooks({ ...endpoint, webhookPort: (service.address() as AddressInfo).port });

  const propose = async (): Promise<Outcome> =>
    await attempt(client, {
      method: 'POST',
      path: `/apis/${API_VERSION}/namespaces/default/workloadpolicyproposals`,
      query: { dryRun: 'All' },
      body: { apiVersion: API_VERSION, kind: 'WorkloadPolicyProposal', metadata: { name: 'x' }, spec: {} },
    });
  await expect.poll(propose).toMatchObject({ code: REVIEWED });
  const outcomes: Outcome[] = [];
  const ended = new AbortController();
  onTestFinished(() => ended.abort());
  const load = Array.from({ length: CLIENTS }, async () => {
    while (!ended.signal.aborted) outcomes.push(await propose());
  });

  for (let rollout = 0; rollout < ROLLOUTS; rollout++) {
    const previous = endpoint;
    const next = await place.start({ args });
    await next.ready();
    process.kill(previous.pid, 'SIGTERM');
    // The endpoint is removed some requests after the signal.
    const removedAt = outcomes.length + 5 * CLIENTS;
    await expect.poll(() => outcomes.length).toBeGreaterThan(removedAt);
    endpoint = next;
    await expect.poll(() => previous.logTail()).toContain('"stopped"');
  }
  ended.abort();
  await Promise.all(load);
  expect(outcomes.filter((outcome) => outcome === 'done' || outcome.code !== REVIEWED)).toEqual([]);
});
