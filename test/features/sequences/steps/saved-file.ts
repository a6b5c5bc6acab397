import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { readStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { APPLICATIONS, CLUSTER_POLICY } from '../applications.ts';
import { runChecked } from '../checked-command.ts';
import { listPolicies } from '../intent.ts';
import type { StepKind, World } from '../world.ts';
import { formatLogLine } from '../../../harness/memory-cluster/cluster-parts.ts';

const createFiles = (): KubeObject[] => [];

/** Somebody saves `kubectl get -o yaml` during an opening. The file is applied later, and never unseen. */
export const SAVED_FILE: StepKind = {
  weight: 4,
  async run(world, random) {
    const files = world.state(createFiles);
    if (files.length === 0) {
      const [first, second] = [random.pick(APPLICATIONS), random.pick(APPLICATIONS)];
      const unprotect = ({ namespace, name }: typeof first, end: string) =>
        runChecked(world, `unprotect deploy/${name} -n ${namespace} --for ${end}`.split(' '));
      await unprotect(first, '1h --reason test');
      const policies = listWritten(world);
      if (policies.length === 0) return;
      const saved = toFile(random.pick(policies));
      world.note(`${saved.kind} ${saved.metadata.name} is saved in a file`);
      files.push(saved);
      await unprotect(first, '0');
      if (random.below(2) === 0) await unprotect(second, '2h --reason another');
      if (random.below(2) === 0) return;
      await world.pause();
    }
    await apply(world, random.pick(files));
  },
};

async function apply(world: World, file: KubeObject): Promise<void> {
  const { cluster } = world;
  const { name, namespace } = file.metadata;
  world.note(`the saved file of ${file.kind} ${name} is applied`);
  const listOpenings = () =>
    listWritten(world)
      .filter(({ metadata }) => metadata.name === name && metadata.namespace === namespace)
      .flatMap(({ metadata }) => readStoredExceptions(metadata).exceptions)
      .filter((each) => isTemporaryMonitor(each) && Date.parse(each.until ?? '') > Date.now())
      .map(({ namespace: place, workload, until }) => JSON.stringify([place, workload, until]));
  const before = new Set(listOpenings());
  const loggedLines = cluster.log.length;
  let warnings: readonly string[] = [];
  await world.tryWrite(async () => (warnings = await cluster.apply(file)));
  // Warnings and Events need the controller.
  if (world.isDisturbed) return;
  const isChanged = before.symmetricDifference(new Set(listOpenings())).size > 0;
  if (isChanged !== warnings.some((each) => /^this write \w+ temporary monitor mode /.test(each)))
    world.report('the warnings for a file contradict what it does to openings', ...before, ...warnings);
  await world.pause();
  const isRecorded = cluster.log
    .slice(loggedLines)
    .some((line) => /exception (granted|extended|withdrawn)/.test(formatLogLine(line)));
  if (isChanged && !isRecorded) world.report('a file has changed an opening without a record', ...warnings);
}

/** The policies that users write. */
function listWritten({ cluster }: World): KubeObject[] {
  const own = listPolicies(cluster).filter(
    ({ metadata }) => metadata.labels?.[CLUSTER_POLICY_LABEL] === undefined,
  );
  const ofCluster = cluster.clusterPolicy(CLUSTER_POLICY);
  return ofCluster === undefined ? own : [...own, ofCluster];
}

/** Without the fields that would make the API server refuse the file. */
function toFile({
  apiVersion,
  kind,
  metadata: { name, namespace, labels, annotations },
  spec,
}: KubeObject): KubeObject {
  return JSON.parse(
    JSON.stringify({ apiVersion, kind, metadata: { name, namespace, labels, annotations }, spec }),
  ) as KubeObject;
}
