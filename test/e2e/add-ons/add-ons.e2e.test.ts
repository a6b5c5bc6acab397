// All pods run side by side on one node, whose containerd starts containers while no agent is connected. Such a
// container is not checked, so each disturbance is followed by execs and restarts that the agent does check.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { AGENTS, CONTROLLERS, install } from '../../harness/whole-cluster/installation.ts';
import { STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { terminateAgent } from '../../harness/whole-cluster/node-faults.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { agentPids, waitForAgent } from '../../harness/whole-cluster/product-pods.ts';
import { STAND_IN_IMAGE } from './images.ts';
import {
  type AddOn,
  ARGO_CD_OBJECTS,
  CLOUD_NATIVE_PG,
  OLDER,
  MAIN,
  MESH,
  NEW_ADD_ONS,
  TAMPERED,
  TOOLS,
  toPod,
  WORKFLOW_STEP,
} from './pods.ts';

const SEEN = { timeout: 120_000, interval: 2_000 };
const ADD_ONS = [...NEW_ADD_ONS, OLDER];
const DENIED = /operation not permitted/i;
const LIBRARY = `${TOOLS}/dropped.so`;
/** What a compromised application does. Unlike the init container's `echo`, `id` prints the user. */
const TAMPERING = `cd ${TOOLS}
for name in dropped overwritten restored; do cp /usr/bin/id $name; done
cp /usr/lib/x86_64-linux-gnu/libm.so.6 ${LIBRARY}`;
/** The programs that no init container left, or that were changed since. */
const FORBIDDEN = [
  { pod: OLDER.name, files: ['dropped', 'overwritten'] },
  { pod: TAMPERED.name, files: ['dropped', 'overwritten', 'of-sidecar', 'of-debugger'] },
];
/** Written and started after other attempts. Violations arrive in order, so its violation follows theirs. */
const MARKER = '/tmp/marker';

interface ContainerStatus {
  readonly name: string;
  readonly containerID?: string;
  readonly restartCount: number;
  readonly state: { readonly running?: object; readonly terminated?: { readonly exitCode: number } };
}

type PodStatus = Partial<
  Record<`${'c' | 'initC' | 'ephemeralC'}ontainerStatuses`, readonly ContainerStatus[]>
>;

const started = useCluster('add-ons');
let markers = 0;

const exec = (pod: string, ...argv: readonly string[]) =>
  started().tenant.exec(pod, '-c', MAIN, '--', ...argv);

async function apply(items: readonly object[]): Promise<void> {
  await started().tenant.kubectl('apply -f -', JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
}

/** Runs the plugin, and returns its exit code and all that it prints, as one line. */
async function plugin(args: string): Promise<{ code: number | null; text: string }> {
  const line = `kubectl runtime-enforcer ${args}`;
  const { code, stdout, stderr } = await started().cluster.user.command(line, { limitMs: STARTS_MS });
  await note(`$ ${line}\n${stdout}${stderr}`);
  return { code, text: `${stdout}${stderr}`.replaceAll(/\s+/g, ' ') };
}

async function statusOf(pod: string): Promise<PodStatus> {
  return (await started().tenant.get('pod', pod))?.['status'] ?? {};
}

async function mainOf(pod: string): Promise<ContainerStatus | undefined> {
  return (await statusOf(pod)).containerStatuses?.find(({ name }) => name === MAIN);
}

/** The IDs of the application containers, by pod. */
async function containerIds(addOns: readonly AddOn[]): Promise<ReadonlyMap<string, string>> {
  const ids = new Map<string, string>();
  for (const { name } of addOns) ids.set(name, (await mainOf(name))?.containerID ?? expect.fail(name));
  return ids;
}

/** Waits until the copied code has run in each pod, in another container than the `previous` one. */
async function awaitWorking(addOns: readonly AddOn[], previous?: ReadonlyMap<string, string>): Promise<void> {
  const { tenant } = started();
  for (const { name, prints } of addOns) {
    let seen = '';
    const works = async () => {
      const main = await mainOf(name);
      seen = JSON.stringify(main);
      if (main?.state.running === undefined || main.containerID === previous?.get(name)) return undefined;
      seen = await tenant.kubectl(`logs ${name} -c ${MAIN}`);
      return prints.test(seen) || undefined;
    };
    await eventually(() => `${name} prints ${String(prints)}; last seen: ${seen}`, works, STARTS_MS);
  }
}

/** Kills the application containers. kubelet starts them again without their init containers. */
async function restart(addOns: readonly AddOn[]): Promise<void> {
  const ids = await containerIds(addOns);
  for (const id of ids.values()) {
    const task = id.replace('containerd://', '');
    await started().cluster.node.read('ctr', '-n', 'k8s.io', 'tasks', 'kill', '-s', 'KILL', task);
  }
  await awaitWorking(addOns, ids);
}

async function runWorkflowStep(name: string): Promise<void> {
  const { tenant } = started();
  await apply([toPod({ ...WORKFLOW_STEP, name })]);
  const phase = () => tenant.kubectl(`get pod ${name} -o jsonpath={.status.phase}`);
  await expect.poll(phase, { ...SEEN, timeout: STARTS_MS }).toBe('Succeeded');
  expect(await tenant.kubectl(`logs ${name} -c ${MAIN}`)).toMatch(WORKFLOW_STEP.prints);
}

async function expectAllowed(addOns: readonly AddOn[]): Promise<void> {
  for (const { name, command } of addOns)
    expect.soft(await exec(name, ...command), name).toMatchObject({ code: 0 });
}

/** Each file must still be there, so that only the kernel can have refused it. */
async function expectDenied(): Promise<void> {
  for (const { pod, files } of FORBIDDEN) {
    const script = `for name; do ${TOOLS}/$name; done 2>&1; LD_PRELOAD=${LIBRARY} /usr/bin/true 2>&1`;
    const { text } = await exec(pod, 'sh', '-c', script, 'sh', ...files);
    expect
      .soft(text.trim().split('\n'), pod)
      .toEqual([
        ...files.map((name) => `sh: 1: ${TOOLS}/${name}: Operation not permitted`),
        expect.stringContaining('cannot be preloaded (failed to map segment from shared object)'),
      ]);
  }
}

/** All violations of the cluster until now, without the markers. */
async function collectViolations(): Promise<readonly ViolationRecord[]> {
  const marker = `${MARKER}-${String(++markers)}`;
  expect((await exec(TAMPERED.name, 'sh', '-c', `cp /usr/bin/true ${marker}; ${marker}`)).text).toMatch(
    DENIED,
  );
  const withMarker = async () => {
    const records = JSON.parse(
      await started().tenant.kubectl('runtime-enforcer violations -A -o json'),
    ) as ViolationRecord[];
    return records.some(({ executablePath }) => executablePath === marker) ? records : undefined;
  };
  const records = await eventually(`${marker} has a violation`, withMarker, STARTS_MS);
  return records.filter(({ executablePath }) => !executablePath.startsWith(MARKER));
}

/** Only the attempts of this test are violations, and each is recorded as a changed file. */
async function expectOnlyTampering(): Promise<void> {
  const found = (await collectViolations()).map(
    ({ podName, executablePath, action, initFile }) =>
      `${podName} ${executablePath} ${action} ${String(initFile)}`,
  );
  const expected = FORBIDDEN.flatMap(({ pod, files }) =>
    [...files, 'restored', 'dropped.so'].map((name) => `${pod} ${TOOLS}/${name} protect Changed`),
  );
  expect(new Set(found)).toEqual(new Set(expected));
}

beforeAll(async () => {
  const { cluster, tenant } = started();
  await tenant.until('serviceaccount', 'default', () => true);
  await apply([toPod(OLDER), ...ARGO_CD_OBJECTS]);
  await awaitWorking([OLDER]);
  expect(await exec(OLDER.name, 'sh', '-ec', `${TAMPERING}; ./dropped`)).toMatchObject({ code: 0 });
  await install(cluster, { telemetry: { collectorStrategy: 'none' } });
  expect(await plugin('protect cluster --mode protect --yes')).toMatchObject({ code: 0 });
});

afterEach(async ({ task }) => {
  const { state = '', startTime = 0 } = task.result ?? {};
  await note(`${task.name}: ${state}, ${((Date.now() - startTime) / 1_000).toFixed(0)} s`);
  if (state !== 'fail') return;
  await plugin('violations -A -o yaml');
  await note(
    await started().tenant.kubectl(
      'get pods -o jsonpath={range.items[*]}{.metadata.name}{.status}{"\\n"}{end}',
    ),
  );
});

describe('under a new cluster policy', () => {
  it('runs every add-on without an exception, a restart or a violation', async () => {
    await apply(NEW_ADD_ONS.map(toPod));
    await runWorkflowStep('first-step');
    await awaitWorking(NEW_ADD_ONS);
    await expectAllowed([OLDER]);
    expect(await collectViolations()).toEqual([]);
    for (const { name } of ADD_ONS) {
      const { initContainerStatuses = [], containerStatuses = [] } = await statusOf(name);
      expect(
        [...initContainerStatuses, ...containerStatuses].filter(({ restartCount }) => restartCount > 0),
      ).toEqual([]);
    }
    expect(
      await started().tenant.kubectl('get clusterworkloadpolicies -o jsonpath={.items[*].spec.exceptions}'),
    ).toBe('');
  });

  it('denies what the application, a sidecar and an ephemeral container wrote', async () => {
    const { cluster, tenant } = started();
    expect(await exec(TAMPERED.name, 'sh', '-ec', TAMPERING)).toMatchObject({ code: 0 });
    const profile = join(cluster.user.directory, 'debugger.json');
    await writeFile(profile, JSON.stringify({ volumeMounts: [{ name: 'tools', mountPath: TOOLS }] }));
    await tenant.kubectl(
      `debug ${TAMPERED.name} --profile=baseline --custom=${profile} --image=${STAND_IN_IMAGE} -- cp /usr/bin/id ${TOOLS}/of-debugger`,
    );
    const exitCode = async () =>
      (await statusOf(TAMPERED.name)).ephemeralContainerStatuses?.[0]?.state.terminated?.exitCode;
    await expect.poll(exitCode, SEEN).toBe(0);

    for (const { pod } of FORBIDDEN) expect((await exec(pod, `${TOOLS}/restored`)).text).toMatch(DENIED);
    await expectDenied();
    await expectAllowed([TAMPERED]);
    await expectOnlyTampering();
  });

  it('explains an allowed file and a denied one', async () => {
    const allowed = await plugin(`explain ${CLOUD_NATIVE_PG.name} /controller/manager -c ${MAIN}`);
    const denied = await plugin(`explain ${TAMPERED.name} ${TOOLS}/overwritten -c ${MAIN}`);
    const { text: table } = await plugin('violations -o wide');

    expect([allowed.code, denied.code]).toEqual([0, 3]);
    expect(allowed.text).toContain('is allowed, if an earlier init container left it');
    expect(denied.text).toContain('it was written while another container could write to the volume');
    expect(table).toContain('InitChanged');
    for (const text of [denied.text, table]) expect(text).not.toMatch(/InitLeft|InitUnknown|initFiles=Allow/);
  });
});

describe('decides the same', () => {
  it('after a restart of the container', async () => {
    await restart([TAMPERED]);
    await expectDenied();
    await expectOnlyTampering();
  });

  it('after the agent was killed, also in containers that start later', async () => {
    const { cluster, operator } = started();
    await terminateAgent(cluster, 'kill -9 "$1"', () => Promise.resolve());
    await waitForAgent(operator);
    // The pod's readiness can be that of the killed agent. A new violation comes from the next one.
    await expectOnlyTampering();
    await restart([CLOUD_NATIVE_PG, OLDER]);
    await expectAllowed([CLOUD_NATIVE_PG, MESH, TAMPERED]);
    await expectDenied();
    await expectOnlyTampering();
  });

  it('after a reset of the node, where the pods start before the agent', async () => {
    const { cluster, operator } = started();
    const selectNodes = (held: string | null) =>
      operator.kubectl(
        `patch daemonset ${AGENTS} -p ${JSON.stringify({ spec: { template: { spec: { nodeSelector: { held } } } } })}`,
      );
    const before = await containerIds(ADD_ONS);
    await cluster.node.reboot();
    // kubelet is still starting, and will find the agent's pod deleted.
    await selectNodes('true');
    await awaitWorking(ADD_ONS, before);
    expect(await agentPids(cluster)).toEqual([]);
    for (const { pod } of FORBIDDEN)
      expect((await exec(pod, `${TOOLS}/overwritten`)).text, 'cp -n keeps the file').toMatch(/^uid=/);

    await selectNodes(null);
    await waitForAgent(operator);
    await operator.kubectl(`rollout status deployment/${CONTROLLERS} ${STARTS}`);
    await expectAllowed(ADD_ONS);
    await expectDenied();
    await expectOnlyTampering();
    for (const { pod } of FORBIDDEN)
      expect(await exec(pod, `${TOOLS}/restored`, 'copied again')).toEqual({
        code: 0,
        text: 'copied again\n',
      });
  });

  it('in containers and pods that start after the reset', async () => {
    await Promise.all([restart([MESH, OLDER]), runWorkflowStep('second-step')]);
    await expectDenied();
    await expectOnlyTampering();
  });
});
