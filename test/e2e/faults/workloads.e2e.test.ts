import { setTimeout as delay } from 'node:timers/promises';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { SHORT_KINDS } from '@runtime-enforcer/api/resources/workload';
import { readCheckOutput } from '@runtime-enforcer/kubectl-plugin/doctor/check-output';
import { createCheckPod } from '@runtime-enforcer/kubectl-plugin/doctor/node-check';
import { beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import { FORBIDDEN_LOOP_PATHS, startForbiddenLoop } from '../../harness/whole-cluster/forbidden-loop.ts';
import { AGENTS, install } from '../../harness/whole-cluster/installation.ts';
import { NODE_NAME, STATIC_PODS } from '../../harness/whole-cluster/node-files.ts';
import { note } from '../../harness/whole-cluster/notes.ts';
import { type KubectlUser, STARTS, STARTS_MS } from '../../harness/whole-cluster/kubectl-user.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { boundLateCount, waitForAgent, podsOf } from '../../harness/whole-cluster/product-pods.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';
import {
  createBarePod,
  container,
  KINDS,
  LISTED_WORK,
  createPodTemplate,
  workload,
} from '../../harness/whole-cluster/workload-kinds.ts';
import { CAT, LOOP_PATHS, LS, SHELL, SLEEP } from '../../harness/whole-cluster/workload.ts';

const TENANTS = 'shop';
/** Restricts only the container `main`. */
const LENIENT = 'lenient';
/** Restricts the listed containers, and denies every exec in others. */
const STRICT = 'strict';
const DENIED = /operation not permitted/i;
const CROWD = 50;
const CROWD_STEP = 5;
/** The time limit for starting or deleting all these pods on an emulated machine. */
const CROWD_MS = 600_000;
const LOOKED_AT_MS = 8_000;

const started = useCluster(TENANTS);
let cluster: WholeCluster;
let tenant: KubectlUser;
let operator: KubectlUser;

beforeAll(async () => {
  ({ cluster, operator, tenant } = started());
  await install(cluster);
  await apply(createPolicyObject(LENIENT, { main: FORBIDDEN_LOOP_PATHS }));
  const lists = { main: LOOP_PATHS, prepare: [SHELL, LS], beside: LOOP_PATHS };
  await apply(createPolicyObject(STRICT, lists, { unlistedContainers: 'deny' }));
});

async function apply(...objects: readonly object[]): Promise<void> {
  const list = { apiVersion: 'v1', kind: 'List', items: objects };
  await tenant.kubectl('apply -f -', JSON.stringify(list));
}

/** The kubectl name of a running pod with this `app` label. */
async function runningPod(app: string): Promise<string> {
  return await eventually(
    `a pod of ${app} runs`,
    async () => {
      const text = await tenant.kubectl(
        `get pods -l app=${app} --field-selector=status.phase=Running -o name`,
      );
      return text.split('\n').find((line) => line !== '');
    },
    STARTS_MS,
  );
}

/** Asserts that a container runs an allowed program and denies a forbidden one. */
async function isRestricted(pod: string, name = 'main'): Promise<void> {
  expect((await tenant.exec(pod, '-c', name, '--', LS, '/')).code).toBe(0);
  const { code, text } = await tenant.exec(pod, '-c', name, '--', CAT, '/etc/passwd');
  expect(code).not.toBe(0);
  expect(text).toMatch(DENIED);
}

/** Waits until the pod's status matches the pattern. */
async function saysWhy(pod: string, words: RegExp): Promise<void> {
  await eventually(
    `the status of pod ${pod} matches ${words.source}`,
    async () => (words.test(JSON.stringify((await tenant.get('pod', pod))?.['status'])) ? true : undefined),
    STARTS_MS,
  );
}

/** The runtime writes the reason for a failed entrypoint to the container's log. */
async function logSaysDenied(pod: string, name: string): Promise<void> {
  let log = '';
  await eventually(
    () => `the log of container ${name} of pod ${pod} matches ${DENIED.source}; log: ${log}`,
    async () => {
      log = await tenant.kubectl(`logs ${pod} -c ${name}`);
      return DENIED.test(log) ? true : undefined;
    },
    STARTS_MS,
  );
}

interface PolicyStatus {
  readonly violationCount?: number;
  readonly violations?: readonly { readonly id: number; readonly podName: string }[];
}

async function statusOf(name: string): Promise<PolicyStatus> {
  return (await tenant.get('workloadpolicy', name))?.['status'] ?? {};
}

/** Leftover pods would overload the emulated node. */
async function removePods(): Promise<void> {
  await tenant.kubectl('delete deployment,statefulset,daemonset,cronjob,job,pod --all --wait=false');
  await eventually(
    'no pod is left',
    async () => ((await tenant.kubectl('get pods -o name')) === '' ? true : undefined),
    CROWD_MS,
  );
}

describe('workload kinds', () => {
  // One kind at a time: starting all at once causes timeouts on an emulated node.
  it.each(KINDS)('restricts a %s with a policy, and learns one without', async (kind) => {
    const short = SHORT_KINDS[kind];
    const [bound, free] = [`bound-${short}`, `free-${short}`];
    await apply(workload(kind, bound, { policy: LENIENT }), workload(kind, free, {}));
    await isRestricted(await runningPod(bound));
    await tenant.until(
      'workloadpolicyproposal',
      `${short}-${free}`,
      (proposal) => {
        const text = JSON.stringify(proposal['spec']);
        return LOOP_PATHS.every((path) => text.includes(`"${path}"`)) ? true : undefined;
      },
      STARTS_MS,
    );
  });

  it('restricts a pod without an owner', async () => {
    await apply(createBarePod('bound-pod', { policy: LENIENT }));
    await isRestricted(await runningPod('bound-pod'));
  });

  it('restricts a static pod', async () => {
    const { metadata, spec } = createPodTemplate('static', { policy: LENIENT });
    const place = { namespace: TENANTS };
    const manifest = JSON.stringify({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { ...metadata, ...place },
      spec,
    });
    await cluster.node.read('sh', '-c', `printf %s "$1" > ${STATIC_PODS}/static.json`, 'sh', manifest);
    await runningPod('static');
    await isRestricted(`pod/static-${NODE_NAME}`);
    await cluster.node.read('rm', `${STATIC_PODS}/static.json`);
  });

  it.each([{ hostNetwork: true }, { hostPID: true }, { shareProcessNamespace: true }])(
    'restricts a pod with %j',
    async (spec) => {
      const name = `with-${Object.keys(spec).join().toLowerCase()}`;
      await apply(createBarePod(name, { policy: LENIENT, spec }));
      await isRestricted(await runningPod(name));
    },
  );
});

describe('the containers of a pod', () => {
  beforeAll(removePods);

  it('applies separate allow-lists to init, sidecar and main containers', async () => {
    const spec = {
      initContainers: [
        container('prepare', `${LS} /`),
        container('beside', LISTED_WORK, { restartPolicy: 'Always' }),
      ],
    };
    await apply(createBarePod('three', { policy: STRICT, spec }));
    await tenant.kubectl(`wait --for=condition=Ready pod/three ${STARTS}`);
    await isRestricted('pod/three');
    await isRestricted('pod/three', 'beside');
  });

  it('fails an init container that runs a forbidden executable', async () => {
    const spec = { initContainers: [container('prepare', `exec ${SLEEP} 1`)], restartPolicy: 'Never' };
    await apply(createBarePod('unprepared', { policy: STRICT, spec }));
    await saysWhy('unprepared', /"phase":"Failed"/);
    await logSaysDenied('unprepared', 'prepare');
  });

  it('starts no container that a strict policy does not name', async () => {
    const spec = { containers: [container('main', LISTED_WORK), container('other', LISTED_WORK)] };
    await apply(createBarePod('stranger', { policy: STRICT, spec }));
    await logSaysDenied('stranger', 'other');
    await apply(createBarePod('guest', { policy: LENIENT, spec }));
    await tenant.kubectl(`wait --for=condition=Ready pod/guest ${STARTS}`);
    expect((await tenant.exec('pod/guest', '-c', 'other', '--', CAT, '/etc/passwd')).text).toContain('root:');
    await isRestricted('pod/guest');
  });

  it('treats a kubectl debug container as an unlisted container', async () => {
    const debug = (pod: string): string =>
      `debug ${pod} --image=${TOOLBOX_IMAGE} --container=looker --target=main -- ${SLEEP} 3600`;
    await tenant.kubectl(debug('three'));
    await logSaysDenied('three', 'looker');
    await tenant.kubectl(debug('guest'));
    await eventually(
      'the debug container runs',
      async () =>
        (await tenant.exec('pod/guest', '-c', 'looker', '--', CAT, '/etc/passwd')).code === 0
          ? true
          : undefined,
      STARTS_MS,
    );
    await isRestricted('pod/guest');
  });

  it('denies a forbidden probe and runs an allowed one', async () => {
    const probing = (path: string): object => ({
      readinessProbe: { exec: { command: [path, '/etc/passwd'] }, periodSeconds: 2 },
    });
    const spec = (path: string): object => ({ containers: [container('main', LISTED_WORK, probing(path))] });
    await apply(
      createBarePod('probed', { policy: LENIENT, spec: spec(LS) }),
      createBarePod('misprobed', { policy: LENIENT, spec: spec(CAT) }),
    );
    await tenant.kubectl(`wait --for=condition=Ready pod/probed ${STARTS}`);
    await eventually(
      'an Event reports why the probe fails',
      async () =>
        DENIED.test(await tenant.kubectl('get events --field-selector involvedObject.name=misprobed'))
          ? true
          : undefined,
      STARTS_MS,
    );
    expect(await tenant.kubectl('get pod misprobed')).toContain('0/1');
  });
});

describe('changes', () => {
  beforeAll(async () => {
    await removePods();
    await apply(workload('Deployment', 'updated', { policy: LENIENT }));
  });

  it('restricts the new pods of a rolling update', async () => {
    const before = await runningPod('updated');
    await tenant.kubectl('set env deployment/updated ROUND=2');
    await tenant.kubectl(`rollout status deployment/updated ${STARTS}`);
    await tenant.kubectl(`wait --for=delete ${before} ${STARTS}`);
    await isRestricted(await runningPod('updated'));
  });

  it('labels new pods of a workload whose policy sets autoBind', async () => {
    await apply(createPolicyObject('deploy-auto', { main: LOOP_PATHS }, { binding: { autoBind: true } }));
    await apply(workload('Deployment', 'auto', {}));
    const pod = await runningPod('auto');
    expect(await tenant.kubectl(`get ${pod} -o yaml`)).toContain(`${POLICY_LABEL}: deploy-auto`);
    await isRestricted(pod);
  });

  it('binds a pod that started without an agent once the agent returns', async () => {
    const placed = (selector: object | null): string =>
      JSON.stringify({ spec: { template: { spec: { nodeSelector: selector } } } });
    await operator.kubectl(`patch daemonset ${AGENTS} -p ${placed({ nowhere: 'true' })}`);
    await eventually(
      'there is no agent',
      async () => ((await podsOf(operator, 'agent')).length === 0 ? true : undefined),
      STARTS_MS,
    );
    const loop = await startForbiddenLoop(tenant, 'early', LENIENT);
    await eventually('nothing restricts the pod', async () =>
      (await loop.counts()).passed > 0 ? true : undefined,
    );
    await operator.kubectl(`patch daemonset ${AGENTS} -p ${placed(null)}`);
    await waitForAgent(operator);
    // Execs that were in flight during binding have been counted by then.
    await delay(LOOKED_AT_MS);
    const { attempts, passed } = await loop.counts();
    await delay(LOOKED_AT_MS);
    const later = await loop.counts();
    expect(later.passed).toBe(passed);
    expect(later.attempts).toBeGreaterThan(attempts);
    const late = await boundLateCount(operator);
    await note(`containers bound late, as the agent counts: ${late}`);
    expect(late).toBeGreaterThan(0);
  });
});

describe('the capabilities of the agent', () => {
  const ALL = 'BPF, PERFMON, SYS_RESOURCE, SYS_PTRACE';
  const without = (capability: string): string[] => ALL.split(', ').filter((each) => each !== capability);

  it.each([
    { capability: 'nothing', problem: undefined },
    { capability: 'BPF', problem: 'This process may not use BPF: it lacks CAP_BPF.' },
    { capability: 'PERFMON', problem: 'This process may not use BPF: it lacks CAP_PERFMON.' },
    { capability: 'SYS_RESOURCE', problem: undefined },
    { capability: 'SYS_PTRACE', problem: 'This process may not inspect container processes' },
  ])('agent check without $capability reports what is missing', async ({ capability, problem }) => {
    const image = await operator.kubectl(
      `get daemonset ${AGENTS} -o jsonpath={.spec.template.spec.containers[0].image}`,
    );
    const name = `check-${capability.toLowerCase().replace('_', '-')}`;
    const pod = createCheckPod({ metadata: { name: NODE_NAME } }, image);
    const text = JSON.stringify({ ...pod, metadata: { name, labels: { check: name } } }).replace(
      JSON.stringify(ALL.split(', ')),
      JSON.stringify(without(capability)),
    );
    await operator.kubectl('apply -f -', text);
    const checks = await eventually(
      'the check has ended',
      async () => readCheckOutput(await operator.kubectl(`logs -l check=${name} --tail=-1`).catch(() => '')),
      STARTS_MS,
    );
    const missing = checks.filter(({ state }) => state === 'missing').map(({ sentence }) => sentence);
    if (problem === undefined) expect(missing).toEqual([]);
    else expect(missing).toContainEqual(expect.stringContaining(problem));
  });

  it('the previous agent keeps the node if the new one lacks a capability', async () => {
    const path = '/spec/template/spec/containers/0/securityContext/capabilities/add';
    const patch = (capabilities: readonly string[]): string =>
      JSON.stringify([{ op: 'replace', path, value: capabilities }]);
    const agents = async (): Promise<readonly string[]> =>
      (await podsOf(operator, 'agent')).map(({ metadata }) => metadata.name);
    const [before] = await agents();
    await operator.kubectl(`patch daemonset ${AGENTS} --type=json -p ${patch(without('SYS_PTRACE'))}`);
    await eventually(
      'the new agent logs the missing capability',
      async () => {
        const logs = `logs -l app.kubernetes.io/component=agent --tail=-1`;
        return (await operator.kubectl(logs)).includes('CAP_SYS_PTRACE') ? true : undefined;
      },
      STARTS_MS,
    );
    await apply(createBarePod('meanwhile', { policy: LENIENT }));
    await isRestricted(await runningPod('meanwhile'));
    expect(await agents()).toContain(before);
    await operator.kubectl(`patch daemonset ${AGENTS} --type=json -p ${patch(without(''))}`);
    await waitForAgent(operator);
  });
});

describe('many pods at once', () => {
  beforeAll(removePods);

  it(`restricts ${CROWD} pods on the node, and reports a violation for each`, async () => {
    const spec = { containers: [container('main', `${CAT} /etc/passwd; exec ${SLEEP} 3600`)] };
    await apply(
      createPolicyObject('crowd', { main: LOOP_PATHS }),
      workload('Deployment', 'crowd', { policy: 'crowd', spec, replicas: 0 }),
    );
    const start = performance.now();
    for (let replicas = CROWD_STEP; replicas <= CROWD; replicas += CROWD_STEP) {
      await tenant.kubectl(`scale deployment/crowd --replicas=${replicas}`);
      await eventually(
        `${replicas} pods are available`,
        async () =>
          (await tenant.kubectl('get deployment crowd -o jsonpath={.status.availableReplicas}')) ===
          String(replicas)
            ? true
            : undefined,
        CROWD_MS,
      );
    }
    await note(`${CROWD} pods: available after ${((performance.now() - start) / 1_000).toFixed(0)} s`);
    const heard = await eventually(
      'a violation of each pod is reported',
      async () => {
        const { violations = [] } = await statusOf('crowd');
        return new Set(violations.map(({ podName }) => podName)).size === CROWD ? violations : undefined;
      },
      CROWD_MS,
    );
    expect(heard).toHaveLength(CROWD);
  });
});
