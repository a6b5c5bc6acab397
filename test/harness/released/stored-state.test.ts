import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, utimes } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GateReports } from '@runtime-enforcer/agent/cluster/gate-reports';
import type { PodNotices } from '@runtime-enforcer/agent/cluster/pod-notices';
import { GateFiles } from '@runtime-enforcer/agent/gate/gate-files';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { isPaused } from '@runtime-enforcer/kubectl-plugin/plans/policies/enforced-mark';
import { readIdentityFile } from '@runtime-enforcer/agent/cluster/identity-file';
import { createImplicitPolicyStore } from '@runtime-enforcer/agent/cluster/implicit-policy-store';
import { readInitRunFile } from '@runtime-enforcer/agent/cluster/init-run-file';
import { pinDirectory } from '@runtime-enforcer/agent/kernel/load/pins';
import { createStamps } from '@runtime-enforcer/agent/kernel/load/stamps';
import { Authorships } from '@runtime-enforcer/api/policy/exceptions/authorship';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { acquireOwnership } from '@runtime-enforcer/agent/kernel/owner-lock';
import { InitHistory } from '@runtime-enforcer/agent/pods/init-history';
import { createImplicitPolicies } from '@runtime-enforcer/agent/containers/container-policies';
import { PreviousContainers } from '@runtime-enforcer/agent/node/previous-containers';
import { createKnownPods } from '@runtime-enforcer/agent/standalone/known-pods';
import { createPolicyStore } from '@runtime-enforcer/agent/standalone/policy-store';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  clusterWorkloadPolicyObject,
  parseClusterWorkloadPolicy,
} from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { Parsed } from '@runtime-enforcer/api/schema/field-error';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import { execSessions } from '@runtime-enforcer/controller/status/merging/exec-sessions';
import {
  advanceCursors,
  readCursors,
  type StoredCursors,
} from '@runtime-enforcer/api/status/violations/violation-cursors';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { toShellCommand } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { marksOf } from '@runtime-enforcer/api/shell/redaction-mark';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { createFileLearner } from '@runtime-enforcer/agent/learning/learner';
import {
  fakeContainer,
  fakeEvent,
  fakeKey,
  fakeReporting,
} from '@runtime-enforcer/agent/testing/fake-kernel';
import { openLogStore } from '@runtime-enforcer/agent/violations/log/log-store';
import { parseNodeViolation, type NodeViolation } from '@runtime-enforcer/agent/violations/node-violation';
import { readViolationFile } from '@runtime-enforcer/agent/violations/violation-file';
import { createViolationLog } from '@runtime-enforcer/agent/violations/violation-log';
import { createViolationTracker } from '@runtime-enforcer/agent/violations/violation-tracker';
import {
  parsePolicyDocuments,
  parseProposalDocuments,
} from '@runtime-enforcer/api/resources/policy-document';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import { admissionOf, readCrd } from '@runtime-enforcer/api/testing/custom-resource';
import { workloadFromPod } from '@runtime-enforcer/api/resources/workload';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { createAuthority } from '@runtime-enforcer/certs/authority';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { renewedAuthority } from '../../../controller/src/certificates/authority-record.ts';
import { UNTAGGED_RELEASES } from './releases.ts';

/** Has a folder with the files that the programs of each release have written; see record.ts. They never change. */
const STORED = join(import.meta.dirname, 'stored');
/** The container of the stored violations. */
const CONTAINER = fakeContainer({ policy: 'shop/web' });
const DAY_MS = 86_400_000;

let directory: string;
function useStoredFiles(name: string): void {
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'stored-state-'));
    await cp(join(STORED, name), directory, { recursive: true });
  });
  afterEach(async () => rm(directory, { recursive: true }));
}

const readJson = async (...path: readonly string[]): Promise<unknown> =>
  JSON.parse(await readFile(join(directory, ...path), 'utf8'));
const readJsonLines = async <Line>(...path: readonly string[]): Promise<Line[]> =>
  (await readFile(join(directory, ...path), 'utf8'))
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
const failures = (place: string): never => {
  throw new Error(`failure in ${place}`);
};

