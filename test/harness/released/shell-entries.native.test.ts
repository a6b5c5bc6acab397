// Compares what `doctor --rollback-to 0.4.0` says about shell commands with the parsers of that release.
// test/node/kernel/shell-release.native.test.ts compares generated entries.
import { join } from 'node:path';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { CLUSTER_POLICIES, POLICIES, PROPOSALS } from '@runtime-enforcer/kubectl-plugin/cluster/objects';
import type { Finding } from '@runtime-enforcer/kubectl-plugin/doctor/facts';
import { findRefusedEntries } from '@runtime-enforcer/kubectl-plugin/doctor/rollback-entries';
import { createFakeCluster } from '@runtime-enforcer/kubectl-plugin/testing/fake-cluster';
import { beforeAll, describe, expect, it } from 'vitest';
import { UNTAGGED_RELEASES } from '../../../tools/release/version.ts';
import { releasedSources } from './released-sources.ts';

const RELEASE = UNTAGGED_RELEASES[4];
const BUILD_TIMEOUT_MS = 1_800_000;

type Parse = (object: unknown) => { ok: boolean; value?: { exceptionProblem?: string } };
interface ReleasedModules {
  readonly parseWorkloadPolicy: Parse;
  readonly parseWorkloadPolicyProposal: Parse;
  readonly readClusterPolicy: Parse;
}
const MODULES = ['resources/workload-policy', 'resources/workload-policy-proposal', 'policy/cluster-policy'];

let released: ReleasedModules;
beforeAll(async () => {
  const sources = await releasedSources(RELEASE);
  const modules = MODULES.map((name) => import(join(sources, `lib/api/src/${name}.ts`)) as Promise<object>);
  released = Object.assign({}, ...(await Promise.all(modules))) as ReleasedModules;
}, BUILD_TIMEOUT_MS);

/** Whether the programs of the release read an object with all its temporary exceptions. */
function isReadWhole(object: KubeObject): boolean {
  const parse = {
    WorkloadPolicy: released.parseWorkloadPolicy,
    WorkloadPolicyProposal: released.parseWorkloadPolicyProposal,
    ClusterWorkloadPolicy: released.readClusterPolicy,
  }[object.kind ?? ''];
  const { ok, value } = parse?.(object) ?? expect.fail(`unknown kind ${object.kind}`);
  return ok && value?.exceptionProblem === undefined;
}

const listing = (...allowedShellCommands: string[]) => ({ executables: { allowedShellCommands } });
const objectOf = (kind: string, spec: object): KubeObject => ({
  apiVersion: API_VERSION,
  kind,
  metadata: { name: 'web', ...(kind !== CLUSTER_POLICIES.kind && { namespace: 'shop' }) },
  spec,
});
const policyWith = (spec: object) => objectOf(POLICIES.kind, { mode: 'protect', ...spec });
const clusterPolicyWith = (spec: object) =>
  objectOf(CLUSTER_POLICIES.kind, { mode: 'protect', executables: { imageFiles: 'All' }, ...spec });
const isNamed = (object: KubeObject): boolean => findRefusedEntries(object, RELEASE.name).length > 0;

describe('doctor names a policy exactly if it exceeds the limits of the release:', () => {
  const entriesOf = (owner: number, count: number, words: string): string[] =>
    Array.from({ length: count }, (_, index) => `/app/${owner}-${index}/report.sh ${words}`);
  const workload = (owner: number) => ({ kind: 'Deployment', name: `web-${owner}` });

  it.each<[string, (size: number) => object]>([
    ['one container', (size) => ({ defaultRules: listing(...entriesOf(0, size, `'{}' "{}"`)) })],
    ['long texts', (size) => ({ defaultRules: listing(...entriesOf(0, size, 'daily'.repeat(100))) })],
    [
      'many containers',
      (size) => ({
        rulesByContainer: Object.fromEntries(
          Array.from({ length: size }, (_, owner) => [
            `app-${owner}`,
            listing(...entriesOf(owner, 4, `'{}' "{}"`)),
          ]),
        ),
      }),
    ],
    [
      'the exceptions of many workloads',
      (size) => ({
        exceptions: Array.from({ length: size }, (_, owner) => ({
          workload: workload(owner),
          ...listing(...entriesOf(owner, 8, 'daily')),
        })),
      }),
    ],
  ])('%s', (_, specOf) => {
    const policies = [1, 11, 12, 13, 14, 15, 16, 17, 24]
      .map((size) => policyWith(specOf(size)))
      .filter((policy) => parseWorkloadPolicy(policy).ok);
    const rejected = policies.map((policy) => !isReadWhole(policy));
    expect(policies.map(isNamed)).toEqual(rejected);
    expect(new Set(rejected).size).toBe(2);
  });
});

