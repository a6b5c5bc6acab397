import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { type Draw, pick } from '../kernel/draw.ts';
import { mergePatch } from './cluster.ts';
import { exceptedNamesOf } from './identities.ts';
import { CONTAINER, INIT_CONTAINER, LOADER, MIRRORED_IMAGE, SHELL } from './node-protocol.ts';
import {
  ATTEMPTS,
  beginChange,
  CLUSTER_POLICIES,
  listPolicies,
  policiesPath,
  restartContainer,
  type Scene,
  startPod,
  stopPod,
} from './scene.ts';
import { noteStep } from './round.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';

// Changes through the API server and the runtime. Each returns its description, and is possible during every fault.

/** The policy that pods name, the one that applies by its binding, and the cluster policy. */
export const POLICY_NAMES = { workload: 'own', namespace: 'shared', cluster: 'only-images' } as const;

export type Scope = keyof typeof POLICY_NAMES;

const SCOPES: readonly Scope[] = ['workload', 'namespace', 'cluster'];
export const MODES = ['monitor', 'protect'] as const;

const PATHS = [...new Set(ATTEMPTS.map(({ path, target = path }) => target))];
const BINDINGS = [{}, { namespaceDefault: true }, { allPods: true }];
const MAX_PODS = 3;

/** Rules that allow the programs that make the attempts, and never the intruder. */
export function drawRules(draw: Draw): object {
  return {
    allowed: [SHELL, LOADER, ...PATHS.filter(() => draw(3) === 0)],
    drift: draw(4) === 0 ? 'Allow' : 'Deny',
    ...(draw(3) === 0 && { imageFiles: 'All' }),
    ...(draw(2) === 0 && { readOnlyVolumes: 'Allow' }),
    ...(draw(2) === 0 && { initFiles: 'Allow' }),
    ...(draw(4) === 0 && { denied: ['/usr/bin/id'] }),
    ...(draw(4) === 0 && { allowedInScripts: ['/usr/bin/uname'] }),
    ...(draw(4) === 0 && { allowedLibraries: ['/tmp/tool'] }),
  };
}

/** Creates the policy of a scope, or replaces its rules. */
export async function writePolicy(
  scene: Scene,
  scope: Scope,
  mode: string,
  executables: object,
): Promise<string> {
  beginChange(scene);
  const { client } = scene.cluster;
  const name = POLICY_NAMES[scope];
  const existing = await findPolicy(scene, scope);
  const spec = {
    mode,
    ...{
      workload: {
        rulesByContainer: {
          [CONTAINER]: { executables },
          [INIT_CONTAINER]: { executables: { allowed: [SHELL] } },
        },
      },
      namespace: { defaultRules: { executables }, binding: existing?.spec.binding },
      cluster: {
        executables,
        namespaceSelector: { matchLabels: { 'kubernetes.io/metadata.name': scene.namespace } },
      },
    }[scope],
  };
  if (existing === undefined) {
    const kind = scope === 'cluster' ? 'ClusterWorkloadPolicy' : 'WorkloadPolicy';
    const body = { apiVersion: API_VERSION, kind, metadata: { name }, spec };
    await client.request({ method: 'POST', path: collectionOf(scene, scope), body });
  } else {
    await client.request({
      method: 'PATCH',
      path: `${collectionOf(scene, scope)}/${name}`,
      patchType: 'application/json-patch+json',
      body: [{ op: 'replace', path: '/spec', value: spec }],
    });
  }
  return `${existing ? 'edit' : 'create'} ${name} in ${mode} mode: ${JSON.stringify(executables)}`;
}

export async function deleteClusterPolicy(scene: Scene): Promise<string> {
  beginChange(scene);
  await scene.cluster.client.request({ method: 'DELETE', path: CLUSTER_POLICIES });
  return `delete ${POLICY_NAMES.cluster}`;
}

export async function findPolicy(scene: Scene, scope: Scope) {
  const policies = await listPolicies(scene, collectionOf(scene, scope));
  return policies.find(({ metadata }) => metadata.name === POLICY_NAMES[scope]);
}

export async function editRules(scene: Scene): Promise<string> {
  const scope = pick(scene.draw, SCOPES);
  const mode = (await findPolicy(scene, scope))?.spec.mode ?? 'protect';
  return await writePolicy(scene, scope, mode, drawRules(scene.draw));
}