const valueOf = <Value>(parsed: Parsed<Value>): Value =>
  parsed.ok ? parsed.value : expect.fail(JSON.stringify(parsed.errors));

const countsOf = (violations: Iterable<NodeViolation>): Record<string, number> =>
  Object.fromEntries(
    Array.from(violations, ({ containerId, action, executablePath, occurrences, overflow }) => [
      `${containerId} ${overflow === true ? 'others' : `${action} ${executablePath}`}`,
      occurrences,
    ]),
  );
const COUNTS = {
  'c1 protect /usr/bin/id': 1,
  'c1 monitor /usr/bin/curl': 1,
  'c1 protect /usr/bin/sh': 1,
  'c1 others': 7,
};

/** Reads an object and writes it again. Returns the errors if it cannot be read. */
const rewriting =
  <Value>(parse: (input: unknown) => Parsed<Value>, toObject: (value: Value) => unknown) =>
  (object: unknown): unknown => {
    const parsed = parse(object);
    return parsed.ok ? toObject(parsed.value) : parsed.errors;
  };
const KINDS = {
  WorkloadPolicy: {
    plural: 'workloadpolicies',
    rewrite: rewriting(parseWorkloadPolicy, workloadPolicyObject),
  },
  WorkloadPolicyProposal: {
    plural: 'workloadpolicyproposals',
    rewrite: rewriting(parseWorkloadPolicyProposal, workloadPolicyProposalObject),
  },
  ClusterWorkloadPolicy: {
    plural: 'clusterworkloadpolicies',
    rewrite: rewriting(parseClusterWorkloadPolicy, clusterWorkloadPolicyObject),
  },
};

/** Another occurrence of a violation that the stored files count. */
const again = () =>
  fakeEvent(CONTAINER, { key: fakeKey('k1'), path: new TextEncoder().encode('/usr/bin/id') });

describe.each(UNTAGGED_RELEASES)('what $name stored', ({ name }) => {
  useStoredFiles(name);

  it('violation log (--journal-dir): all entries are read, and cursor and counts continue', async () => {
    const { log, counters } = fakeReporting();
    const [file = ''] = await readdir(join(directory, 'journal'));
    const entries = await readJsonLines<{ v?: NodeViolation }>('journal', file);
    const store = await openLogStore<NodeViolation>({
      directory: join(directory, 'journal'),
      name: 'violations',
      asValue: parseNodeViolation,
      log,
      counters,
    });
    expect(store.recovered.broken).toBe(0);
    expect(store.log.incarnation).toMatch(/^[0-9a-f-]{36}$/);
    expect(store.log.sequence).toBeGreaterThanOrEqual(name === '0.1.0' ? 5 : 4);
    const violations = createViolationLog({ log: store.log });
    const tracker = createViolationTracker({
      nodeName: 'node-1',
      write: (violation) => violations.write(violation),
      log,
      counters,
    });
    expect(countsOf(violations.recovered())).toEqual(COUNTS);
    expect([...violations.recovered()]).toEqual(
      expect.arrayContaining(
        entries.flatMap(({ v }) => (v?.containerId === 'c1' ? [expect.objectContaining(v) as unknown] : [])),
      ),
    );
    tracker.recover(violations.recovered());
    tracker.events([again()]);
    tracker.addCounters(CONTAINER, CONTAINER.slot, 10n, []);
    expect(countsOf(violations.recovered())).toMatchObject({ 'c1 protect /usr/bin/id': 2 });
    await store.stop(60_000);
  });

  it('violations file of a standalone agent: the latest count of each violation is read', async () => {
    const violations = await readViolationFile(join(directory, 'violations.jsonl'));
    expect(countsOf(violations)).toEqual({
      ...COUNTS,
      ...(name === '0.1.0' && { 'c2 protect /memfd:name': 1 }),
    });
  });

  it('learned file (--learn-dir): it keeps what it holds when more is learned', async () => {
    const { log, counters } = fakeReporting();
    const learner = createFileLearner({
      directory: join(directory, 'learned'),
      nodeName: 'node-1',
      log,
      counters,
      isPromoted: () => false,
      readRunning: () => Promise.resolve([]),
    });
    await learner.start();
    const podName = 'web-5d59d67564-x2k8p';
    const labels = new Map([['pod-template-hash', '5d59d67564']]);
    const workload = workloadFromPod(podName, labels);
    const container = fakeContainer({ podName, labels, workload, state: 'learning' });
    learner.events([
      fakeEvent(container, {
        kind: 'learned',
        key: fakeKey('new'),
        mode: undefined,
        reason: undefined,
        path: new TextEncoder().encode('/usr/bin/new'),
      }),
    ]);
    await learner.stop();
    const file = join(directory, 'learned/shop/deploy-web.yaml');
    const parsed = parseProposalDocuments({ file, content: await readFile(file) });
    const [proposal] = parsed.ok ? parsed.values : [];
    expect(proposal?.spec.rulesByContainer.get('main')?.executables.allowed).toEqual(
      expect.arrayContaining(['/usr/bin/shop', '/usr/bin/café', '/usr/bin/new']),
    );
  });

  it('resources of the API server: schema and programs accept them, and no field is lost', async () => {
    const objects = await readJsonLines<{ readonly kind: keyof typeof KINDS }>('resources.jsonl');
    const kinds = Map.groupBy(objects, ({ kind }) => kind);
    expect(kinds.size).toBe(name.startsWith('0.1.') ? 2 : 3);
    for (const [kind, ofKind] of kinds) {
      const { plural, rewrite } = KINDS[kind];
      const admit = admissionOf(readCrd(plural).crd.spec.versions[0].schema.openAPIV3Schema);
      for (const object of ofKind) {
        expect(admit(object)).toEqual([]);
        expect(rewrite(object)).toEqual(object);
      }
    }
  });
});

