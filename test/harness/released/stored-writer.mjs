// Linted and typed as another commit's sources are.
/* oxlint-disable */
/*
 * Writes each stored format with the modules of a release from 0.1.0+2 on. record.ts calls it.
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  globSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import * as fc from 'fast-check';

const API_VERSION = 'runtimeenforcer.kubewarden.io/v1alpha1';
/** An opening, an exception for an image, and a grant with an end. */
const EXCEPTIONS = [
  {
    workload: { kind: 'Deployment', name: 'web' },
    until: '2099-01-31T12:00:00Z',
    reason: 'incident',
    mode: 'monitor',
  },
  { image: 'example.org/shop', executables: { shellCallers: ['/app/server'] } },
  { container: 'main', until: '2099-01-31T12:00:00Z', executables: { allowed: ['/data/tool'] } },
];
/** One entry of each form that 0.4.0 accepts. */
const SHELL_COMMANDS = ['uptime', 'ping -c1 {}', "wc -c '/data/{}'", 'echo "to {}" | wc -c'];
/** One entry of each form that 0.5.0 added. */
const WIDE_SHELL_COMMANDS = ['ping -c1 {}{}', 'wc -c {}{}?', 'sleep -?{}{}', 'sendmail -f{}'];
/** Each gets another redaction mark from 0.7.0. */
const REDACTED_VALUES = ['a', "'a b'", '"a!b"', 'a!b', '-a'];
/** A program that writes each kind of the gate's records, if it is linked with the gate's sources. */
const GATE_WRITER = `
  #include "records.h"
  int main(void) {
    struct container container = {
      .id = "c1", .name = "main", .pod = "web-0", .pod_uid = "u1", .namespace = "shop", .policy = "web",
    };
    record_passed(&container, "limit");
    record_state(true, "limit");
    record_installation("installed", 0);
  }`;

