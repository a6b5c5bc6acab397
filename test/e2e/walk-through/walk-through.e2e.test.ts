import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  POLICY_LABEL,
  PROMOTED_FROM_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import { beforeAll, describe, expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { documentBlocks, typedCommands } from '../../harness/checks/document-blocks.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { scrapeController } from '../../harness/whole-cluster/controller-scrape.ts';
import { readAgentLogs } from '../../harness/whole-cluster/diagnosis.ts';
import { useCluster } from '../../harness/whole-cluster/file-cluster.ts';
import {
  FORBIDDEN_LOOP_PATHS,
  type ForbiddenLoop,
  startForbiddenLoop,
} from '../../harness/whole-cluster/forbidden-loop.ts';
import { AGENTS, CONTROLLERS, helm, install, RELEASE } from '../../harness/whole-cluster/installation.ts';
import {
  type KubectlUser,
  STARTS,
  STARTS_MS,
  createKubectlUser,
} from '../../harness/whole-cluster/kubectl-user.ts';
import { NODE_NAME } from '../../harness/whole-cluster/node-files.ts';
import { createPolicyObject } from '../../harness/whole-cluster/policy-object.ts';
import { agentMetrics, agentPids } from '../../harness/whole-cluster/product-pods.ts';
import { type Workflow, WORKFLOWS } from '../../harness/whole-cluster/workflow.ts';
import type { WholeCluster } from '../../harness/whole-cluster/whole-cluster.ts';
import { createBarePod } from '../../harness/whole-cluster/workload-kinds.ts';
import {
  createBoundPod,
  CAT,
  deployment,
  LOOP_PATHS,
  LS,
  SLEEP,
} from '../../harness/whole-cluster/workload.ts';

const TENANTS = 'shop';
/** One Deployment for each set of commands. */
const WORKLOADS = ['opensuse-deployment', 'plain-deployment'];
/** A policy that is created after its pods. */
const LATER = 'later';
const CONTAINER = 'opensuse';
/** Initially on no allow-list. */
const ID = '/usr/bin/id';
const FORBIDDEN = CAT;
const DENIED = /operation not permitted/i;
/** The suite `collector` tests the bundled collector. */
const VALUES = { telemetry: { collectorStrategy: 'none' } };
const LEARNED_MS = 240_000;
const UNINSTALL_BUDGET_MS = 240_000;

interface PolicyStatus {
  readonly violations?: readonly { id: number; executablePath: string; action: string; podName: string }[];
  readonly acknowledgedViolations?: readonly {
    violation: { id: number };
    reason: string;
    acknowledgedAt?: string;
  }[];
  readonly violationCount?: number;
  readonly activeViolationCount?: number;
  readonly phase?: string;
}
interface Rules {
  readonly mode?: string;
  readonly rulesByContainer?: Readonly<Record<string, { executables?: { allowed?: readonly string[] } }>>;
}

const started = useCluster(TENANTS);
let cluster: WholeCluster;
let tenant: KubectlUser;
let operator: KubectlUser;
let loop: ForbiddenLoop;

beforeAll(() => {
  ({ cluster, tenant, operator } = started());
});

const allowedIn = (spec: unknown): readonly string[] =>
  (spec as Rules).rulesByContainer?.[CONTAINER]?.executables?.allowed?.toSorted() ?? [];
const statusOf = (object: object): PolicyStatus =>
  'status' in object ? (object.status as PolicyStatus) : {};
const specOf = (object: object): Rules => ('spec' in object ? (object.spec as Rules) : {});

async function agentPid(): Promise<string> {
  return (await agentPids(cluster))[0] ?? expect.fail('no agent runs on the node');
}

/** Waits for the given active and total violation counts, and returns the status. */
async function statusWith(policy: string, active: number, counted: number): Promise<PolicyStatus> {
  return await tenant.until('workloadpolicy', policy, (object) => {
    const status = statusOf(object);
    return status.activeViolationCount === active && status.violationCount === counted ? status : undefined;
  });
}

it('is installed by helm: a controller, and an agent on the node', async () => {
  await install(cluster, VALUES);
  await operator.kubectl(`rollout status daemonset/${AGENTS} ${STARTS}`);
  await operator.kubectl(`rollout status deployment/${CONTROLLERS} ${STARTS}`);
  expect((await operator.kubectl('get pods -o name')).trim().split('\n')).toHaveLength(2);
});

const walks = WORKFLOWS.slice(0, IS_WHOLE_SUITE ? undefined : 1).map((workflow, index) => ({
  workflow,
  workload: WORKLOADS[index] ?? '',
  title: workflow.title,
}));
describe.each(walks)('the first-use workflow, $title', ({ workflow, workload }) => walk(workflow, workload));

function walk(workflow: Workflow, workload: string): void {
  const target = `deployment/${workload}`;
  const policy = `deploy-${workload}`;
  const isLearned = async () =>
    await tenant.until(
      'workloadpolicyproposal',
      policy,
      (proposal) =>
        LOOP_PATHS.every((path) => allowedIn(specOf(proposal)).includes(path)) ? proposal : undefined,
      LEARNED_MS,
    );

  it('learns the executables of a Deployment into a proposal that it owns', async () => {
    await tenant.kubectl('apply -f -', deployment(workload, CONTAINER));
    const { metadata } = await isLearned();
    expect(metadata['ownerReferences']).toMatchObject([
      {
        apiVersion: 'apps/v1',
        kind: 'Deployment',
        name: workload,
        controller: true,
      },
    ]);
  });

  it('promotes the proposal to a policy', async () => {
    await workflow.promote(tenant, policy);
    const made = (await tenant.get('workloadpolicy', policy)) ?? expect.fail('there is no policy');
    expect(specOf(made).mode).toBe('monitor');
    expect(allowedIn(specOf(made))).toEqual(LOOP_PATHS.toSorted());
    expect(made.metadata.labels).toMatchObject({ [PROMOTED_FROM_LABEL]: policy });
    await eventually('the proposal is deleted', async () =>
      (await tenant.get('workloadpolicyproposal', policy)) === undefined ? true : undefined,
    );
  });

  it('binds the pods of the workload and reports the binding', async () => {
    await workflow.bind(tenant, workload, policy);
    const pods = await tenant.kubectl(`get pods -l app=${workload} -o jsonpath={.items[*].metadata.labels}`);
    expect(pods).toContain(`"${POLICY_LABEL}":"${policy}"`);
    await tenant.kubectl(`wait --for=condition=Ready workloadpolicy/${policy} ${STARTS}`);
  });

  it('runs and reports a forbidden executable in monitor mode', async () => {
    expect((await tenant.exec(target, LS, '/')).code).toBe(0);
    expect((await tenant.exec(target, ID)).text).toContain('uid=');
    const status = await statusWith(policy, 1, 1);
    expect(status.violations).toMatchObject([{ id: 0, executablePath: ID, action: 'monitor' }]);
    expect(await tenant.plugin('violations')).toContain(ID);
  });

  it('clears a violation when its executable is allowed', async () => {
    await workflow.allow(tenant, policy, CONTAINER, ID);
    expect((await statusWith(policy, 0, 1)).violations ?? []).toEqual([]);
  });

  it('denies a forbidden executable in protect mode without restarting the pod', async () => {
    const before = await tenant.kubectl('get pods -o name');
    await workflow.protect(tenant, policy);
    await tenant.kubectl(`wait --for=condition=Ready workloadpolicy/${policy} ${STARTS}`);
    const { code, text } = await tenant.exec(target, FORBIDDEN, '/etc/passwd');
    expect(text).toMatch(DENIED);
    expect(code).not.toBe(0);
    expect((await tenant.exec(target, LS, '/')).code).toBe(0);
    expect((await tenant.exec(target, ID)).code).toBe(0);
    expect(await tenant.kubectl('get pods -o name')).toBe(before);
    const status = await statusWith(policy, 1, 2);
    expect(status.violations).toMatchObject([{ id: 1, executablePath: FORBIDDEN, action: 'protect' }]);
  });

  if (workload === WORKLOADS[0]) {
    it('raises the alert for the denial in a Prometheus that scrapes the controller', async () => {
      const prometheus = await scrapeController({ cluster, operator });
      try {
        const firing = 'ALERTS{alertname="RuntimeEnforcerExecutableDenied", alertstate="firing"}';
        const alert = await eventually(
          'the alert fires',
          async () => (await prometheus.query(firing))[0],
          240_000,
        );
        expect(alert).toMatchObject({
          namespace: TENANTS,
          k8s_namespace_name: TENANTS,
          policy_name: policy,
          workload,
          container: CONTAINER,
          executable: FORBIDDEN,
          severity: 'warning',
        });
      } finally {
        await prometheus.stop();
      }
    });
  }

  it('acknowledges a violation with a reason', async () => {
    await workflow.acknowledge(tenant, policy, 1, 'looked-at');
    const status = await statusWith(policy, 0, 2);
    expect(status.acknowledgedViolations).toMatchObject([{ violation: { id: 1 }, reason: 'looked-at' }]);
    expect(Date.parse(status.acknowledgedViolations?.[0]?.acknowledgedAt ?? '')).toBeGreaterThan(0);
    await tenant.until('workloadpolicy', policy, ({ metadata }) =>
      JSON.stringify(metadata.annotations ?? {}).includes(ACKNOWLEDGE_ANNOTATION_PREFIX) ? undefined : true,
    );
    await eventually('an Event reports the acknowledgement', async () =>
      (await tenant.kubectl(`get events --field-selector involvedObject.name=${policy}`)).includes(
        'looked-at',
      )
        ? true
        : undefined,
    );
  });

  it('rejects deleting a policy in use and relabelling a running pod', async () => {
    const pods = await tenant.kubectl(`get pods -l ${POLICY_LABEL}=${policy} -o name`);
    const [pod = expect.fail('there is no pod')] = pods.trim().split('\n');
    const refusal = await tenant.refusal(`delete workloadpolicy ${policy} --wait=false`);
    expect(refusal).toContain(pod.replace('pod/', ''));
    expect(await tenant.refusal(`label ${pod} ${POLICY_LABEL}=another --overwrite`)).toMatch(/polic/i);
  });

  it('learns again once the workload is unbound and the policy deleted', async () => {
    await workflow.unbind(tenant, workload);
    await eventually('no pod names the policy', async () =>
      (await tenant.kubectl(`get pods -l ${POLICY_LABEL}=${policy} -o name`)) === '' ? true : undefined,
    );
    await tenant.kubectl(`delete workloadpolicy ${policy}`);
    await tenant.kubectl(`rollout restart ${target}`);
    await isLearned();
  });
}

it('does not start a pod until its policy exists', async () => {
  await tenant.kubectl('apply -f -', createBoundPod('early', LATER, `${LS} / && exec ${SLEEP} 3600`));
  await eventually(
    'an Event reports the reason',
    async () =>
      (await tenant.kubectl('get events')).includes('the policy does not exist') ? true : undefined,
    240_000,
  );
  await tenant.kubectl(
    'apply -f -',
    JSON.stringify(createPolicyObject(LATER, { main: FORBIDDEN_LOOP_PATHS })),
  );
  await tenant.kubectl(`wait --for=condition=Ready pod/early ${STARTS}`);
  expect((await tenant.exec('pod/early', FORBIDDEN, '/etc/passwd')).text).toMatch(DENIED);
});

it('prints the agent status on the node without read errors', async () => {
  const { code, text } = await operator.exec(`daemonset/${AGENTS}`, 'agent', 'status');
  expect(code, text).toBe(0);
  expect(text).toMatch(/^ +enforcement +lsm \(check_lsm\)/m);
  expect(text).toMatch(new RegExp(`^ +${TENANTS}/${LATER} +ready +protect `, 'm'));
  const metrics = await agentMetrics(operator);
  expect(metrics).toMatch(/^runtime_enforcer_recursion_misses_total 0$/m);
  expect(metrics).not.toMatch(/^runtime_enforcer_failures_total\{place="metrics"\} [1-9]/m);
});

if (IS_WHOLE_SUITE) {
  it('accepts a policy copied to another namespace', async () => {
    const found = (await tenant.get('workloadpolicy', LATER)) ?? expect.fail('there is no policy');
    const { apiVersion, kind, spec } = found;
    const others = createKubectlUser(cluster, 'market');
    await tenant.kubectl('create namespace market');
    await others.kubectl('apply -f -', JSON.stringify({ apiVersion, kind, metadata: { name: LATER }, spec }));
    await others.kubectl('apply -f -', JSON.stringify(createBarePod('exported', { policy: LATER })));
    await others.kubectl(`wait --for=condition=Ready pod/exported ${STARTS}`);
    expect((await others.exec('pod/exported', FORBIDDEN, '/etc/passwd')).text).toMatch(DENIED);
  });

  it('keeps denying while the agent is killed and comes back', async () => {
    loop = await startForbiddenLoop(tenant, 'loop', LATER);
    const before = await agentPid();
    await cluster.node.read('kill', '-9', before);
    expect((await tenant.exec('pod/early', FORBIDDEN, '/etc/passwd')).text).toMatch(DENIED);
    await eventually(
      'another agent runs',
      async () => ((await agentPid()) === before ? undefined : true),
      240_000,
    );
    await operator.kubectl(`rollout status daemonset/${AGENTS} ${STARTS}`);
    expect((await tenant.exec('pod/early', FORBIDDEN, '/etc/passwd')).text).toMatch(DENIED);
    expect((await tenant.exec('pod/early', LS, '/')).code).toBe(0);
  });

  it('keeps denying while the agents are rolled out', async () => {
    const { attempts } = await loop.counts();
    await operator.kubectl(`rollout restart daemonset/${AGENTS}`);
    await operator.kubectl(`rollout status daemonset/${AGENTS} ${STARTS}`);
    const counts = await loop.counts();
    expect(counts.passed).toBe(0);
    expect(counts.attempts).toBeGreaterThan(attempts);
  });

  it('keeps denying during a helm upgrade, then learns only in selected namespaces', async () => {
    const { attempts } = await loop.counts();
    await tenant.kubectl('create namespace quiet');
    const names = { key: 'kubernetes.io/metadata.name', operator: 'In', values: [TENANTS] };
    await install(cluster, { ...VALUES, learning: { namespaceSelector: { matchExpressions: [names] } } });
    await operator.kubectl(`rollout status daemonset/${AGENTS} ${STARTS}`);
    const quiet = createKubectlUser(cluster, 'quiet');
    await quiet.kubectl('apply -f -', deployment('unlearned', CONTAINER));
    await quiet.kubectl(`rollout status deployment/unlearned ${STARTS}`);
    await tenant.kubectl('apply -f -', deployment('learned', CONTAINER));
    await tenant.until('workloadpolicyproposal', 'deploy-learned', () => true);
    expect(await quiet.get('workloadpolicyproposal', 'deploy-unlearned')).toBeUndefined();
    const counts = await loop.counts();
    expect(counts.passed).toBe(0);
    expect(counts.attempts).toBeGreaterThan(attempts + 20);
  });
}

async function waitUntilCleared(): Promise<void> {
  await eventually(
    'the forbidden program runs',
    async () =>
      (await tenant.exec('pod/early', FORBIDDEN, '/etc/passwd')).text.includes('root:') || undefined,
    UNINSTALL_BUDGET_MS,
  );
}

it('stops denying after uninstallation and keeps the CRDs', async () => {
  await helm(cluster, 'uninstall', RELEASE, '--wait', '--timeout', '5m');
  // Helm waits for the deletion of the DaemonSet, but not for its pods, which release the node as they exit.
  await waitUntilCleared();
  // A failed test prints this log.
  await expect
    .poll(() => readAgentLogs(cluster.node), { timeout: UNINSTALL_BUDGET_MS })
    .toContain('removed enforcement from this node');
  // The loop can detect a forbidden exec that passes.
  if (IS_WHOLE_SUITE)
    await eventually('the loop passes', async () => (await loop.counts()).passed > 0 || undefined);
  expect(await tenant.get('workloadpolicy', LATER)).toBeDefined();
});

if (IS_WHOLE_SUITE) {
  it("clears a node that the uninstallation missed, with the manual's commands", async () => {
    const attempt = async (): Promise<string> =>
      (await tenant.exec('pod/early', FORBIDDEN, '/etc/passwd')).text;
    await install(cluster, VALUES);
    await expect.poll(attempt, { timeout: UNINSTALL_BUDGET_MS }).toMatch(DENIED);
    const pid = await agentPid();
    await cluster.node.read('kill', '-STOP', pid);
    await helm(cluster, 'uninstall', RELEASE, '--wait', '--timeout', '5m');
    await operator.kubectl('delete pods --all --grace-period=1');
    await expect.poll(() => agentPids(cluster), { timeout: UNINSTALL_BUDGET_MS }).toEqual([]);
    expect(await attempt()).toMatch(DENIED);

    const page = await readFile(join(REPOSITORY, 'docs/operate/upgrade.md'), 'utf8');
    const [block = expect.fail('the manual has no such commands')] = documentBlocks(
      page.slice(page.indexOf('\n### Clear a node that still denies\n')),
    );
    for (const command of typedCommands(block)) {
      // The node reaches no registry, and the toolbox is busybox too.
      const line = command.replace('NODE', NODE_NAME).replace(/--image=\S+/, `--image=${TOOLBOX_IMAGE}`);
      const { code, stderr } = await cluster.user.kubectl(line.split(' ').slice(1), { limitMs: STARTS_MS });
      expect(code, `${line}: ${stderr}`).toBe(0);
    }
    await waitUntilCleared();
    expect(await tenant.kubectl('get pods -A -o name')).not.toContain('node-debugger');
  });
}