describe.each(UNTAGGED_RELEASES.slice(1))('the state files of $name', ({ name }) => {
  useStoredFiles(name);
  const { log } = fakeReporting();

  it('policies that apply without being named (--journal-dir): each is read whole', async () => {
    const folder = 'namespace-defaults';
    const files = await readdir(join(directory, folder));
    const counts: Record<string, number> = { '0.1.0+2': 1, '0.2.0': 3 };
    expect(files).toHaveLength(counts[name] ?? 4);
    const store = createImplicitPolicyStore({
      directory: join(directory, folder),
      implicit: createImplicitPolicies(),
      log,
      failures,
    });
    const stored = await Promise.all(files.map(async (file) => await readJson(folder, file)));
    expect((await store.read()).map(workloadPolicyObject)).toEqual(stored);
    await store.stop();
  });

  it('last good policies (--data-dir): they are found, and read whole', async () => {
    const store = createPolicyStore({
      dataDirectory: directory,
      policyDirectory: '/etc/policies',
      policiesOf: () => [],
      log,
      failures,
    });
    expect(await store.files()).toEqual(['shop.yaml']);
    const folder = (await readdir(directory)).find((each) => each.startsWith('policies-')) ?? '';
    const policies = (await store.read('shop.yaml')).map(workloadPolicyObject);
    expect({ version: 1, policies }).toEqual(await readJson(folder, 'shop.yaml'));
    await store.stop();
  });

  it('known pods (--state-dir): a pod keeps its policy', async () => {
    const pods = createKnownPods({
      stateDirectory: directory,
      hasImplicitPolicy: () => false,
      log,
      failures,
    });
    const pod = await pods.readPod(
      { namespace: 'shop', podName: 'web-1', podUid: 'u1', containerName: 'main' },
      new AbortController().signal,
    );
    expect(pod?.labels.get(POLICY_LABEL)).toBe('web');
  });
});