export async function writeStoredData(sources, version, directory) {
  /** Releases keep a module in different folders, or under different names. */
  const load = async (...names) => {
    const patterns = names.map((name) => `{agent,lib/api}/src/**/${name}.ts`);
    return await import(join(sources, globSync(patterns, { cwd: sources })[0]));
  };
  const loadController = async (path) => await import(join(sources, 'controller/src', `${path}.ts`));
  const hasConditions = version !== '0.1.0';
  const hasExceptions = !['0.1.0', '0.2.0'].includes(version);
  const hasShellCommands = hasExceptions && version !== '0.3.0';
  const hasWidePlaceholders = hasShellCommands && version !== '0.4.0';
  const hasInitFiles = hasWidePlaceholders && version !== '0.5.0';
  const hasRounds = hasInitFiles && version !== '0.6.0';
  const notesStricterRules = hasRounds && version !== '0.7.0';
  const marksUnaffectedShells = notesStricterRules && version !== '0.8.0';
  const namesPodInLock = marksUnaffectedShells && version !== '0.9.0';
  const hasGate = namesPodInLock && !['0.9.1', '0.9.2'].includes(version);
  const hasRequestedPauses = hasGate && version !== '0.10.0';
  const { fakeContainer, fakeEvent, fakeKey, fakeReporting } = await load('fake-kernel');
  const { log, counters } = fakeReporting();
  const failures = (place) => {
    throw new Error(place);
  };
  const valueOf = ({ ok, value, errors }) => (ok ? value : failures(JSON.stringify(errors)));
  const bytes = (text) => new TextEncoder().encode(text);
  mkdirSync(join(directory, 'learned'), { recursive: true });

  // The violation log and the violations file. Both have the violations of stored/0.1.0, with the facts of this release.
  const { parseNodeViolation } = await load('node-violation');
  const { toViolationLine } = await load('violation-file');
  const store = await (
    await load('log-store')
  ).openLogStore({
    directory: join(directory, 'journal'),
    name: 'violations',
    asValue: parseNodeViolation,
    log,
    counters,
  });
  const violations = (await load('violation-log')).createViolationLog({ log: store.log });
  const write = (violation) => {
    appendFileSync(
      join(directory, 'violations.jsonl'),
      `${toViolationLine(violation, '2026-01-31T12:00:00Z')}\n`,
    );
    return violations.write(violation);
  };
  const tracker = (await load('violation-tracker')).createViolationTracker({
    nodeName: 'node-1',
    write,
    log,
    counters,
  });
  const container = fakeContainer({ policy: 'shop/web' });
  const event = (key, path, more) => fakeEvent(container, { key: fakeKey(key), path: bytes(path), ...more });
  tracker.events([
    event('k1', '/usr/bin/id'),
    event('k2', '/usr/bin/curl', {
      mode: 'monitor',
      reason: 'Changed',
      fileState: 'Created',
      loadedAs: 'Library',
    }),
    event(
      'k3',
      '/usr/bin/sh',
      hasConditions ? { reason: 'Caller', caller: '/app/server', arguments: ['sh', '-c', 'id'] } : {},
    ),
  ]);
  // Execs without a record count as overflow at the second reading.
  for (let reading = 0; reading < 2; reading++) {
    if (hasExceptions) tracker.addCounters(container, container.slot, 10n, []);
    else tracker[hasConditions ? 'addCounters' : 'counts'](container, 10n, []);
  }
  await store.stop(60_000);

  const labels = new Map([['pod-template-hash', '5d59d67564']]);
  const podName = 'web-5d59d67564-x2k8p';
  const learning = fakeContainer({
    podName,
    labels,
    workload: (await load('workload')).workloadFromPod(podName, labels),
    state: 'learning',
  });
  const learner = (await load('learner')).createFileLearner({
    directory: join(directory, 'learned'),
    nodeName: 'node-1',
    log,
    counters,
    isPromoted: () => false,
    readRunning: async () => [],
  });
  await learner.start();
  const learned = {
    kind: 'learned',
    mode: undefined,
    reason: undefined,
    ...(hasConditions && { caller: '/entrypoint.sh' }),
  };
  learner.events(
    ['/usr/bin/shop', '/usr/bin/café'].map((path) =>
      fakeEvent(learning, { ...learned, key: fakeKey(path), path: bytes(path) }),
    ),
  );
  await learner.stop();

  // Of many random resources, those that have a field which no earlier one has.
  const { parseWorkloadPolicy } = await load('workload-policy');
  const { workloadPolicyObject, workloadPolicyProposalObject } = await load(
    'plain-object',
    'resource-object',
  );
  const { parseWorkloadPolicyProposal } = await load('workload-policy-proposal');
  const { policyObject, proposalObject } = await load('resource-arbitrary');
  const sample = async (arbitrary, parse, toObject) =>
    (await fc.sample(arbitrary, { numRuns: 2_000, seed: 1 }))
      .map(parse)
      .filter(({ ok }) => ok)
      .map(({ value }) => JSON.stringify(toObject(value)));
  const fields = new Set();
  const resources = [
    ...(await sample(policyObject, parseWorkloadPolicy, workloadPolicyObject)),
    ...(await sample(proposalObject, parseWorkloadPolicyProposal, workloadPolicyProposalObject)),
  ]
    .sort((one, other) => one.length - other.length)
    .filter((text) => {
      const known = fields.size;
      for (const [field] of text.matchAll(/"[a-z][a-zA-Z]{2,30}":|"kind":"\w+"/g)) fields.add(field);
      return fields.size > known;
    });
  if (hasConditions) {
    const { parseClusterWorkloadPolicy, clusterWorkloadPolicyObject } = await load('cluster-workload-policy');
    const spec = {
      mode: 'protect',
      namespaceSelector: { matchLabels: { stage: 'production' } },
      executables: { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow', denied: ['/usr/bin/apt*'] },
      exceptions: [{ namespace: 'shop', container: 'app', executables: { allowed: ['/data/tool'] } }],
    };
    if (hasExceptions) {
      spec.exceptions.push(...EXCEPTIONS.map((each) => ({ namespace: 'shop', ...each })));
      spec.trial = { executables: { shells: 'Deny' }, exceptions: [EXCEPTIONS[1]] };
    }
    const object = {
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'only-images' },
      spec,
    };
    resources.push(JSON.stringify(clusterWorkloadPolicyObject(valueOf(parseClusterWorkloadPolicy(object)))));
  }
  writeFileSync(join(directory, 'resources.jsonl'), `${resources.join('\n')}\n`);

  const policy = (name, binding, mode = 'protect') => {
    const executables = {
      allowed: ['/app/server'],
      allowedPatterns: ['/opt/*/tool'],
      drift: 'Deny',
      ...(hasConditions && { denied: ['/usr/bin/apt*'] }),
    };
    const spec = {
      mode,
      binding,
      defaultRules: { executables },
      ...(hasExceptions && { exceptions: EXCEPTIONS }),
    };
    return valueOf(
      parseWorkloadPolicy({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name, namespace: 'shop' },
        spec,
      }),
    );
  };
  const namespaceDefault = policy('default', { namespaceDefault: true });
  const implicit = await load('implicit-policy-store', 'default-store');
  const parts = { directory: join(directory, 'namespace-defaults'), log, failures };
  const defaults = hasConditions
    ? implicit.createImplicitPolicyStore({
        ...parts,
        implicit: {
          of: () => ({
            namespaceDefault,
            namespaceWide: policy('all', { allPods: true }),
            clusterWide: policy('cluster', { allPods: true }),
            ...(hasExceptions && {
              clusterTrial: policy('trial', { allPods: true, trial: true }, 'monitor'),
            }),
          }),
        },
      })
    : implicit.createDefaultStore({ ...parts, defaults: { of: () => namespaceDefault } });
  defaults.update('shop');
  await defaults.stop();

  const lastGood = (await load('policy-store')).createPolicyStore({
    dataDirectory: directory,
    policyDirectory: '/etc/policies',
    policiesOf: () => [namespaceDefault],
    log,
    failures,
  });
  lastGood.update('shop.yaml');
  await lastGood.stop();

  const knownPods = (await load('known-pods')).createKnownPods({
    stateDirectory: directory,
    hasDefault: () => true,
    hasImplicitPolicy: () => true,
    log,
    failures,
  });
  await knownPods.storePods([
    { uid: 'u1', namespace: 'shop', labels: new Map([['runtimeenforcer.kubewarden.io/policy', 'web']]) },
  ]);

  if (hasExceptions) {
    const positions = Array.from({ length: 300 }, (_, index) => ({
      nodeName: `node-${index}`,
      incarnation: 'first',
      sequence: 1_000 * index + 1,
    }));
    const cursors = (await load('violation-cursors')).advanceCursors({ mergedFrom: [] }, positions);
    writeFileSync(join(directory, 'packed-cursors.json'), JSON.stringify(cursors));
  }

  if (hasShellCommands) {
    const executables = { allowed: ['/bin/sh'], shells: 'Deny', allowedShellCommands: SHELL_COMMANDS };
    const parsed = valueOf(
      parseWorkloadPolicy({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: 'web', namespace: 'shop' },
        spec: { mode: 'protect', rulesByContainer: { main: { executables } } },
      }),
    );
    const opening = { ...EXCEPTIONS[0], since: '2099-01-31T11:00:00Z', temporary: true };
    const opened = { ...parsed, spec: { ...parsed.spec, exceptions: [opening] } };
    writeFileSync(join(directory, 'opened-policy.json'), JSON.stringify(workloadPolicyObject(opened)));

    const pod = {
      namespace: 'shop',
      podName: 'checkout-5d59d67564-x2k8p',
      podUid: 'u1',
      workload: { kind: 'Rollout', name: 'checkout', alias: { kind: 'Deployment', name: 'checkout' } },
      containers: [{ id: 'c1', name: 'main', reported: 'example.org/shop@sha256:0', image: 'shop:1.0' }],
    };
    await (await load('identity-file')).writeIdentityFile(directory, [pod]);
  }

  if (hasWidePlaceholders) {
    const executables = { allowed: ['/bin/sh'], shells: 'Deny', allowedShellCommands: WIDE_SHELL_COMMANDS };
    const parsed = valueOf(
      parseWorkloadPolicy({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: 'web', namespace: 'shop' },
        spec: { mode: 'protect', rulesByContainer: { main: { executables } } },
      }),
    );
    writeFileSync(join(directory, 'wide-holes.json'), JSON.stringify(workloadPolicyObject(parsed)));

    const binder = { containers: () => [container] };
    const { PreviousContainers } = await load('previous-containers');
    const previous = new PreviousContainers({ stateDirectory: directory, binder, log, failures });
    previous.store();
    await previous.settled();

    // The second violation displaces the first.
    const [first, second] = violations.recovered();
    const lines = [first, { ...first, displaced: true }, { ...second, displacedCount: 1 }].map(
      (violation) => `${toViolationLine(violation, '2026-01-31T12:00:00Z')}\n`,
    );
    writeFileSync(join(directory, 'displaced-violations.jsonl'), lines.join(''));
  }

  if (hasRounds) {
    const { redactArguments } = await load('redaction');
    const { addWaiting, addUntilReady = addWaiting } = await load('waiting', 'until-ready');
    const { toLoss } = await load('lost-evidence');
    const at = '2026-01-31T12:00:00Z';
    const records = REDACTED_VALUES.map((value, id) => ({
      id,
      podName: 'web-0',
      workloadKind: 'StatefulSet',
      workloadName: 'web',
      containerName: 'main',
      nodeName: 'node-1',
      executablePath: '/bin/sh',
      action: 'monitor',
      reason: 'Caller',
      caller: '/app/server',
      occurrences: 1,
      firstObservedTimestamp: at,
      lastObservedTimestamp: at,
      ...redactArguments(bytes(`sh\0-c\0tool --token=${value}\0`), {
        executablePath: '/bin/sh',
        isCut: false,
      }),
    }));
    const run = { ...records[0], workloadKind: 'Job', image: 'example.org/task:1' };
    const scopes = [
      { workload: { kind: 'StatefulSet', name: 'web' } },
      { image: 'example.org/task', container: 'main' },
    ];
    const parsed = valueOf(
      parseWorkloadPolicy({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: 'web', namespace: 'shop' },
        spec: {
          mode: 'protect',
          defaultRules: { executables: { imageFiles: 'All', shells: 'Deny' } },
          exceptions: addUntilReady([], scopes),
        },
        status: {
          violations: records,
          lostEvidence: [toLoss(records[0], at), toLoss(run, at), { lostAt: at }],
        },
      }),
    );
    writeFileSync(join(directory, 'round.json'), JSON.stringify(workloadPolicyObject(parsed)));
  }

  if (notesStricterRules) {
    // Each edit denies a program in another scope, so the status gets one entry of each form.
    const { findLossesOfEdit } = await load('narrowed-rules');
    const { addLosses } = await load('lost-evidence');
    const { finishSteps } = await load('steps');
    const allPods = (exceptions, more, status) =>
      valueOf(
        parseWorkloadPolicy({
          apiVersion: API_VERSION,
          kind: 'WorkloadPolicy',
          metadata: { name: 'all', namespace: 'shop' },
          spec: {
            mode: 'monitor',
            binding: { allPods: true },
            defaultRules: { executables: { imageFiles: 'All', ...more } },
            exceptions,
          },
          status,
        }),
      );
    const stricter = { denied: ['/usr/bin/curl'] };
    const edits = [
      allPods([], stricter),
      allPods([{ container: 'main', executables: stricter }]),
      allPods([{ image: 'example.org/task', container: 'main', executables: stricter }]),
      allPods([{ workload: { kind: 'Deployment', name: 'web' }, executables: stricter }]),
    ];
    let lostEvidence = [];
    for (const [index, { spec }] of edits.entries()) {
      const losses = finishSteps(findLossesOfEdit(allPods([]).spec, spec, `2026-01-31T12:0${index}:00Z`));
      lostEvidence = addLosses(lostEvidence, losses);
    }
    const stored = workloadPolicyObject(allPods([], stricter, { lostEvidence }));
    writeFileSync(join(directory, 'stricter-rules.json'), JSON.stringify(stored));

    if (marksUnaffectedShells) {
      // Denying shells can hide shell commands. The later edit denies only a file, which cannot.
      const noShells = allPods([], { shells: 'Deny' });
      const noCurl = allPods([], { shells: 'Deny', ...stricter });
      const first = finishSteps(findLossesOfEdit(allPods([]).spec, noShells.spec, '2026-01-31T12:00:00Z'));
      const second = finishSteps(findLossesOfEdit(noShells.spec, noCurl.spec, '2026-01-31T12:01:00Z'));
      const marked = allPods([], { shells: 'Deny', ...stricter }, { lostEvidence: addLosses(first, second) });
      writeFileSync(join(directory, 'unaffected-shells.json'), JSON.stringify(workloadPolicyObject(marked)));
    }
  }

  if (hasInitFiles) {
    // The agent watches the first run, and takes the run after a reboot from the pod's status.
    const { readInitLayout, readStatusRun } = await import(join(sources, 'lib/api/src/policy/init-runs.ts'));
    const initLayout = readInitLayout({
      initContainers: [
        { name: 'proxy', restartPolicy: 'Always' },
        { name: 'copy', volumeMounts: [{ name: 'tools' }] },
      ],
      volumes: [{ name: 'tools', emptyDir: {} }],
    });
    const history = new (await load('init-history')).InitHistory(initLayout);
    history.watch('s1');
    for (const [name, atMs] of Object.entries({ proxy: 9_000, copy: 10_000, main: 12_500 }))
      history.addStart(name, 's1', () => atMs);
    history.addCreation('main', 's2');
    const terminated = { startedAt: '1970-01-01T00:01:40Z', finishedAt: '1970-01-01T00:01:42Z', exitCode: 0 };
    const initRun = readStatusRun(initLayout, {
      initContainerStatuses: [{ name: 'copy', state: { terminated } }],
    });
    history.addPod({ initLayout, initRun }, 50_000);
    const { writeInitRunFile } = await load('init-run-file');
    await writeInitRunFile(directory, [{ podUid: 'u1', layout: initLayout, runs: history.runs }]);
  }

  if (namesPodInLock) {
    // The kernel's lock is not part of the file's content, so the release's addon is not needed.
    const native = { tryLock: () => ({ release() {} }) };
    const { acquireOwnership } = await load('owner-lock');
    await acquireOwnership(
      native,
      join(directory, 'owner.lock'),
      { pod: 'enforcer/agent-1' },
      { marks: true },
    );
  }

  if (hasGate) {
    // The directory `gate` stands for the root of a node.
    const root = join(directory, 'gate');
    const files = new (await load('gate-files')).GateFiles(root);
    const settings = {
      maxWaitMs: 600_000,
      isOnHost: true,
      isFailOpen: false,
      gateLogs: 'agent-?????_product_gate-*.log',
      exemptNamespaces: ['kube-system'],
    };
    // The exception makes the gate uncertain about the pods of the Deployment `web`.
    const { spec } = policy('web');
    const gated = [
      { namespace: 'shop', name: 'web', mode: 'protect', roles: [], spec },
      { namespace: 'pay', name: 'cluster-policy', mode: 'protect', roles: ['clusterWide'] },
      { namespace: 'kube-system', name: 'cluster-policy', mode: 'protect', roles: ['clusterWide'] },
    ];
    const { finishSteps } = await load('steps');
    await files.writeList(finishSteps((await load('gate-list')).formatGateList(settings, gated, 0)));

    mkdirSync(files.runDirectory, { recursive: true });
    const program = join(root, 'writer');
    const compilation = ['-std=gnu2x', '-D_GNU_SOURCE', '-I.', '-xc', '-', 'records.c', 'system.c'];
    execFileSync('gcc', [...compilation, '-o', program], {
      cwd: join(sources, 'gate/src'),
      input: GATE_WRITER,
    });
    execFileSync(program, { cwd: root, stdio: 'ignore' });
    rmSync(program);

    // One cluster policy is in monitor mode for a limited time, and the other one until someone switches it back.
    const { parseClusterWorkloadPolicy, clusterWorkloadPolicyObject } = await load('cluster-workload-policy');
    const { withMarkForPause } = await import(
      join(sources, 'kubectl-plugin/src/plans/protect/privileged-refusal.ts')
    );
    const enforced = {
      apiVersion: API_VERSION,
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'only-images' },
      spec: { mode: 'protect', executables: { imageFiles: 'All' } },
    };
    const parsed = valueOf(parseClusterWorkloadPolicy(enforced));
    const { workload, ...pause } = { ...EXCEPTIONS[0], since: '2099-01-31T11:00:00Z', temporary: true };
    const paused = clusterWorkloadPolicyObject({ ...parsed, spec: { ...parsed.spec, exceptions: [pause] } });
    writeFileSync(join(directory, 'paused-cluster.json'), JSON.stringify(paused));
    const switched = { ...withMarkForPause(enforced), spec: { ...enforced.spec, mode: 'monitor' } };
    writeFileSync(join(directory, 'switched-cluster.json'), JSON.stringify(switched));

    const record = {
      id: 0,
      podName: 'web-0',
      containerName: 'main',
      nodeName: 'node-1',
      executablePath: '/usr/bin/id',
      action: 'protect',
      occurrences: 1,
      firstObservedTimestamp: '2026-01-31T10:00:00Z',
      lastObservedTimestamp: '2026-01-31T10:00:00Z',
    };
    const { markLateRecords } = hasRequestedPauses
      ? await loadController('status/merging/violation-logs')
      : await load('violation-status');
    const late = markLateRecords([record], [], '2026-01-31T12:00:00Z');
    const object = { ...workloadPolicyObject(policy('web')), status: { violations: late } };
    const stored = workloadPolicyObject(valueOf(parseWorkloadPolicy(object)));
    writeFileSync(join(directory, 'late-violation.json'), JSON.stringify(stored));
  }

  if (hasRequestedPauses) {
    const plain = workloadPolicyObject(policy('web'));
    const { exceptions, ...spec } = plain.spec;
    const object = { ...plain, spec };

    // The controller answers a request for a pause with one merge patch.
    const { formatPauseRequest } = await load('pause-request');
    const { PAUSE_REQUEST_ANNOTATION } = await load('api-names');
    const { workload, until, reason } = EXCEPTIONS[0];
    const request = { user: 'olga@example.com', time: new Date().toISOString(), workload, until, reason };
    const annotations = { [PAUSE_REQUEST_ANNOTATION]: formatPauseRequest(request) };
    const requested = { ...object, metadata: { ...object.metadata, annotations } };
    const patch = Promise.withResolvers();
    let queue;
    (await loadController('exceptions/pause-requests')).addPauseRequests({
      client: { request: async ({ body }) => patch.resolve(body) },
      watches: { view: () => ({ get: () => requested, onChange() {} }), run: (each) => (queue = each) },
      log,
    });
    queue.start();
    queue.add('shop/web');
    const { metadata } = await patch.promise;
    await queue.stop();
    delete metadata.annotations[PAUSE_REQUEST_ANNOTATION];
    const paused = { ...object, metadata: { ...object.metadata, ...metadata } };
    writeFileSync(join(directory, 'requested-pause.json'), JSON.stringify(paused));

    // One update of the status records a stricter rule, and declares a violation harmless.
    const { acknowledgementRequests } = await loadController('status/merging/acknowledgement');
    const { policyStatus } = await loadController('status/merging/merge-status');
    const names = await load('api-names');
    const late = JSON.parse(readFileSync(join(directory, 'late-violation.json'), 'utf8'));
    const before = valueOf(parseWorkloadPolicy({ ...object, status: late.status }));
    const { status } = policyStatus({
      reading: { ok: true, spec: before.spec },
      generation: 2,
      before: before.status,
      verdicts: [],
      weaknesses: new Map(),
      pods: 0,
      podNodes: [],
      batches: [],
      rulesSince: '2026-01-31T12:30:00Z',
      requests: acknowledgementRequests({
        [`${names.ACKNOWLEDGE_ANNOTATION_PREFIX}0`]: 'a test',
        [`${names.ACKNOWLEDGED_BY_ANNOTATION_PREFIX}0`]: 'alice@example.com',
        [`${names.HARMLESS_ANNOTATION_PREFIX}0`]: 'true',
      }),
      now: '2026-01-31T13:00:00Z',
    });
    const acknowledged = workloadPolicyObject({ ...before, status });
    writeFileSync(join(directory, 'harmless-acknowledgement.json'), JSON.stringify(acknowledged));

    // A stamp is a symbolic link without a target, which a copy would change. So only its name and text are kept.
    const pins = (await load('pins')).pinDirectory(directory, 1);
    const native = {
      openPinnedLink: () => ({ programId: 412, [Symbol.dispose]() {} }),
      pinnedProgram: () => ({ id: 412 }),
    };
    mkdirSync(pins.path);
    const stamps = (await load('stamps')).createStamps(native, 'released-build');
    await stamps.write(pins, { hook: 'mmap', form: 'plain', pinNames: ['mmap'] });
    const stamp = { name: basename(pins.stamp('mmap')), text: readlinkSync(pins.stamp('mmap')) };
    writeFileSync(join(directory, 'stamp.json'), JSON.stringify(stamp));
    rmSync(pins.path, { recursive: true });
  }

  if (hasConditions) {
    const session = {
      namespace: 'shop',
      pod: 'web-1',
      container: 'main',
      user: 'system:admin',
      kind: 'interactive',
      firstStart: 1_000,
      lastStart: 2_000,
    };
    const { addSessions } = hasRequestedPauses
      ? await loadController('status/merging/exec-sessions')
      : await load('exec-sessions');
    const added = addSessions([], [session], 2_000);
    // Since 0.3.0 the function also returns a count, which is not stored.
    writeFileSync(join(directory, 'sessions.json'), JSON.stringify(added.sessions ?? added));
  }
}
