import { performance } from 'node:perf_hooks';
import { expect, it, onTestFinished } from 'vitest';
import type { AgentClient } from './agent-client.ts';
import type { ObserverHandlers } from './rpc-server.ts';
import { SILENT_HANDLERS, startTestServer, testAuthority, testPair } from './testing/rpc-fixture.ts';

const AGENTS = 30;
/** Longer than a slice. */
const REPORT_MS = 51;

/** Watches agents that all report at the same moment. `onReport` is called for each of these reports. */
async function watchStorm(onReport: (agent: AgentClient) => void, handlers: Partial<ObserverHandlers> = {}) {
  const authority = await testAuthority();
  const pair = await testPair(authority, 'controller');
  const storm = Promise.withResolvers<undefined>();
  const watch: ObserverHandlers['watch'] = async (request, send, signal) => {
    await send({});
    await storm.promise;
    await SILENT_HANDLERS.watch(request, send, signal);
  };
  const reads: Promise<void>[] = [];
  for (let index = 0; index < AGENTS; index++) {
    const server = await startTestServer(authority, { handlers: { ...SILENT_HANDLERS, ...handlers, watch } });
    onTestFinished(server.stop);
    const agent = server.client(pair);
    const events = agent.watch({ signal: new AbortController().signal });
    await events.next();
    reads.push(
      events.next().then(({ value }) => {
        expect(value?.kind).toBe('report');
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REPORT_MS);
        onReport(agent);
      }),
    );
  }
  storm.resolve(undefined);
  await Promise.all(reads);
}

it('lets the event loop turn between the reports of a storm', async () => {
  const loopTurns: number[] = [];
  await watchStorm(() => loopTurns.push(performance.nodeTiming.uvMetricsInfo.loopCount));
  expect(new Set(loopTurns).size).toBeGreaterThanOrEqual(AGENTS / 6);
});

it('sends an acknowledgement only after the reports that have arrived', async () => {
  let reports = 0;
  let reportsBefore = 0;
  const acknowledge: ObserverHandlers['acknowledge'] = () => {
    reportsBefore = reports;
    return { violationsAccepted: true, observationsAccepted: true };
  };
  let acknowledged: Promise<unknown> | undefined;
  const onReport = (agent: AgentClient): void => {
    // By then all sockets have been read.
    if (++reports === AGENTS / 3) acknowledged = agent.acknowledge({ credit: 1 });
  };
  await watchStorm(onReport, { acknowledge });
  await acknowledged;
  expect(reportsBefore).toBe(AGENTS);
});