describe('what 0.3.0 added', () => {
  useStoredFiles('0.3.0');

  it('exceptions: each applies to what it names, until its end', async () => {
    const parsed = parseWorkloadPolicy(await readJson('namespace-defaults', 'shop.all-pods.json'));
    const { spec } = parsed.ok ? parsed.value : expect.fail('the policy cannot be read');
    const endMs = Date.parse('2099-01-31T12:00:00Z');
    const web = { container: 'main', workload: { kind: 'Deployment', name: 'web' } } as const;
    const before = resolveRules(spec, web, endMs - 1);
    expect([before.mode, before.executables?.allowed]).toEqual(['monitor', ['/app/server', '/data/tool']]);
    const after = resolveRules(spec, web, endMs);
    expect([after.mode, after.executables?.allowed]).toEqual(['protect', ['/app/server']]);
    const ofImage = resolveRules(spec, { container: 'other', image: 'example.org/shop' }, endMs - 1);
    expect([ofImage.mode, ofImage.executables?.shellCallers]).toEqual(['protect', ['/app/server']]);
  });

  it('packed cursors: each node continues at its sequence, also after a write', async () => {
    const stored = (await readJson('packed-cursors.json')) as StoredCursors;
    expect(stored.mergedFrom).toEqual([]);
    const advanced = advanceCursors(stored, [{ nodeName: 'new', incarnation: 'first', sequence: 1 }]);
    for (const cursors of [readCursors(stored), readCursors(advanced)]) {
      for (let index = 0; index < 300; index++) {
        expect(cursors.sequenceOf({ nodeName: `node-${index}`, incarnation: 'first' })).toBe(
          1_000 * index + 1,
        );
      }
    }
  });
});

describe.each(UNTAGGED_RELEASES.slice(4))('what 0.4.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  const readPolicy = async () => {
    const parsed = parseWorkloadPolicy(await readJson('opened-policy.json'));
    return parsed.ok ? parsed.value : expect.fail(JSON.stringify(parsed.errors));
  };
  const web = { container: 'main', workload: { kind: 'Deployment', name: 'web' } } as const;
  const endMs = Date.parse('2099-01-31T12:00:00Z');

  it('temporary exceptions: an opening lasts until its end, and is written again with the same digest', async () => {
    const policy = await readPolicy();
    expect(resolveRules(policy.spec, web, endMs - 1).mode).toBe('monitor');
    expect(resolveRules(policy.spec, web, endMs).mode).toBe('protect');
    expect(workloadPolicyObject(policy)).toEqual(await readJson('opened-policy.json'));
  });

  it.each([
    ['uptime', 'allowed'],
    ['ping -c1 host.example', 'allowed'],
    ["wc -c '/data/a $b'", 'allowed'],
    ['echo "to a b" | wc -c', 'allowed'],
    ['uptime -p', 'violation'],
    ["ping -c1 'host.example'", 'violation'],
    ['ping -c1 a\\ b', 'violation'],
    ['ping -c1 -1', 'violation'],
    ['ping -c1 ', 'violation'],
    ["wc -c '/data/a'\\''b'", 'violation'],
    ['echo "to $a" | wc -c', 'violation'],
  ])('shell commands: the text %j keeps its outcome, %s', async (text, outcome) => {
    const rules = resolveRules((await readPolicy()).spec, web, endMs);
    const call = { caller: '/app/server', command: ['sh', '-c', text] };
    expect(decidePath(rules, '/bin/sh' as ExecutablePath, call).outcome).toBe(outcome);
  });

  it('workloads of the pods (--state-dir): each is read whole', async () => {
    expect({ pods: await readIdentityFile(directory) }).toEqual(await readJson('pod-identities.json'));
  });
});