export async function switchMode(scene: Scene): Promise<string> {
  const scope = pick(scene.draw, SCOPES);
  const policy = await findPolicy(scene, scope);
  if (policy === undefined) return await writePolicy(scene, scope, 'monitor', drawRules(scene.draw));
  const mode = policy.spec.mode === 'protect' ? 'monitor' : 'protect';
  await patchSpec(scene, scope, { mode });
  return `switch ${POLICY_NAMES[scope]} to ${mode} mode`;
}

export async function editBinding(scene: Scene): Promise<string> {
  const current = (await findPolicy(scene, 'namespace'))?.spec.binding ?? {};
  const roleOf = (binding: object) => Object.keys(binding).find((key) => Reflect.get(binding, key) === true);
  const binding = pick(
    scene.draw,
    BINDINGS.filter((each) => roleOf(each) !== roleOf(current)),
  );
  await patchSpec(scene, 'namespace', { binding: { namespaceDefault: null, allPods: null, ...binding } });
  return `set the binding of ${POLICY_NAMES.namespace} to ${JSON.stringify(binding)}`;
}

/** A deleted policy has no status, so no tool can show that a node with a stalled watch still has it. */
export async function toggleClusterPolicy(scene: Scene): Promise<string> {
  const isDeletable = (await findPolicy(scene, 'cluster')) !== undefined && !scene.faults.has('watch');
  if (isDeletable) return await deleteClusterPolicy(scene);
  return await writePolicy(scene, 'cluster', pick(scene.draw, MODES), drawRules(scene.draw));
}

/** Starts a trial of the cluster policy, or drops it. */
export async function toggleTrial(scene: Scene): Promise<string> {
  const policy = await findPolicy(scene, 'cluster');
  if (policy === undefined)
    noteStep(scene, await writePolicy(scene, 'cluster', 'protect', drawRules(scene.draw)));
  const executables = pick(scene.draw, [{ shells: 'Deny' }, { denied: ['/usr/bin/id', '/usr/bin/uname'] }]);
  const trial = policy?.spec.trial === undefined ? { executables } : null;
  await patchSpec(scene, 'cluster', { trial });
  return `set the trial to ${JSON.stringify(trial)}`;
}

/** Replaces the exceptions of a policy. One opens it, and one allows more. */
export async function editExceptions(scene: Scene, openUntil?: string): Promise<string> {
  const { draw, namespace } = scene;
  const scope = pick(draw, SCOPES);
  if ((await findPolicy(scene, scope)) === undefined)
    noteStep(scene, await writePolicy(scene, scope, 'protect', drawRules(draw)));
  const drawScope = () => ({
    ...(scope === 'cluster' && { namespace }),
    ...pick(draw, [
      ...Array.from(scene.identities.values(), (each) => ({ workload: pick(draw, exceptedNamesOf(each)) })),
      ...[repositoryOf(TOOLBOX_IMAGE), repositoryOf(MIRRORED_IMAGE), 'other'].map((image) => ({ image })),
    ]),
  });
  const until = openUntil ?? pick(draw, ['2020-01-01T00:00:00Z', '2999-01-01T00:00:00Z']);
  const paths = PATHS.filter(() => draw(2) === 0);
  const exceptions = [
    { ...drawScope(), until, mode: 'monitor' },
    { ...drawScope(), executables: { allowed: paths, allowedDrift: paths } },
  ];
  await patchSpec(scene, scope, { exceptions });
  return `give ${POLICY_NAMES[scope]} the exceptions ${JSON.stringify(exceptions)}`;
}

/** The first two pods stay, so that there is always one with a label and one without. */
export async function changePods(scene: Scene): Promise<string> {
  const names = [...scene.pods.keys()];
  if (scene.draw(2) === 0) {
    const name = pick(scene.draw, names);
    await restartContainer(scene, name);
    return `restart the container of ${name}`;
  }
  if (names.length < MAX_PODS)
    return `start ${await startPod(scene, scene.draw(2) === 0 ? POLICY_NAMES.workload : undefined)}`;
  const name = names.at(-1) ?? '';
  await stopPod(scene, name);
  return `stop ${name}`;
}

async function patchSpec(scene: Scene, scope: Scope, spec: object): Promise<void> {
  beginChange(scene);
  await mergePatch(scene.cluster.client, `${collectionOf(scene, scope)}/${POLICY_NAMES[scope]}`, { spec });
}

function collectionOf(scene: Scene, scope: Scope): string {
  return scope === 'cluster' ? CLUSTER_POLICIES : policiesPath(scene);
}
