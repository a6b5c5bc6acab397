import { API_VERSION, WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { Registry } from '@prometheus-io/client';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type KnownPolicy, toKnownPolicy } from '../known-policy.ts';
import { observeViolations } from './violation-metrics.ts';
import { SERIES_LIMITS } from './violation-series.ts';

const SERIES = 'runtime_enforcer_violation_last_timestamp_seconds';
const OMITTED = 'runtime_enforcer_violation_series_omitted';
const MINUTE_MS = 60_000;

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: 1_800_000_000_000 }));
afterEach(() => void vi.useRealTimers());

function policyWith(records: readonly object[], namespace = 'shop'): KnownPolicy {
  const violations = records.map((fields, id) => ({
    id,
    podName: 'web-1',
    workloadKind: 'Deployment',
    workloadName: 'web',
    containerName: 'app',
    nodeName: 'node-1',
    executablePath: '/usr/bin/curl',
    action: 'protect',
    reason: 'Unlisted',
    lastObservedTimestamp: new Date().toISOString(),
    ...fields,
  }));
  return toKnownPolicy({
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: { name: 'web', namespace },
    spec: { mode: 'protect', rulesByContainer: {} },
    status: { violations },
  });
}

/** A controller, as a function that returns the samples of a scrape with these policies in its cache. */
function startController() {
  const registry = new Registry();
  let cache: readonly KnownPolicy[] | undefined;
  observeViolations(registry, () => cache);
  return async (policies: readonly KnownPolicy[] | undefined, metric = SERIES): Promise<string[]> => {
    cache = policies;
    return (await registry.metrics()).split('\n').filter((line) => line.startsWith(metric));
  };
}

function programs(count: number, prefix = '/bin/a', fields: object = {}): object[] {
  return Array.from({ length: count }, (_, index) => ({ executablePath: `${prefix}${index}`, ...fields }));
}

it('names the workload, the program and its caller, and never an argument', async () => {
  const policy = policyWith([{ caller: '/usr/bin/node', arguments: ['curl', '--user', 'secret'] }]);
  expect(await startController()([policy])).toEqual([
    `${SERIES}{k8s_namespace_name="shop",policy_name="web",workload_kind="Deployment",workload="web",image="",container_name="app",` +
      'executable="/usr/bin/curl",caller="/usr/bin/node",reason="Unlisted",file_state="",loaded_as="Program",' +
      'outcome="denied",mode="protect",cause="other",severity="critical",open="",opened_by="",open_until=""} 1800000000',
  ]);
});

it('says whether the scrape has the violations', async () => {
  const scrape = startController();
  const synced = 'runtime_enforcer_controller_violations_synced';
  expect(await scrape([], synced)).toEqual([`${synced} 1`]);
  await scrape([policyWith([{}])]);
  expect(await scrape(undefined, 'runtime_enforcer')).toEqual([`${synced} 0`]);
});

it('keeps markup in a path as text, and shortens a long path', async () => {
  const [long, markup] = (
    await startController()([
      policyWith([
        { executablePath: "/tmp/<!here>`$x'[é]|" },
        { executablePath: `/tmp/${'a'.repeat(4_000)}/end` },
      ]),
    ])
  ).toSorted((one, other) => other.length - one.length);
  expect(markup).toContain(String.raw`executable="/tmp/\\x3c\\x21here\\x3e\\x60\\x24x\\x27\\x5bé\\x5d\\x7c"`);
  expect(long).toContain(`executable="/tmp/${'a'.repeat(94)}…${'a'.repeat(96)}/end"`);
});

it('keeps the labels of a series when the caller of its record changes', async () => {
  const scrape = startController();
  const first = await scrape([policyWith([{ caller: '/usr/bin/node' }])]);
  expect(await scrape([policyWith([{ caller: '/usr/bin/env' }])])).toEqual(first);
});

it('limits the series of a workload, a namespace and the cluster, and counts the others', async () => {
  const ofWorkload = [policyWith(programs(25))];
  expect(await startController()(ofWorkload)).toHaveLength(SERIES_LIMITS.workload);
  expect(await startController()(ofWorkload, OMITTED)).toEqual([
    `${OMITTED}{k8s_namespace_name="shop",severity="critical",mode="protect"} 15`,
  ]);
  const workloads = Array.from({ length: 60 }, (_, index) => ({ workloadName: `job-${index}` }));
  expect(await startController()([policyWith(workloads)])).toHaveLength(SERIES_LIMITS.namespace);
  const namespaces = Array.from({ length: 21 }, (_, index) => policyWith(workloads, `team-${index}`));
  expect(await startController()(namespaces)).toHaveLength(SERIES_LIMITS.cluster);
});

it('begins no more series within an hour, however often the paths change', async () => {
  const scrape = startController();
  const seen = new Set<string>();
  for (let minute = 0; minute < 60; minute += 5) {
    for (const line of await scrape([policyWith(programs(4, `/bin/${minute}-`))])) seen.add(line);
    vi.advanceTimersByTime(5 * MINUTE_MS);
  }
  expect(seen.size).toBe(SERIES_LIMITS.workload);
  expect(await scrape([policyWith([{}])])).toHaveLength(1);
});

it('does not let warnings, or denials that repeat for ever, hide a new one', async () => {
  const scrape = startController();
  const since = { firstObservedTimestamp: new Date().toISOString() };
  const repeating = programs(SERIES_LIMITS.workload, '/bin/a', since);
  await scrape([policyWith(repeating)]);
  vi.advanceTimersByTime(61 * MINUTE_MS);
  const sessions = programs(30, '/bin/b', { origin: 'exec' });
  await scrape([policyWith([...repeating, ...sessions])]);
  const lines = await scrape([policyWith([...repeating, ...sessions, { executablePath: '/tmp/miner' }])]);
  expect(lines.join('\n')).toContain('/tmp/miner');
  expect(lines).toHaveLength(2 * SERIES_LIMITS.workload);
});
