import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import {
  isEnforcedCopy,
  isImplicit,
  isProductPod,
  isTrial,
} from '@runtime-enforcer/api/policy/applied-policies';
import { type Command, plugin } from '../base/command.ts';
import { prose, type Prose } from '../base/prose.ts';
import { findDebugAccess } from '../explain/debug-container.ts';
import { readLatestInitStart } from '@runtime-enforcer/api/policy/init-runs';
import { describeLink, recordsOf } from '../evidence/links.ts';
import { toCallFacts, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { execCaller, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { handlerCommandsOf } from '@runtime-enforcer/api/resources/handler-commands';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { objectNameError } from '@runtime-enforcer/api/schema/kubernetes-name';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { parseWith } from '@runtime-enforcer/api/schema/validators';
import type { FileFacts } from '@runtime-enforcer/api/resources/file-state';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { mayStandFor } from '@runtime-enforcer/api/shell/redaction-mark';
import { describeAnswer, type ExecDecision, decideExec } from '../explain/exec-decision.ts';
import {
  type ContainerEvent,
  imagesOf,
  otherImageName,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { PodWorkload, WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { ExecQuery, PodVolume } from '../explain/known-file.ts';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { NamespaceEvidence, type ViolationEvidence } from '../evidence/violation-evidence.ts';
import { escapeLine, type Line, type Message } from '../base/line.ts';
import { parseExecutableArgument } from '../base/executable-argument.ts';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { labelsOf, type Pod } from '../base/kube-types.ts';
import { PluginError, UsageError, validValue } from '../base/plugin-error.ts';
import type { RunCommand, CommandContext } from '../cluster/command-context.ts';
import { nodeOf } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  ignoreForbidden,
  objectAt,
  PODS,
  POLICIES,
  policyOf,
  UNREADABLE_REMEDY,
} from '../cluster/objects.ts';
import { containerNames, splitTypeAndName } from '../cluster/workloads.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { findSelectedExclusion, uncheckedReason } from '../model/pod-protection.ts';
import { findInitFilling, mountOf } from '../model/pod-volumes.ts';
import { formatBranches } from '../output/paragraphs.ts';
import type { NamespacePods } from '../views/advice/attack-response.ts';
import { describeFoundRunning, describeGaps } from '../views/violations/undenied-runs.ts';
import { formatEvidence } from '../views/violations/violation-evidence.ts';
import {
  adviseOnNeed,
  listAllowCommands,
  type StoredAdvice,
  toBranches,
} from '../views/advice/next-steps.ts';
import { adviseOnDeniedCommand } from '../views/advice/denied-command.ts';
import { describeDebugAccess } from '../views/advice/violation-remedies.ts';
import { findWorkloadPod, resolveWorkload } from '../model/workload-names.ts';
import { findWorkloadOf, readPodOwners } from '../cluster/pod-owners.ts';
import { printLine, type Terminal } from '../base/terminal.ts';
import { isReadable, mayBindAnyPod } from '@runtime-enforcer/api/resources/policy-outline';
import type { Advice } from '../advice/adviser.ts';
import { describeRecentlyDisplaced } from '../views/violations/displaced-violations.ts';
import { adviseOnRelease, withoutRecording } from '../views/advice/release-steps.ts';
import { adviseOnRenamedContainer } from '../views/advice/renamed-container.ts';
import { adviseNow } from '../advice/present-advice.ts';
import { findDeniedReleases } from '../model/release-history.ts';
import { parseUncheckedStart } from '@runtime-enforcer/api/resources/container-event';
import { findAgents } from '../cluster/agent-standings.ts';
import { listPolicies } from '../cluster/policy-lookup.ts';
import { findContainerEvents } from '../model/container-events.ts';
import { listPodsByName, PODS_AND_OBJECTS, readNamespace } from '../model/namespace-reader.ts';

/**
 * Matches the paths of memory files and deleted files, such as `/memfd:x` and `/tmp/x (deleted)`. A violation can have
 * such a path, but an allow-list cannot.
 */
const UNLISTABLE = /^\/memfd:|^\/.* \(deleted\)$/;
const DEFAULT_CONTAINER = 'kubectl.kubernetes.io/default-container';

const NOTHING_TO_DO = {
  evidence: undefined,
  pods: undefined,
  nextSteps: [],
  allowCommands: [],
  storedSteps: [],
  releaseSteps: [],
  renameSteps: [],
};

/** The exec that the user asks `explain` about. */
interface Question extends ExplainedPod {
  readonly container: string;
  readonly path: string;
  readonly caller: string | undefined;
  readonly command: readonly string[];
}

interface Explanation {
  readonly exec: ExecQuery;
  readonly verdict: ExecDecision;
  /**
   * Warnings that the program may have run whatever the policy says. Either an agent found the program already running
   * in the container, or the container's execs were not checked for a time.
   */
  readonly undenied: readonly string[];
  /**
   * What the violations in the policies' statuses show about the exec that the user asked about. It is undefined if the
   * exec is allowed, or if no such violation was recorded.
   */
  readonly evidence: ViolationEvidence | undefined;
  /** The pods of the namespace. They are fetched only if `evidence` is set. */
  readonly pods: NamespacePods;
  /** For each policy that does not allow the exec, the changes to that policy that would allow the exec. */
  readonly nextSteps: readonly Advice[];
  readonly allowCommands: readonly Command[];
  /**
   * The policy changes that would allow the recorded violations in `evidence`. They can differ from `nextSteps`, which
   * concerns only the one exec that the user asked about.
   */
  readonly storedSteps: readonly StoredAdvice[];
  readonly releaseSteps: readonly Message[];
  /** Advice on the exceptions that would allow the exec if they did not name a container that no longer exists. */
  readonly renameSteps: readonly Message[];
}

/**
 * Implements `explain POD PATH [-- COMMAND]`, which says whether a program would run in a pod, why, and what the user
 * can do about it. The exit code is 3 if the exec would be a violation.
 */
export const explain: RunCommand = async (context, [operand = '', pathText = '', ...command], options) => {
  const { terminal } = context;
  const note = (line: Line) => terminal.note(escapeLine(line));
  const format = parseOutputFormat(options.text('output'), ['table', 'wide', 'json', 'yaml', 'jsonpath']);
  const findPod = parseSubject(operand);
  const path = parsePath(pathText);
  const caller = parseCaller(options.text('caller'));

  const connection = await context.connect();
  const found = await findPod(connection, note);
  const container = containerOf(found.pod, options.text('container'), terminal.note);
  const { exec, events } = await readExec(context, connection, {
    ...found,
    container,
    path,
    caller,
    command,
  });
  // `--changed` can mean that a file was created or that it was modified. For a library, assume that it was created,
  // because applications often unpack new libraries and rarely modify the libraries of the image.
  if (options.flag('changed')) exec.fileState = options.flag('library') ? 'Created' : 'Modified';
  if (options.flag('library')) exec.loadedAs = 'Library';
  const verdict = decideExec(exec);
  const isViolation = verdict.outcome === 'denied' || verdict.outcome === 'reported';
  const response = isViolation ? await findNextSteps(connection, exec, verdict, found.pod) : NOTHING_TO_DO;
  const undenied = [
    ...describeFoundRunning(exec, verdict.resolvedPath),
    ...describeGaps(await listAskedPods(connection, exec, found.pod, events), exec.container, events),
  ];
  const explanation = { exec, verdict, undenied, ...response };
  for (const line of describeRecentlyDisplaced(verdict.basis.objecting, exec.nowMs)) note(`warning: ${line}`);

  if (isDataFormat(format)) {
    printData(terminal, format, toData(explanation));
  } else {
    const isWide = format.kind === 'table' && format.wide;
    printLine(terminal, paintVerdict(verdict, terminal.colors));
    const injections = explanation.storedSteps.flatMap((step) =>
      step.suspicion?.kind === 'injection' ? step.exec : [],
    );
    const evidence =
      response.evidence === undefined ? [] : ['', ...formatEvidence(response.evidence, injections)];
    const steps = isWide ? ['', ...verdict.steps.map(({ question, answer }) => `${question} ${answer}`)] : [];
    for (const line of [...undenied, ...evidence, ...steps]) printLine(terminal, escapeLine(line));
    if (!isWide) note('To see each step of the decision, add -o wide.');
    for (const line of adviceOn(explanation, found.pod, connection.namespace)) note(line);
    for (const line of adviceOnProblem(verdict, nodeOf(found.pod))) note(line);
  }
  return isViolation ? EXIT_FINDING : EXIT_OK;
};

function parsePath(text: string): string {
  const path = UNLISTABLE.test(text) ? text : parseExecutableArgument(text);
  // Policies compare resolved paths. In practically every image /var/run is a link to /run, so the link can be resolved
  // without seeing the image. That does not hold for other links, such as /bin.
  return path.replace(/^\/var\/run\//, '/run/');
}

/** Fetches what is needed to decide the exec: the policies, and the state of the container and of its node. */
async function readExec(
  { terminal, now }: CommandContext,
  connection: Connection,
  { pod, podWorkload, workload, container, path, caller, command }: Question,
): Promise<{ exec: Writable<ExecQuery>; events: readonly ContainerEvent[] | undefined }> {
  const { reader, namespace } = connection;
  const labels = labelsOf(pod);
  const nodeName = nodeOf(pod);
  const [policies, { agentNodes, productNamespaces, outage }, events] = await Promise.all([
    readPolicies(connection, labels.get(POLICY_LABEL), terminal.note),
    findAgents(reader),
    findContainerEvents(reader, namespace),
  ]);
  const running = pod.status?.containerStatuses?.find(
    ({ name, state }) => name === container && state?.running,
  );
  const exec = {
    labels,
    isProductPod: isProductPod({ namespace, labels }, productNamespaces),
    nowMs: now().getTime(),
    image: new Map(imagesOf(pod)).get(container),
    otherImage: otherImageName(pod, container),
    podName: pod.metadata.name,
    podWorkload,
    workload,
    node: nodeName === '' ? undefined : { name: nodeName, hasReadyAgent: agentNodes?.has(nodeName) },
    selectedExclusion: findSelectedExclusion(pod),
    outage,
    container,
    containerId: workload ? undefined : running?.containerID,
    unchecked: uncheckedReason(pod, container, events),
    areEventsHidden: events === undefined,
    path,
    caller,
    command: command.length === 0 ? undefined : command,
    volume: volumeOf(pod, container, path),
    policies,
  };
  return { exec, events };
}

/** Returns the pod, or all pods of the workload that the user has named if any container has started unchecked. */
async function listAskedPods(
  { reader, namespace }: Connection,
  { workload }: ExecQuery,
  pod: Pod,
  events: readonly ContainerEvent[] = [],
): Promise<readonly Pod[]> {
  if (workload === undefined || events.every((event) => parseUncheckedStart(event) === undefined))
    return [pod];
  const listed = await readNamespace(reader, namespace, PODS_AND_OBJECTS);
  return listed.pods === undefined ? [pod] : listed.workload(workload).allPods;
}

function volumeOf({ spec, status }: Pod, container: string, path: string): PodVolume | undefined {
  const mount = mountOf(spec, container, path);
  if (mount === undefined) return undefined;
  const filling = findInitFilling(spec, mount)?.kind;
  return {
    isReadOnly: mount.isReadOnly,
    initMedium: filling && (filling === 'inMemory' ? 'memory' : 'disk'),
    initStartedMs: readLatestInitStart(spec ?? {}, status ?? {}),
  };
}

async function findNextSteps(
  { reader, namespace }: Connection,
  { podName, path, policies: neighbours }: ExecQuery,
  { basis, resolvedPath }: ExecDecision,
  pod: Pod,
): Promise<Omit<Explanation, 'exec' | 'verdict' | 'undenied'>> {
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
  return {
    storedSteps,
    releaseSteps: isUnknown ? (await findDeniedReleases(reader, storedSteps)).flatMap(adviseOnRelease) : [],
    renameSteps: nextSteps.flatMap((step) =>
      adviseOnRenamedContainer(step, pod, workloads.workloadOfRecord(exec)),
    ),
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

function toData({ exec, verdict, undenied, allowCommands }: Explanation): Record<string, unknown> {
  const { basis, ...fields } = verdict;
  return {
    pod: exec.podName,
    container: exec.container,
    path: exec.path,
    ...fields,
    violates: basis.objecting.map(({ metadata }) => metadata.name),
    remedies: allowCommands,
    warnings: undenied.length > 0 ? undenied : undefined,
  };
}

function paintVerdict(verdict: ExecDecision, { green, red, yellow }: Terminal['colors']): string {
  const text = escapeUnprintable(describeAnswer(verdict));
  if (verdict.answer === 'denied') return red(text);
  const needsAttention =
    verdict.answer === 'notConfirmed' ||
    verdict.basis.objecting.length > 0 ||
    verdict.outcome === 'unbound' ||
    isNodeExcluded(verdict);
  return needsAttention ? yellow(text) : green(text);
}

function isNodeExcluded({ basis: { enforcementProblem } }: ExecDecision): boolean {
  return enforcementProblem?.kind === 'unsupported' || enforcementProblem?.kind === 'deselected';
}

function* adviceOn(explanation: Explanation, pod: Pod, namespace: string): Generator<Line> {
  const { exec, verdict, evidence, nextSteps, allowCommands, releaseSteps, renameSteps } = explanation;
  const { podName, container, path, policies } = exec;
  yield* remarksOn(verdict, path);
  if (exec.volume?.initMedium === 'memory' && verdict.basis.objecting.length > 0)
    yield 'note: init containers fill this volume, but initFiles covers only an emptyDir on disk. Remove "medium" from the volume';
  // Explain how to debug the container only if the pod really exists. `pod` can also be made up from a pod template, or
  // from the violations of a deleted pod. It then has no UID.
  const podExists = pod.metadata.uid !== undefined;
  if (verdict.outcome === 'denied' && podExists && mayBeKubectlExec(verdict.basis.file, pod)) {
    const subject = { labels: exec.labels, isProductPod: exec.isProductPod === true, nowMs: exec.nowMs };
    yield* describeDebugAccess(findDebugAccess(subject, policies), { namespace, podName, container });
  }
  const advised = releaseSteps.length > 0 ? nextSteps.map(withoutRecording) : nextSteps;
  const need = [...adviseOnNeed(advised, 'explain', allowCommands), ...releaseSteps];
  if (evidence !== undefined) {
    const { storedSteps, pods } = explanation;
    const ofCommand = verdict.outcome === 'denied' ? adviseOnDeniedCommand(nextSteps) : undefined;
    yield* formatBranches(toBranches(evidence, storedSteps, [...renameSteps, ...(ofCommand ?? need)], pods));
    return;
  }
  const suspicion = nextSteps.find((step) => step.suspicion !== undefined)?.suspicion;
  const caution = `No violation is stored for this exec. If one occurs, it may be an attack, because ${suspicion?.why ?? ''}.`;
  if (suspicion !== undefined) yield { text: caution };
  yield* [...renameSteps, ...need];
}

function* adviceOnProblem(verdict: ExecDecision, nodeName: string): Generator<Prose> {
  if (verdict.basis.enforcementProblem?.kind.startsWith('override') === true)
    yield `An override on the node has replaced the mode of the policy. To end the override, run "agent override --mode clear" in the agent's pod on node ${nodeName}.`;
  if (verdict.answer === 'notConfirmed' && !isNodeExcluded(verdict))
    yield prose`To see why the node has not confirmed the rules: ${plugin`doctor`}`;
}

function* remarksOn({ basis, sameName, resolvedPath }: ExecDecision, path: string): Generator<string> {
  const { link, objecting, libraryRecord } = basis;
  const ofLink = describeLink(path, link);
  if (ofLink !== undefined && (objecting.length > 0 || resolvedPath !== path)) yield `note: ${ofLink}`;
  else if (sameName.length > 0)
    yield `note: the allow-list has ${sameName.join(', ')}; if ${path} is a symbolic link to such a path, run explain with that path`;
  if (libraryRecord !== undefined)
    yield `note: violation ${libraryRecord.id} is about loading this file as a library; add --library to explain that`;
}

interface ExplainedPod {
  readonly pod: Pod;
  /** The workload that the pod belongs to. It is undefined if the pod no longer exists. */
  readonly podWorkload?: PodWorkload;
  /** The workload that the user asked about, such as `deploy/web`. It is absent if the user named a pod. */
  readonly workload?: WorkloadReference;
}

/**
 * Validates the POD operand of `explain`, and returns a function that fetches the pod. Throws a UsageError for an
 * invalid operand. If the operand names a workload, the function returns its newest scheduled pod, or else its pod
 * template or an unscheduled pod. If the pod or workload no longer exists, the function tries {@link recallPod}.
 */
function parseSubject(operand: string) {
  const podName = operand.replace(/^(pod|pods|po)\//, '');
  const isWorkload = podName.includes('/');
  if (isWorkload) splitTypeAndName(operand);
  else if (objectNameError(podName, []) !== undefined)
    throw new UsageError(`invalid pod name ${quote(podName)}`);
  return async (connection: Connection, note: (line: string) => void): Promise<ExplainedPod> => {
    if (isWorkload) {
      try {
        const { pod, podWorkload } = await findWorkloadPod(connection, operand);
        return { pod, podWorkload, workload: podWorkload };
      } catch (error) {
        if (!(error instanceof PluginError)) throw error;
        const workload = await resolveWorkload(operand, () => Promise.resolve(connection));
        const isOwn = (each: ViolationRecord) =>
          each.workloadKind === workload.kind && each.workloadName === workload.name;
        const pod = await recallPod(connection, operand, isOwn, note);
        if (pod === undefined) throw error;
        return { pod, workload };
      }
    }
    const { find, get } = objectAt(connection, { ...PODS, kind: 'Pod' }, podName);
    const pod = await find();
    const isOwn = (each: ViolationRecord) => each.podName === podName;
    if (pod === undefined)
      return { pod: (await recallPod(connection, `pod ${podName}`, isOwn, note)) ?? (await get()) };
    return { pod, podWorkload: findWorkloadOf(pod, await readPodOwners(connection.reader, [pod])) };
  };
}

/**
 * Builds a stand-in for a pod that no longer exists, from the violations that the policies recorded for that pod. The
 * stand-in has only the pod's name, its policy label and the names of its containers. `isOwn` selects the pod's
 * violations. Returns undefined if there are none.
 */
async function recallPod(
  connection: Connection,
  title: string,
  isOwn: (record: ViolationRecord) => boolean,
  note: (line: string) => void,
): Promise<Pod | undefined> {
  const found = (await readPolicies(connection, undefined, () => undefined)).flatMap((policy) =>
    recordsOf(policy)
      .filter(isOwn)
      .map((record) => ({ ...record, policy })),
  );
  const name = found[0]?.podName;
  if (name === undefined) return undefined;
  note(
    `warning: ${title} no longer exists, so its labels are unknown. The answer considers a policy that a label had bound only if that policy has a violation of the pod`,
  );
  const own = found.find(({ policy }) => !isImplicit(policy))?.policy.metadata.name;
  const names = new Set(found.map(({ containerName }) => containerName));
  const labels = own === undefined ? {} : { [POLICY_LABEL]: own };
  return { metadata: { name, labels }, spec: { containers: Array.from(names, (each) => ({ name: each })) } };
}

function parseCaller(text: string | undefined): string | undefined {
  if (text === undefined) return undefined;
  return validValue(parseWith(execCaller, text), (problems) => new UsageError(`--caller: ${problems}`));
}

/**
 * Returns whether the exec may have come from `kubectl exec`. The container runtime is also the caller of probes and
 * lifecycle hooks, so an exec whose command matches one of those does not count.
 */
function mayBeKubectlExec(exec: RecordedExec, pod: Pod): boolean {
  const { caller, command } = toCallFacts(exec);
  const handlers = handlerCommandsOf(containersOf(pod.spec).get(exec.containerName));
  return (
    caller === RUNTIME &&
    !handlers.values().some((each) => command !== undefined && mayStandFor(command, each))
  );
}

/**
 * Returns the policies of the namespace. If the user may not list them, returns only the policy called `named`. Throws
 * a PluginError if a policy that may apply to the pod cannot be parsed.
 */
async function readPolicies(
  { reader, namespace }: Connection,
  named: string | undefined,
  note: (line: string) => void,
): Promise<readonly WorkloadPolicy[]> {
  const policies = await listPolicies(reader, namespace).catch(ignoreForbidden);
  if (policies !== undefined) {
    for (const policy of policies.filter((each) => !isReadable(each))) {
      const cause = policy.unreadable?.cause ?? '';
      if (policy.metadata.name === named || isImplicit(policy) || mayBindAnyPod(policy))
        throw new PluginError(`the answer is not confirmed: ${cause}`, UNREADABLE_REMEDY);
      note(escapeUnprintable(`warning: ${cause}. That policy does not apply to this pod`));
    }
    return policies.filter(isReadable);
  }
  note(
    "warning: you may not list policies, so the namespace's default and policies for all pods are not considered",
  );
  if (named === undefined || objectNameError(named, []) !== undefined) return [];
  const object = await objectAt({ client: reader, namespace }, POLICIES, named).find();
  return object === undefined ? [] : [policyOf(object)];
}

function containerOf(pod: Pod, wanted: string | undefined, note: (line: string) => void): string {
  const names = containerNames(pod);
  if (wanted !== undefined) {
    if (names.includes(wanted)) return wanted;
    throw new PluginError(
      `container ${quote(wanted)} not found in pod ${quote(pod.metadata.name)}`,
      `valid containers: ${names.map(escapeUnprintable).join(', ')}`,
    );
  }
  const annotated = pod.metadata.annotations?.[DEFAULT_CONTAINER];
  const main = pod.spec?.containers.map(({ name }) => name) ?? [];
  const chosen = main.find((name) => name === annotated) ?? main[0];
  if (chosen === undefined) throw new PluginError(`pod ${quote(pod.metadata.name)} has no containers`);
  if (names.length > 1) {
    note(escapeUnprintable(`Defaulted container ${chosen} out of: ${names.join(', ')} (select one with -c)`));
  }
  return chosen;
}
