import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { eventually } from '../../harness/runner/eventually.ts';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import {
  type ClusterContents,
  DEPLOYMENTS,
  PODS,
  violation,
  violationStatus,
} from '../../harness/plugin/cluster-contents.ts';
import { type WorkloadCluster, startWorkloadCluster } from '../../harness/plugin/workload-cluster.ts';
import type { CommandResult, PluginRunner } from '../../harness/plugin/plugin-runner.ts';

const NAMESPACE = 'rolling';
const QUESTION = 'Continue? [y/N] ';
const CTRL_C = '\u0003';
/** The shell's exit code for SIGINT. */
const INTERRUPTED = 130;

let fixture: WorkloadCluster;
let shell: PluginRunner;
let cluster: ClusterContents;
beforeAll(async () => {
  fixture = await startWorkloadCluster(NAMESPACE, ['node-1', 'node-2']);
  ({ shell, cluster } = fixture);
  await cluster.policy(
    'web',
    { app: ['/app/server'] },
    { status: violationStatus([violation(3, '/bin/ps')]) },
  );
  // Pods of `asked` are still rolling when later tests begin.
  for (const name of ['asked', 'rolled']) await cluster.deployment(name);
  await eventually('all pods run', async () => {
    const pods = await podLabels('app');
    return pods.length === 6 ? true : undefined;
  });
});
afterAll(async () => await fixture.stop());

/** The values of a label on the selected pods, except terminating ones. */
async function podLabels(label: string, selector = 'app'): Promise<string[]> {
  const { objects } = await listAllPages(fixture.plane.admin.client, {
    path: collectionPath(PODS, NAMESPACE),
    query: { labelSelector: `${label},${selector}` },
  });
  return objects
    .filter(({ metadata }) => metadata['deletionTimestamp'] === undefined)
    .map((pod) => pod.metadata.labels?.[label] ?? objectKey(pod));
}

const isBound = async (name: string): Promise<boolean> =>
  JSON.stringify(await cluster.get(DEPLOYMENTS, name)).includes(`"${POLICY_LABEL}":"web"`);
/** The output without the terminal's carriage returns. */
const shown = ({ stdout }: CommandResult): string => stdout.replaceAll('\r\n', '\n');

describe('a prompt on a terminal', () => {
  it.each(['n', '', 'no', 'yess'])('is declined by %j', async (answer) => {
    const run = await shell.pluginOnTerminal('bind deployment/asked web', { input: `${answer}\n` });
    expect(shown(run)).toContain("The workload's 3 pods are replaced");
    expect(shown(run)).toContain(QUESTION);
    expect(shown(run)).toContain('error: nothing was changed\n');
    expect(run.code).toBe(1);
    expect(await isBound('asked')).toBe(false);
  });

  it.each(['y', 'YES'])('is confirmed by %j', async (answer) => {
    const run = await shell.pluginOnTerminal('bind deployment/asked web', { input: `${answer}\n` });
    expect(shown(run)).toContain(QUESTION);
    expect(shown(run)).toContain('Bound Deployment "asked" in namespace "rolling" to "web".\n');
    expect(run.code).toBe(0);
    expect(await isBound('asked')).toBe(true);
    expect((await shell.plugin('unbind deployment/asked --yes')).code).toBe(0);
  });

  it('is aborted by one Ctrl-C', async () => {
    const run = await shell.pluginOnTerminal('bind deployment/asked web', {
      input: CTRL_C,
      inputAfter: QUESTION,
    });
    expect(shown(run)).not.toContain('nothing was changed');
    expect(run.code).toBe(INTERRUPTED);
    expect(await isBound('asked')).toBe(false);
  });

  it('is skipped in a dry run', async () => {
    const run = await shell.pluginOnTerminal('bind deployment/asked web --dry-run=server');
    expect(shown(run)).not.toContain(QUESTION);
    expect(run.code).toBe(0);
  });

  it('asks for the reason of an acknowledgement', async () => {
    const run = await shell.pluginOnTerminal('policy ack web 3', { input: 'known and wanted\n' });
    expect(shown(run)).toContain('Successfully acknowledged violation 3');
    expect(run.code).toBe(0);
    const policy = await cluster.get(WORKLOAD_POLICIES, 'web');
    expect(policy?.metadata.annotations).toMatchObject({
      'runtimeenforcer.kubewarden.io/acknowledge-3': 'known and wanted',
    });
  });
});

it('wraps both streams at the width of the terminal, and no command', async () => {
  const run = await shell.pluginOnTerminal('status', { columns: 40 });
  const lines = shown(run).split('\n');
  const [command, ...others] = lines.filter((line) => line.startsWith('  kubectl runtime-enforcer '));
  expect([command, others]).toEqual([expect.any(String), []]);
  expect((await shell.plugin('status')).stderr).toContain(`: ${command?.trim() ?? ''}\n`);
  expect(lines.filter((line) => line.length > 40 && line !== command)).toEqual([]);
});

describe('colours', () => {
  /** An ANSI colour sequence. */
  const SGR = /\p{Cc}\[\d+m/u;

  it('appear only on a terminal, and respect NO_COLOR and TERM', async () => {
    expect((await shell.pluginOnTerminal('doctor')).stdout).toMatch(SGR);
    expect((await shell.pluginOnTerminal('doctor', { env: { NO_COLOR: '1' } })).stdout).not.toMatch(SGR);
    expect((await shell.pluginOnTerminal('doctor', { env: { TERM: 'dumb' } })).stdout).not.toMatch(SGR);
    expect((await shell.plugin('doctor')).stdout).not.toMatch(SGR);
    expect((await shell.plugin('doctor', { env: { CI: 'true' } })).stdout).not.toMatch(SGR);
  });
});

describe('bind and unbind --wait', () => {
  it('return when the rollout is complete', async () => {
    const bound = await shell.plugin('bind deployment/rolled web --yes --wait');
    expect(bound.stdout).toContain('all 3 pods are new.\n');
    expect(bound.code).toBe(0);
    expect(await podLabels(POLICY_LABEL, 'app=rolled')).toEqual(['web', 'web', 'web']);

    const unbound = await shell.plugin('unbind deployment/rolled --yes --wait');
    expect(unbound.stdout).toContain('all 3 pods are new.\n');
    expect(unbound.code).toBe(0);
    expect(await podLabels(POLICY_LABEL, 'app=rolled')).toEqual([]);
  });

  it('print progress, and time out with a remedy', async () => {
    await fixture.kubelets.stop();
    const { code, stdout, stderr } = await shell.plugin(
      'bind deployment/rolled web --yes --wait --timeout 3s',
    );
    expect(stdout).toContain('Bound Deployment "rolled"');
    expect(stderr).toMatch(/Waiting: \d of 3 pods are new\./);
    expect(stderr).toContain('timed out waiting for the rollout');
    const [, pod = ''] = /because the pod (rolled-\S+) is not ready/.exec(stderr) ?? [];
    expect(stderr).toContain(`kubectl describe pod ${pod} -n ${NAMESPACE}`);
    expect(code).toBe(1);
    expect(await isBound('rolled')).toBe(true);
  });
});