describe.each(UNTAGGED_RELEASES.slice(5))('what 0.5.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it.each([
    ['ping -c1 host.example', 'allowed'],
    ["ping -c1 'a b'", 'allowed'],
    ['ping -c1 a\\ b', 'allowed'],
    ["ping -c1 'a'\\''b'", 'allowed'],
    ["wc -c ''", 'allowed'],
    ['sleep -1', 'allowed'],
    ['sendmail -fshop@example.org', 'allowed'],
    ['ping -c1 a b', 'violation'],
    ["ping -c1 ''", 'violation'],
    ['ping -c1 -1', 'violation'],
    ['ping -c1 "$a"', 'violation'],
    ['ping -c1 a;id', 'violation'],
    ['sleep -f', 'violation'],
  ])('wide placeholders: the text %j keeps its outcome, %s', async (text, outcome) => {
    const parsed = parseWorkloadPolicy(await readJson('wide-holes.json'));
    const { spec } = parsed.ok ? parsed.value : expect.fail(JSON.stringify(parsed.errors));
    const rules = resolveRules(spec, { container: 'main' }, 0);
    const call = { caller: '/app/server', command: ['sh', '-c', text] };
    expect(decidePath(rules, '/bin/sh' as ExecutablePath, call).outcome).toBe(outcome);
  });

  it('containers of the slots (--state-dir): one that has ended keeps its pod and its policies', async () => {
    const binder = { containers: () => [].values(), hasVacated: () => true };
    const { log } = fakeReporting();
    const previous = new PreviousContainers({ stateDirectory: directory, binder, log, failures });
    await previous.load();
    expect(previous.takeEnded()).toMatchObject([
      {
        containerId: 'c1',
        containerName: 'main',
        namespace: 'shop',
        podName: 'web-1',
        podUid: 'u1',
        image: 'shop/web:1',
        workload: { kind: 'Pod', name: 'web-1' },
        slot: 1,
        generation: 1,
        policies: [{ role: 'named', key: 'shop/web', slot: 1, generation: 1, policyId: 1, listed: true }],
      },
    ]);
  });

  it('violations file: a displaced violation is left out, and its count stays', async () => {
    expect([...(await readViolationFile(join(directory, 'displaced-violations.jsonl')))]).toMatchObject([
      { executablePath: '/usr/bin/curl', displacedCount: 1 },
    ]);
  });
});

describe.each(UNTAGGED_RELEASES.slice(6))('what 0.6.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it('runs of init containers (--journal-dir): both runs keep their spans', async () => {
    const [pod] = await readInitRunFile(directory);
    expect(pod?.podUid).toBe('u1');
    const history = new InitHistory(pod?.layout, pod?.runs);
    history.addStart('main', 's2', () => 200_000);
    const spans = [
      { fromMs: 10_000, untilMs: 12_500 },
      { fromMs: 100_000, untilMs: 103_000 },
    ];
    expect(history.times).toEqual({ spans: new Map([['tools', spans]]), isCurrent: true });
  });
});

describe.each(UNTAGGED_RELEASES.slice(7))('what 0.7.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it('waiting, lost evidence and redaction marks are read whole, and keep their meaning', async () => {
    const stored = await readJson('round.json');
    const policy = valueOf(parseWorkloadPolicy(stored));
    expect(workloadPolicyObject(policy)).toEqual(stored);
    expect(policy.spec.exceptions?.map(isUntilReady)).toEqual([true, true]);
    const lostAt = '2026-01-31T12:00:00Z';
    expect(policy.status?.lostEvidence).toEqual([
      { workload: { kind: 'StatefulSet', name: 'web' }, lostAt },
      { image: 'example.org/task', container: 'main', lostAt },
      { lostAt },
    ]);
    const marks = policy.status?.violations.flatMap((each) =>
      marksOf(toShellCommand(each)?.command[2] ?? ''),
    );
    expect(marks).toMatchObject([
      { fit: 'plain', isSigned: false },
      { fit: 'quoted' },
      { fit: 'wide' },
      { fit: 'unfit' },
      { fit: 'plain', isSigned: true },
    ]);
  });
});

describe.each(UNTAGGED_RELEASES.slice(8))('what 0.8.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it('stricter rules in lostEvidence: each entry keeps its scope and its time', async () => {
    const stored = await readJson('stricter-rules.json');
    const policy = valueOf(parseWorkloadPolicy(stored));
    expect(workloadPolicyObject(policy)).toEqual(stored);
    // The edits deny only a file, which later releases note in each entry.
    const mark = name === '0.8.0' ? {} : { shellsUnaffected: true };
    expect(policy.status?.lostEvidence).toEqual([
      { workload: { kind: 'Deployment', name: 'web' }, lostAt: '2026-01-31T12:03:00Z', ...mark },
      { image: 'example.org/task', lostAt: '2026-01-31T12:02:00Z', ...mark },
      { image: 'example.org/task', container: 'main', lostAt: '2026-01-31T12:02:00Z', ...mark },
      { container: 'main', lostAt: '2026-01-31T12:01:00Z', ...mark },
      { lostAt: '2026-01-31T12:00:00Z', ...mark },
    ]);
  });
});

