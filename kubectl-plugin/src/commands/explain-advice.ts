// Works out what a user can do about the exec that `explain` was asked about, if that exec is a violation.
import { isEnforcedCopy, isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import type { FileFacts } from '@runtime-enforcer/api/resources/file-state';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { adviseNow } from '../advice/present-advice.ts';
import type { Pod } from '../base/kube-types.ts';
import type { Connection } from '../cluster/connection.ts';
import { NamespaceEvidence } from '../evidence/violation-evidence.ts';
import type { ExecDecision } from '../explain/exec-decision.ts';
import type { ExecQuery } from '../explain/known-file.ts';
import { listPodsByName, PODS_AND_OBJECTS, readNamespace } from '../model/namespace-reader.ts';
import { findDeniedReleases, findImageHistory } from '../model/release-history.ts';
import type { Explanation } from '../views/advice/explanation.ts';
import { listAllowCommands } from '../views/advice/next-steps.ts';
import { adviseOnRelease } from '../views/advice/release-steps.ts';
import { adviseOnRenamedContainer } from '../views/advice/renamed-container.ts';

export const NOTHING_TO_DO = {
  evidence: undefined,
  pods: undefined,
  workload: undefined,
  imageHistory: undefined,
  nextSteps: [],
  allowCommands: [],
  storedSteps: [],
  releaseSteps: [],
  renameSteps: [],
};

export async function findNextSteps(
  { reader, namespace }: Connection,
  { podName, path, policies: neighbours }: ExecQuery,
  { basis, resolvedPath }: ExecDecision,
  pod: Pod,
): Promise<Omit<Explanation, 'namespace' | 'pod' | 'exec' | 'verdict' | 'undenied'>> {
  const { file, objecting, subject, callRecord } = basis;
  // The answer assumes that a file without a recorded state is from the image, whereas the adviser assumes the opposite.
  // For a shell, the adviser would then find no rule that allows the shell command.
  const assumed: FileFacts = file.reason === undefined && isShell(resolvedPath) ? { fileState: 'Image' } : {};
  const exec = {
    ...assumed,
    ...pickOccurrence(callRecord),
    ...file,
    podName: callRecord?.podName ?? podName,
    workloadKind: subject.workload?.kind ?? '',
    workloadName: subject.workload?.name ?? '',
    image: subject.image ?? '',
  };
  const workloads = await readNamespace(reader, namespace, PODS_AND_OBJECTS);
  const placed = workloads.place(exec);

  // `objecting` holds the policies that do not allow the exec. If it holds both a cluster policy and its trial, suggest
  // a change only for the cluster policy. An exception that is added there applies to the trial too.
  const coversTrial = objecting.some(isEnforcedCopy);
  const policies = coversTrial ? objecting.filter((each) => !isTrial(each)) : objecting;
  const nextSteps = policies.flatMap((policy) => adviseNow(policy, neighbours, [placed]));
  // An allow-list must name the target of a symbolic link, and the user's path may be such a link. If no violation
  // reveals the target, it has to be guessed. The only safe guess is the same path below /usr, such as /usr/bin/ls for
  // /bin/ls.
  const targets = resolvedPath === path ? basis.link.possible : [];
  const twin = targets.find((each) => each === `/usr${path}`);
  const isTargetUnknown = targets.length > 0 && twin === undefined;
  const evidence = new NamespaceEvidence(neighbours).find(basis.records);
  const records = (evidence?.records ?? []).map((record) => workloads.place(record));
  const storedSteps = policies.flatMap((policy) => adviseNow(policy, neighbours, records));
  // If the command of a denied shell is unknown, `nextSteps` suggests recording the arguments of violations. Only in
  // that case does `findDeniedReleases` look for a better suggestion. If the denials began with a new version of the
  // workload, it can suggest monitor mode, so that recording the commands needs no further failed rollout.
  const isUnknown = nextSteps.some(({ options }) => options.some(({ kind }) => kind === 'record'));
  const workload = workloads.workloadOfRecord(exec);
  const place = { container: exec.containerName, image: exec.image };
  return {
    workload,
    imageHistory: evidence && (await findImageHistory(reader, workload, place)),
    storedSteps,
    releaseSteps: isUnknown ? (await findDeniedReleases(reader, storedSteps)).flatMap(adviseOnRelease) : [],
    renameSteps: nextSteps.flatMap((step) => adviseOnRenamedContainer(step, pod, workload)),
    evidence,
    pods: evidence && (await listPodsByName(reader, namespace)),
    nextSteps,
    allowCommands: isTargetUnknown ? [] : listAllowCommands(nextSteps, 'explain', twin),
  };
}

/** Returns when a violation was first and last seen, and which users of `kubectl exec` were matched to it. */
function pickOccurrence(record: ViolationRecord | undefined) {
  if (record === undefined) return {};
  const { firstObservedTimestamp, lastObservedTimestamp, matchedUsers = [] } = record;
  return { firstObservedTimestamp, lastObservedTimestamp, matchedUsers };
}