describe('with the commands', () => {
  const [WIDE, PLAIN] = ['pdftotext /up/{}{} -', 'ping -c1 {}'];
  const both = listing(WIDE, PLAIN);
  const until = '2099-01-31T12:00:00Z';

  function withTemporary(policy: KubeObject, scope: object): KubeObject {
    const opening = { ...scope, until, mode: 'monitor', temporary: true } as const;
    const grant = { ...scope, until, ...both, temporary: true } as const;
    return {
      ...policy,
      metadata: withStoredExceptions(policy.metadata, toStoredExceptions([opening, grant])),
    };
  }

  async function examine(object: KubeObject) {
    const cluster = createFakeCluster();
    const resource =
      [POLICIES, PROPOSALS, CLUSTER_POLICIES].find(({ kind }) => kind === object.kind) ?? expect.fail();
    cluster.put(resource, object);
    const doctor = async () =>
      JSON.parse((await cluster.run('doctor --rollback-to 0.4.0 -o json')).stdout) as Finding[];
    const findings = await doctor();
    expect(isReadWhole(object)).toBe(false);
    expect(findings).toMatchObject([{ severity: 'error', message: expect.stringContaining(WIDE) as string }]);
    return {
      cluster,
      doctor,
      repair: findings[0]?.repair ?? '',
      stored: () => cluster.get(resource, 'web') ?? expect.fail(),
    };
  }

  it.each([
    ['a container', policyWith({ rulesByContainer: { app: both } })],
    ['defaultRules', policyWith({ defaultRules: both })],
    ['a proposal', objectOf(PROPOSALS.kind, { rulesByContainer: { app: both } })],
    ['a cluster policy', clusterPolicyWith({ executables: { imageFiles: 'All', ...both.executables } })],
    ['a trial', clusterPolicyWith({ trial: both })],
    [
      "a trial's exception",
      clusterPolicyWith({
        trial: { executables: { shells: 'Deny' }, exceptions: [{ namespace: 'shop', ...both }] },
      }),
    ],
  ])('an entry of %s is named, and prune says that it needs a change', async (_, object) => {
    const { cluster, repair } = await examine(object);
    expect(repair).toMatch(/^kubectl edit /);
    const { code, stderr } = await cluster.run('policy prune --rollback-to 0.4.0 --yes');
    expect(code).toBe(0);
    // The command reads no proposals.
    expect(stderr.includes('needs a change that this command cannot make')).toBe(
      object.kind !== PROPOSALS.kind,
    );
  });

  it.each([
    ['an exception', policyWith({ exceptions: [{ container: 'app', ...both }] })],
    ['an exception of a cluster policy', clusterPolicyWith({ exceptions: [{ namespace: 'shop', ...both }] })],
    ['a temporary exception', withTemporary(policyWith({}), {})],
    [
      'a temporary exception of a cluster policy',
      withTemporary(clusterPolicyWith({}), { namespace: 'shop' }),
    ],
  ])('the printed command removes an entry of %s, and nothing else', async (_, object) => {
    const { cluster, doctor, repair, stored } = await examine(object);
    const { code, stdout, stderr } = await cluster.run(
      `${repair.replace('kubectl runtime-enforcer ', '')} --yes`,
    );
    expect(code, stderr).toBe(0);
    expect(stdout + stderr).toContain(WIDE);
    expect(stderr).not.toContain('warning');
    expect(await doctor()).toEqual([]);
    expect(isReadWhole(stored())).toBe(true);
    const text = JSON.stringify(stored());
    expect(text).toContain(PLAIN);
    expect(text.includes('monitor')).toBe(JSON.stringify(object).includes('monitor'));
  });
});