describe.each(UNTAGGED_RELEASES.slice(9))('what 0.9.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it('shellsUnaffected in lostEvidence: an earlier loss of shell commands keeps its own time', async () => {
    const stored = await readJson('unaffected-shells.json');
    const policy = valueOf(parseWorkloadPolicy(stored));
    expect(workloadPolicyObject(policy)).toEqual(stored);
    expect(policy.status?.lostEvidence).toEqual([
      { lostAt: '2026-01-31T12:01:00Z', shellsUnaffected: true },
      { lostAt: '2026-01-31T12:00:00Z' },
    ]);
  });
});

describe.each(UNTAGGED_RELEASES.slice(10))('what 0.9.1 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it('lock file: the next agent learns which pod owned the node', async () => {
    const { pid } = (await readJson('owner.lock')) as { pid: number };
    const freeLock = { tryLock: () => ({ release: () => undefined }) };
    const ownership = await acquireOwnership(freeLock, join(directory, 'owner.lock'));
    expect(ownership).toMatchObject({ epoch: 2, previous: { pid, pod: 'enforcer/agent-1' } });
  });
});

describe.each(UNTAGGED_RELEASES.slice(12))('what 0.10.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it("the gate's records: the agent reports the unchecked container and the state of the gate", async () => {
    const files = new GateFiles(join(directory, 'gate'));
    const notices = {
      startedUnchecked: vi.fn<PodNotices['startedUnchecked']>(),
      flush: () => Promise.resolve(),
    };
    const mayProtect = () => Promise.resolve(true);
    const { log } = fakeReporting();
    const reports = new GateReports({ files, isOnHost: true, notices, mayProtect, log, failures });
    await reports.report();
    expect(notices.startedUnchecked.mock.calls.map(([container]) => container)).toMatchObject([
      { namespace: 'shop', podName: 'web-0', podUid: 'u1', containerName: 'main' },
    ]);
    expect(reports.passed().get('limit')).toBe(1);
    // A gate that is still connected renews this file every second.
    await utimes(join(files.runDirectory, 'state'), new Date(), new Date());
    expect(await reports.state()).toBe('limit');
    expect(await reports.rebootCoverage()).toBe('unproven');
  });

  it('temporary monitor mode of a whole cluster: it applies to every workload until its end', async () => {
    const stored = await readJson('paused-cluster.json');
    const policy = valueOf(parseClusterWorkloadPolicy(stored));
    expect(clusterWorkloadPolicyObject(policy)).toEqual(stored);
    const { spec } = toPolicyCopy(policy, 'shop');
    const subject = { container: 'main', workload: { kind: 'StatefulSet', name: 'db' } } as const;
    const modeAt = (time: string) => resolveRules(spec, subject, Date.parse(time)).mode;
    expect([modeAt('2099-01-31T11:30:00Z'), modeAt('2099-01-31T12:30:00Z')]).toEqual(['monitor', 'protect']);
  });

  it('evidence-enforced: a cluster policy in monitor mode is known to have enforced its rules', async () => {
    expect(isPaused(valueOf(parseClusterWorkloadPolicy(await readJson('switched-cluster.json'))))).toBe(true);
  });

  it('receivedTimestamp: a delayed violation keeps the time of its arrival', async () => {
    const stored = await readJson('late-violation.json');
    const policy = valueOf(parseWorkloadPolicy(stored));
    expect(workloadPolicyObject(policy)).toEqual(stored);
    expect(policy.status?.violations).toMatchObject([{ receivedTimestamp: '2026-01-31T12:00:00Z' }]);
  });
});

