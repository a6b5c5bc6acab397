import { setTimeout as sleep } from 'node:timers/promises';
import { createClusterLearner } from '@runtime-enforcer/agent/learning/cluster-learner';
import { PodCache } from '@runtime-enforcer/agent/pods/pod-cache';
import { parseLearningSelector } from '@runtime-enforcer/agent/options/learning-selector';
import { KeptLog } from '@runtime-enforcer/agent/violations/log/cumulative-log';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { createApiClient } from '@runtime-enforcer/kube/api-client';
import { createPooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { createTokenFileUser } from '@runtime-enforcer/kube/token-file';
import type { LearnerCommand, LearnerPlace, LearnerReport } from './learner-agent.ts';
import { syntheticContainer, syntheticExec } from '../../harness/control-plane/synthetic-exec.ts';

/** Runs the learner of an agent as a separate process. Synthetic exec records arrive as IPC messages. */
const place = JSON.parse(process.argv[2] ?? '') as LearnerPlace;
const BATCH_MS = 20;
const LOOP_TURN_MS = 5;

const counts: Record<string, number> = {};
const problems: string[] = [];
const note = (fields: object, message: string): void => {
  if (problems.length < 20)
    problems.push(
      `${message} ${JSON.stringify(fields, (_, value: unknown) => (value instanceof Error ? value.message : value))}`,
    );
};
const pool = createPooledConfig((config) =>
  config.loadFromClusterAndUser(
    { name: 'test', server: place.server, caData: place.caData, skipTLSVerify: false },
    createTokenFileUser('agent', place.tokenFile),
  ),
);
const observations = new KeptLog<NodeObservation>({ incarnation: place.nodeName });
const client = createApiClient(pool);
const pods = new PodCache(client);
const learner = createClusterLearner({
  client,
  pods,
  nodeName: place.nodeName,
  selector: parseLearningSelector(place.selector) ?? [],
  isPromoted: () => false,
  observations,
  containers: () => [],
  readRunning: () => Promise.resolve([]),
  log: { debug: () => undefined, info: () => undefined, warn: note, error: note },
  counters: {
    add: (name, by = 1) => void (counts[name] = (counts[name] ?? 0) + by),
    value: (name) => counts[name] ?? 0,
  },
  timings: { writer: place.writer },
});

/** Measures the CPU time of the main thread between two timer ticks. Wall time would include other processes. */
function watchLoop(): () => number {
  let longestMs = 0;
  let last = process.threadCpuUsage();
  const timer = setInterval(() => {
    const { user, system } = process.threadCpuUsage(last);
    last = process.threadCpuUsage();
    longestMs = Math.max(longestMs, (user + system) / 1_000);
  }, LOOP_TURN_MS);
  return () => {
    clearInterval(timer);
    return longestMs;
  };
}

function report(loopHeldMs: number): LearnerReport {
  return {
    counts,
    problems,
    state: learner.state(),
    observed: observations.size.keys,
    loopHeldMs,
  };
}

async function storm(execs: LearnerCommand['execs'], perSecond: number, ms: number): Promise<void> {
  const records = execs.map(({ path, ...pod }) => syntheticExec(syntheticContainer(pod), path));
  let next = 0;
  let due = 0;
  // Batches have a fixed size: catching up after a stall would hold the loop that is being measured.
  for (let sentMs = 0; sentMs < ms; sentMs += BATCH_MS) {
    await sleep(BATCH_MS);
    due += (BATCH_MS * perSecond) / 1_000;
    const batch = [];
    for (; due >= 1; due--) {
      const record = records[next++ % records.length];
      if (record !== undefined) batch.push(record);
    }
    learner.events(batch);
  }
}

async function execute({ execs, storm: given, stop }: LearnerCommand): Promise<void> {
  const loopHeld = watchLoop();
  if (given === undefined)
    learner.events(execs.map(({ path, ...pod }) => syntheticExec(syntheticContainer(pod), path)));
  else await storm(execs, given.perSecond, given.ms);
  if (stop) await pods.stop().then(() => learner.stop());
  process.send?.(report(loopHeld()));
  if (stop) {
    await pool.close();
    process.disconnect?.();
  }
}

process.on('message', (command) => void execute(command as LearnerCommand));
// The parent has exited.
process.on('disconnect', () => process.exit());
await learner.start();
process.send?.('ready');
