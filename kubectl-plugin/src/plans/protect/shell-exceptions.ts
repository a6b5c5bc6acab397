// The part of `protect --restrict` that suggests an exception for each application that was seen to start a shell.
import { readLearnedCalls } from '@runtime-enforcer/api/learning/learned-calls';
import { proposalWorkload } from '@runtime-enforcer/api/learning/promotion';
import { findLearnedStarts, toReportedStart, type ShellStart } from '../../evidence/shell-starts.ts';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { isMultiCall } from '@runtime-enforcer/api/shell/known-programs';
import { PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isEnabled, joinSettings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { advise, type AdvisedExec, type Advice } from '../../advice/adviser.ts';
import { findOmission } from '../../advice/bulk-allowance.ts';
import { findApplied, type Option } from '../../advice/outlets.ts';
import { AFTER_ALL_ENDS } from '@runtime-enforcer/api/policy/effective-rules';
import { narrowestScope } from '../../evidence/narrow-scope.ts';
import { indentLine, type Message } from '../../base/line.ts';
import { confirm, type Note } from '../../base/terminal.ts';
import { counted } from '../../output/named.ts';
import { workloadKeyOf } from '../../model/workload-rows.ts';
import { detachShellCommands } from '../../rules/only-container.ts';
import { namespacedExceptions } from '../../rules/policy-exceptions.ts';
import type { Plan } from '../plan.ts';
import type { PreviewTarget } from '../policies/protection-preview.ts';
import { adviseOnRecording } from '../../views/advice/next-steps.ts';
import { describeCovered, describeSuggestions } from '../../views/advice/shell-suggestions.ts';
import { settingsCommand } from '../../views/advice/violation-remedies.ts';
import { type Namespace, refOfProposal } from '../../model/namespace.ts';
import { findShellSuggestions, rulesFor, type ShellSuggestion } from '../../advice/present-advice.ts';

const PLACE = 'preview of --restrict';

export interface SuggestionRequest {
  /**
   * The namespaces to check, each with the policy that will deny shells there. The commands that the plugin suggests
   * refer to that policy by its name.
   */
  readonly targets: readonly PreviewTarget[];
  /** Whether the user gave `--allow-learned`, which accepts the suggested exceptions without a question. */
  readonly isAccepted: boolean;
}

/** A start of a shell that learning or a violation has recorded. */
type Evidence = ShellStart & AdvisedExec;

interface PlacedOffer extends ShellSuggestion {
  /**
   * The exception to write if the user accepts this suggestion. It is undefined if the plugin writes nothing by itself,
   * and only prints a command that the user can run.
   */
  readonly exception: PolicyException | undefined;
}

interface UnseenWorkload {
  readonly title: string;
  readonly isPromoted: boolean;
}

/**
 * Returns a plan that lists the applications that were seen to start a shell, and asks whether to write exceptions for
 * them. The plan then continues with `makePlan`, which receives the accepted exceptions.
 */
export function suggestShellExceptions(
  { targets, isAccepted }: SuggestionRequest,
  makePlan: (exceptions: readonly PolicyException[]) => Promise<Plan>,
): Plan {
  const isMonitoring = targets.every(({ policy }) => policy.spec.mode === 'monitor');
  const offers: PlacedOffer[] = [];
  const ofPolicies: PlacedOffer[] = [];
  const exceptions: PolicyException[] = [];
  const unseen: UnseenWorkload[] = [];
  for (const target of targets) {
    const { namespace } = target;
    const promoted = listPromoted(namespace.policies);
    const current = toOffers(target, [
      ...findLearned(namespace, namespace.proposals),
      ...findReported(target),
    ]);
    const isNew = (offer: PlacedOffer) =>
      !current.some((each) => describeCovered(each) === describeCovered(offer));
    offers.push(...current);
    const stored = namespacedExceptions(target.policy);
    for (const { exception } of current)
      if (exception !== undefined) exceptions.push(...detachShellCommands(exception, stored, namespace));
    // Shells that are known only from an already promoted policy are listed, but never get an exception automatically.
    // What that policy recorded may be much older than the workload's present image.
    for (const offer of toOffers(target, findLearned(namespace, promoted)).filter(isNew))
      ofPolicies.push({ ...offer, exception: undefined });
    unseen.push(...findUnseen(namespace, promoted));
  }

  // Users paste the commands of a preview. So the rule that allows every shell command is shown only if the user has
  // asked for exceptions, and would otherwise miss one.
  const offersAnyCommand = isAccepted;
  const describe = (some: readonly PlacedOffer[]) =>
    describeSuggestions(some, PLACE, (offer) => adviseOnOffer(offer, { offersAnyCommand })).map(indentLine);
  const notes: Note[] = [];
  if (offers.length > 0) notes.push('These applications were seen to start a shell themselves:');
  notes.push(...describe(offers));
  if (ofPolicies.length > 0)
    notes.push(
      'These applications started a shell before their proposals were promoted. This command writes no exception for them, so check whether they still need a shell:',
    );
  notes.push(...describe(ofPolicies));
  const steps = [...offers, ...ofPolicies].flatMap((offer) => offer.steps);
  notes.push(
    ...adviseOnRecording(steps.filter(isForCluster), PLACE),
    ...describeUnseen(unseen, { isMonitoring }),
  );
  return {
    notes,
    async decide(terminal, mayAsk) {
      if (exceptions.length === 0 || isAccepted) return await makePlan(exceptions);
      if (mayAsk && (await confirm(terminal, 'Write these exceptions?'))) return await makePlan(exceptions);
      const plan = await makePlan([]);
      const later =
        'The command "protect" writes no exception. After it has finished, you can add exceptions with the commands above.';
      return { ...plan, notes: [later, ...(plan.notes ?? [])] };
    },
  };
}

function findLearned(namespace: Namespace, proposals: readonly WorkloadPolicyProposal[]): Evidence[] {
  const evidence: Evidence[] = [];
  for (const proposal of proposals) {
    const { ref, specs } = namespace.workload(refOfProposal(proposal));
    const workload = proposalWorkload(proposal) && ref;
    for (const container of proposal.spec.rulesByContainer.keys()) {
      const observations = proposal.status?.observations.filter((each) => each.containerName === container);
      const image = observations?.flatMap(({ images = [] }) => images).at(-1);
      const place = {
        workloadKind: workload?.kind ?? '',
        workloadName: workload?.name ?? '',
        image: image ?? '',
      };
      for (const start of findLearnedStarts(proposal, container, specs[0]?.spec))
        evidence.push({ ...namespace.place({ ...start, ...place }), isLearned: true });
    }
  }
  return evidence;
}

/** Returns the execs that monitor mode has reported in the namespace's trial, or in the policy if there is no trial. */
function findReported({ namespace, policy }: PreviewTarget): Evidence[] {
  const { policies } = namespace;
  const witness =
    policies.find(isTrial) ?? policies.find(({ metadata }) => metadata.name === policy.metadata.name);
  if (witness === undefined) return [];
  const reported = (witness.status?.violations ?? []).filter(({ action }) => action === 'monitor');
  return reported.map((record) =>
    namespace.place({ ...record, ...toReportedStart(record, witness.status?.violations ?? []) }),
  );
}

/**
 * Suggests exceptions for the shells that applications have started in a namespace. Workloads with the same sidecar
 * share one exception. A shell that a temporary exception allows gets a suggestion too, because the application still
 * needs the shell after that exception has ended.
 */
function toOffers(
  { policy, namespace: { policies } }: PreviewTarget,
  evidence: readonly Evidence[],
): PlacedOffer[] {
  const future = { metadata: policy.metadata, spec: policy.spec };
  const steps = advise({ policy: future, policies, nowMs: AFTER_ALL_ENDS }, withoutDoubles(evidence));
  const offers = findShellSuggestions(steps).filter(({ entries }) => !entries.every(mayFitListedTexts));
  return offers.map((offer) => {
    const { container, scope } = offer;
    const applied = offer.steps.flatMap((step) => findAccepted(step) ?? []);
    const executables = joinSettings({}, ...applied.map(({ settings }) => settings));
    const served = offer.steps.filter((step) => findAccepted(step) !== undefined);
    const reason = describeCallers(served.length > 0 ? served : offer.steps);
    const exception = { namespace: policy.metadata.namespace, ...scope, container, executables, reason };
    return { ...offer, policy, reason, exception: applied.length > 0 ? exception : undefined };
  });
}

/** Returns the change that `--allow-learned` or the answer yes makes for one start of a shell, if there is one. */
function findAccepted(step: Advice): Option | undefined {
  const option = findApplied(step.options, PLACE);
  return option && findOmission(step, option) === undefined ? option : undefined;
}

/**
 * Returns the `reason` for an exception, such as "/usr/bin/node was seen to start a shell". Several callers are only
 * counted, as in "3 programs were seen to start a shell".
 */
function describeCallers(steps: readonly Advice[]): string {
  const callers = [...new Set(steps.map(({ exec }) => exec.caller ?? 'a program'))];
  const subject = callers.length === 1 ? `${callers.join('')} was` : `${callers.length} programs were`;
  return `${subject} seen to start a shell`;
}

function mayFitListedTexts({ kind, lastResort }: ShellSuggestion['entries'][number]): boolean {
  return kind === 'recordedSince' || (kind === 'unrecorded' && lastResort === undefined);
}

/**
 * Removes duplicates where both learning and a violation have recorded the same exec of a shell. Normally the record
 * from learning is kept. The violations are kept instead if they include the shell command and count more execs.
 */
function withoutDoubles(evidence: readonly Evidence[]): Evidence[] {
  const keyOf = (each: Evidence) =>
    JSON.stringify([
      each.containerName,
      narrowestScope(each),
      each.executablePath,
      each.caller,
      each.arguments,
      each.argumentsTruncated === true,
    ]);
  const countOf = (some: readonly Evidence[]) => some.reduce((sum, { count }) => sum + count, 0);
  return [...Map.groupBy(evidence, keyOf).values()].flatMap((equal) => {
    const { learned = [], reported = [] } = Object.groupBy(equal, ({ isLearned }) =>
      isLearned ? 'learned' : 'reported',
    );
    const hasText = equal.some((each) => each.arguments !== undefined);
    return learned.length === 0 || (hasText && countOf(reported) > countOf(learned)) ? reported : learned;
  });
}

function isForCluster({ options }: Advice): boolean {
  return options.some(({ extent }) => extent === 'cluster');
}

function adviseOnOffer(
  { policy, steps, container, scope, reason }: PlacedOffer,
  { offersAnyCommand }: { readonly offersAnyCommand: boolean },
): Message[] {
  const advice: Message[] = [];
  const textless = steps.filter(
    ({ entry }) => entry?.kind === 'unrecorded' || entry?.kind === 'recordedSince',
  );
  if (textless.some(({ exec }) => isMultiCall(exec.executablePath)))
    advice.push({
      text: 'The executable that was counted as a shell contains many tools, as BusyBox does, and may not have run as a shell. The workload needs an exception only if a violation is reported.',
    });
  const [first] = textless;
  const isRecorded =
    first !== undefined && isEnabled(rulesFor(policy, first.exec).executables, 'violationArguments');
  if (isRecorded && textless.some(({ entry }) => entry?.kind === 'unrecorded'))
    advice.push({
      text: 'Arguments are being recorded in this container. When it next starts a shell, "violations" shows the shell command.',
    });
  if (first !== undefined && !isRecorded && !isForCluster(first))
    advice.push(...adviseOnRecording([first], PLACE));
  if (steps.some((step) => findApplied(step.options, PLACE) !== findAccepted(step)))
    advice.push({
      text: 'Some of these shell commands may be part of an attack, so "protect" writes no exception for those. Check each shell command before you run the command above.',
    });
  // For some shells, the same rule is already printed below the shell command, as the last resort.
  const unprinted = steps.filter(({ options }) => options.every(({ kind }) => kind !== 'lastResort'));
  const open = unprinted.flatMap(({ options }) => options.filter(({ kind }) => kind === 'learnedShell'));
  if (offersAnyCommand && open.length > 0) {
    const costs = [...new Set(open.flatMap((option) => option.costs))].join(' and ');
    const settings = joinSettings({}, ...open.map((option) => option.settings));
    advice.push({
      text: `No narrow rule can allow this shell, so "protect" writes no exception for it. To allow the shell anyway, run the following command. The risk is that ${costs}:`,
      commands: [settingsCommand(policy, container, settings, scope, reason)],
    });
  }
  return advice;
}

/** Returns the workloads for which learning has recorded no callers, so it is unknown whether they start shells. */
function findUnseen(
  { proposals, activeWorkloads }: Namespace,
  promoted: readonly WorkloadPolicyProposal[],
): UnseenWorkload[] {
  const seen = new Set(
    [...proposals, ...promoted]
      .filter(({ status }) => status?.observations.some(({ callers }) => callers))
      .map(workloadKeyOf),
  );
  const promotedKeys = new Set(promoted.map(workloadKeyOf));
  return activeWorkloads
    .filter(({ key, isExempt }) => !seen.has(key) && !isExempt)
    .map(({ key, title }) => ({ title, isPromoted: promotedKeys.has(key) }));
}

function describeUnseen(
  workloads: readonly UnseenWorkload[],
  { isMonitoring }: { readonly isMonitoring: boolean },
): string[] {
  return Array.from(
    Map.groupBy(workloads, ({ isPromoted }) => isPromoted),
    ([isPromoted, some]) => {
      const problem = isPromoted ? 'No policy records who starts a shell in' : 'Learning has no data on';
      const subject = `${problem} ${counted(some.length, 'workload')}`;
      if (isMonitoring) return `${subject}. Monitor mode will report any shell that those workloads start.`;
      return `${subject}: ${some.map(({ title }) => title).join(', ')}`;
    },
  );
}

/**
 * Rebuilds the proposals from which these policies were promoted, because promotion deleted the originals. A rebuilt
 * proposal has observations only if its policy has kept the learned calls.
 */
function listPromoted(policies: readonly WorkloadPolicy[]): WorkloadPolicyProposal[] {
  return policies.flatMap((policy) => {
    const { metadata, spec } = policy;
    const name = metadata.labels.get(PROMOTED_FROM_LABEL);
    if (name === undefined) return [];
    const proposal = { metadata: { ...metadata, name, ownerReferences: [] }, spec };
    const status = readLearnedCalls(policy);
    return status === undefined ? proposal : { ...proposal, status };
  });
}
