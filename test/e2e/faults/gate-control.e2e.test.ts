// The control for gate-events: the installed release has no gate, so the forbidden program must run in each event.

import { afterEach, beforeAll, expect, it } from 'vitest';
import { LAST_WITHOUT_GATE } from '../../harness/released/releases.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { LABELLED, Probes } from '../../harness/whole-cluster/probe-pods.ts';
import { installRuncHook, resumeProcesses } from '../../harness/whole-cluster/runc-hook.ts';
import { beginEvent, endEvent, installRelease, OUTAGES, type Trial } from './gate-trial.ts';

const started = useCluster(LABELLED);
let trial: Trial;

beforeAll(async () => {
  await installRuncHook(started().cluster.node);
  trial = {
    ...started(),
    probes: new Probes(started()),
    chart: await installRelease(started(), LAST_WITHOUT_GATE),
  };
  await trial.probes.prepare();
  await trial.probes.protectNamespaces();
});
afterEach(() => resumeProcesses(trial.cluster.node));

it.each(OUTAGES)('without the gate, the forbidden program runs if $event', async (outage) => {
  const duringOutage = await beginEvent(trial, outage);
  await endEvent(trial, outage);
  expect(duringOutage).toBe('ran');
  await trial.probes.delete(outage.probe);
});