describe.each(UNTAGGED_RELEASES.slice(13))('what 0.11.0 added, as $name stored it', ({ name }) => {
  useStoredFiles(name);

  it('a requested pause: it keeps its author, and applies to its workload until its end', async () => {
    const stored = await readJson('requested-pause.json');
    const policy = valueOf(parseWorkloadPolicy(stored));
    expect(workloadPolicyObject(policy)).toEqual(stored);
    const authors = new Authorships(policy);
    expect(requestedPausesOf(policy).map((pause) => authors.of(pause).user)).toEqual(['olga@example.com']);
    const modeOf = (workload: string, time: string) =>
      resolveRules(
        policy.spec,
        { container: 'main', workload: { kind: 'Deployment', name: workload } },
        Date.parse(time),
      ).mode;
    expect(modeOf('web', '2099-01-31T11:30:00Z')).toBe('monitor');
    expect(modeOf('web', '2099-01-31T12:30:00Z')).toBe('protect');
    expect(modeOf('cart', '2099-01-31T11:30:00Z')).toBe('protect');
  });

  it('harmless and rulesSince: the status keeps the declaration, its author, and the time of the rules', async () => {
    const stored = await readJson('harmless-acknowledgement.json');
    const policy = valueOf(parseWorkloadPolicy(stored));
    expect(workloadPolicyObject(policy)).toEqual(stored);
    expect(policy.status).toMatchObject({
      rulesSince: '2026-01-31T12:30:00Z',
      acknowledgedViolations: [{ harmless: true, reason: 'a test', acknowledgedBy: 'alice@example.com' }],
    });
  });

  it('the stamp of a file check: only the build that wrote it keeps the pinned program', async () => {
    const stamp = (await readJson('stamp.json')) as { name: string; text: string };
    const pins = pinDirectory(directory, 1);
    await mkdir(pins.path);
    await symlink(stamp.text, join(pins.path, stamp.name));
    const native = {
      openPinnedLink: () => ({ programId: 412, [Symbol.dispose]: () => undefined }),
      pinnedProgram: () => ({ id: 412 }),
    } as unknown as Parameters<typeof createStamps>[0];
    const check = { hook: 'mmap', form: 'plain', pinNames: ['mmap'] };
    expect(await createStamps(native, 'released-build').matches(pins, check)).toBe(true);
    expect(await createStamps(native, 'another-build').matches(pins, check)).toBe(false);
  });
});

describe.each(UNTAGGED_RELEASES.slice(2))('the sessions of $name', ({ name }) => {
  useStoredFiles(name);

  it('are read whole', async () => {
    const stored = await readJson('sessions.json');
    expect(stored).toHaveLength(1);
    expect(parseWith(execSessions, stored)).toEqual({ ok: true, value: stored });
  });
});

describe('what all releases store alike', () => {
  useStoredFiles('0.1.0');

  it('policy file (--policy-dir): every policy is read', async () => {
    const file = join(directory, 'policies.yaml');
    const parsed = parsePolicyDocuments({ file, content: await readFile(file) });
    expect(parsed.ok && parsed.values).toHaveLength(2);
  });

  it('Secret of the certificate authority: it keeps signing', async () => {
    const now = new Date();
    const options = { commonName: 'runtime-enforcer', lifetimeMs: 100 * DAY_MS, now };
    const pair = await createAuthority({ commonName: 'runtime-enforcer', now, validForMs: 100 * DAY_MS });
    const next = await createAuthority({ commonName: 'runtime-enforcer', now, validForMs: 100 * DAY_MS });
    const fields = {
      'tls.crt': pair.certificate,
      'tls.key': pair.key,
      'ca.crt': `${pair.certificate.trim()}\n${next.certificate.trim()}\n`,
      'next.crt': next.certificate,
      'next.key': next.key,
      'next.since': now.toISOString(),
    };
    const record = await renewedAuthority(fields, options);
    expect(record.current).toEqual(pair);
    expect(record.next).toEqual({ pair: next, since: now });
    expect(record.trusted).toBe(fields['ca.crt']);
  });
});
