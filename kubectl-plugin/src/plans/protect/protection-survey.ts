// Checks whether the workloads that `protect cluster` or `protect namespace` affects are ready for protect mode, and
// builds the command's preview from the result.
import { managerOf, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import { isUntilReady } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import type { Note } from '../../base/terminal.ts';
import { describeApplyLimit } from '../../cluster/applied-fields.ts';
import { anyPolicyOf, errorsOf, PROPOSALS } from '../../cluster/objects.ts';
import { describeUnknownDenials } from '../../views/advice/denial-warning.ts';
import { type Denial, forecastPolicy } from '../../forecast/forecast.ts';
import { checkWorkloads, withoutUntilReady } from '../../forecast/workload-readiness.ts';
import { suggestInitFiles } from '../policies/init-files.ts';
import { CONTINUE, type Plan, toWarnings } from '../plan.ts';
import { previewReach, type PreviewTarget } from '../policies/protection-preview.ts';
import {
  describeImageExceptions,
  findStillMonitored,
  planGradualRun,
  type ReadyAfter,
  toGradualRefusal,
  type StillMonitored,
} from '../steps/gradual-protection.ts';
import type { Answers, Evidence, PolicyWrite, ProtectionDraft } from './protection-writes.ts';
import { type PreviewedWorkload, previewReadiness } from './readiness-preview.ts';
import { describeRecordings } from '../rules/recording.ts';
import { describeNextApply } from '../rules/stricter-rules.ts';
import { previewTasks } from '../steps/workload-tasks.ts';

export interface Survey {
  /** The policies to write, including the exceptions that `--ready-after` adds or ends. */
  readonly writes: readonly PolicyWrite[];
  /** Warnings about the data that could not be read. The same warning can occur several times. */
  readonly gaps: readonly string[];
  /**
   * The namespaces in which the command begins to enforce rules that have run in monitor mode before. The field
   * `judged` says which of their workloads are ready for protect mode.
   */
  readonly monitored: ReadonlySet<string>;
  readonly judged: readonly PreviewedWorkload[];
  /**
   * The workloads that the command puts into protect mode although no existing policy has tested the new rules in
   * monitor mode. The field is undefined if that happens in no namespace. If the command replaces another cluster
   * policy, the workloads of that policy can be in `judged` instead.
   */
  readonly untried: readonly PreviewedWorkload[] | undefined;
  /** The workloads that stay in monitor mode because they are not ready. Undefined without `--ready-after`. */
  readonly waiting: StillMonitored | undefined;
  readonly readyAfter: ReadyAfter | undefined;
}

/**
 * Checks each workload whose execs `protect` will begin to deny, to see whether it is ready for protect mode.
 * @throws PluginError if `--ready-after` cannot check the workloads, or would need too many exceptions
 */
export function surveyDraft(
  draft: ProtectionDraft,
  answers: Answers,
  readyAfter: ReadyAfter | undefined,
): Survey {
  const writes = draft.toWrites(answers);
  const gaps = listGaps(targetsOf(writes));
  if (readyAfter !== undefined) refuseRound(writes, gaps);
  const monitored = new Set<string>();
  const judged: PreviewedWorkload[] = [];
  let untried: PreviewedWorkload[] | undefined;
  for (const write of writes) {
    const evidence = readyAfter === undefined ? write.evidence : 'policy';
    if (evidence === undefined) continue;
    for (const target of write.targets) {
      const witness = findWitness(target, evidence);
      const manager = witness && managerOf(witness);
      const isReplaced = manager !== undefined && manager !== write.handle.name;
      const question = {
        policy: readyAfter === undefined ? target.policy : withoutUntilReady(target.policy),
        denials: readyAfter === undefined ? forecastTarget(target) : undefined,
        witness,
        changesRules: evidence !== 'policy' || isReplaced,
        rulesSinceMs: isReplaced ? Infinity : write.rulesSinceMs,
        leastObservedMs: readyAfter?.ms,
      };
      const verdicts = checkWorkloads(target.namespace, question);
      const own = verdicts.map((each) => ({ ...each, target }));
      if (witness === undefined && readyAfter === undefined) {
        untried = [...(untried ?? []), ...own];
      } else {
        monitored.add(target.namespace.name);
        judged.push(...own);
      }
    }
  }
  const survey = { writes, gaps, monitored, judged, untried, readyAfter, waiting: undefined };
  if (readyAfter === undefined) return survey;

  const switched = writes.filter(({ current }) => anyPolicyOf(current).spec.mode === 'monitor');
  const round = planGradualRun(judged, new Set(targetsOf(switched).map(({ namespace }) => namespace.name)));
  const withRound = draft.toWrites({ ...answers, round });
  const policies = targetsOf(withRound).map(({ policy }) => policy);
  return { ...survey, writes: withRound, waiting: findStillMonitored(judged, policies) };
}

function targetsOf(writes: readonly PolicyWrite[]): PolicyWrite['targets'] {
  return writes.flatMap(({ targets }) => targets);
}

function listGaps(targets: readonly PreviewTarget[]): string[] {
  const namespaces = targets.map(({ namespace }) => namespace);
  const gaps = namespaces
    .map(({ forbidden }) => forbidden.filter((plural) => plural !== PROPOSALS.plural))
    .filter((forbidden) => forbidden.length > 0)
    .map((forbidden) => `you may not list ${forbidden.join(', ')}, so the preview is incomplete`);
  if (namespaces.some(({ areProposalsHidden }) => areProposalsHidden))
    gaps.push(
      `you may not list ${PROPOSALS.plural}, so the preview does not include the programs that were learned`,
    );
  const written = targets.flatMap((target) => [findWitness(target, 'policy'), findWitness(target, 'trial')]);
  const errors = [
    ...errorsOf(written.filter((each) => each !== undefined)),
    ...namespaces.flatMap(({ unreadableProposals }) => unreadableProposals),
  ];
  return [...gaps, ...errors.map(({ message }) => describeUnknownDenials(message))];
}

/**
 * Throws a PluginError if `--ready-after` cannot check which workloads are ready. That is so if the rules have not run
 * in monitor mode yet, or if some objects cannot be read. Workloads that cannot be read would get no exception, and so
 * would go to protect mode unchecked.
 */
function refuseRound(writes: readonly PolicyWrite[], gaps: Survey['gaps']): void {
  for (const { verb, handle, current, restartsEvidence } of writes) {
    const { unreadable } = anyPolicyOf(current);
    if (unreadable !== undefined) throw toGradualRefusal(unreadable.cause, 'upgrade the plugin');
    if (verb !== 'update' || restartsEvidence)
      throw toGradualRefusal(
        `${handle.title} has not yet monitored the workloads under these rules`,
        'First run "protect" without --mode and --ready-after, and let the workloads run in monitor mode.',
      );
  }
  if (gaps[0] !== undefined)
    throw toGradualRefusal(
      gaps[0],
      'Run "protect" as a user who may list pods, workloads and proposals, with a plugin that is at least as new as the controller.',
    );
}

/**
 * Returns the existing policy whose violations show what the new policy will deny. Depending on `evidence`, that is the
 * policy of the same name, or the trial's copy in the namespace. Returns undefined if that policy does not exist, or if
 * `evidence` is `none`.
 */
function findWitness(
  { policy, namespace: { policies } }: PreviewTarget,
  evidence: Evidence,
): WorkloadPolicy | undefined {
  if (evidence === 'none') return undefined;
  if (evidence === 'trial') return summarizePolicies(policies).clusterTrial;
  return policies.find(({ metadata }) => metadata.name === policy.metadata.name);
}

function forecastTarget({ namespace, policy }: PreviewTarget): readonly Denial[] {
  return forecastPolicy(namespace, policy);
}

export function previewSurvey(
  survey: Survey,
  { shellTargets, scope }: ProtectionDraft,
): Pick<Plan, 'notes' | 'afterReview' | 'question'> {
  const { writes, gaps, monitored, judged, untried, readyAfter, waiting = new Map() } = survey;
  const targets = targetsOf(writes);
  const context = {
    offersShells: shellTargets !== undefined,
  };
  const tasks = targets
    .filter(({ namespace }) => !monitored.has(namespace.name))
    .flatMap((target) => previewTasks(target, forecastTarget(target), context));
  const isEarly = tasks.length > 0 && writes.some(({ verb }) => verb !== 'update');
  const losses = writes.flatMap((each) => each.losses);
  const applies = writes
    .filter(({ verb }) => verb === 'update')
    .flatMap(({ handle, current, change }) => [
      ...describeNextApply(handle, current, change(current)),
      ...describeApplyLimit(change(current)),
    ]);
  const notes = [
    ...toWarnings(gaps),
    ...previewReadiness(judged, readyAfter && { waiting, readyAfter }, context),
    ...describeImageExceptions(waiting),
    ...previewReach(targets),
    ...tasks,
    ...(isEarly
      ? ['The commands above change the policy that this command creates, so run them afterwards.']
      : []),
    ...suggestInitFiles(targetsOf(writes).map(({ policy }) => policy)),
    ...writes.flatMap((each) => each.notes),
    ...toWarnings([...losses, ...applies]),
    ...toWarnings(
      untried
        ? [
            'these rules have not run in monitor mode, so it is not known which programs protect mode will deny',
          ]
        : [],
    ),
    ...previewRecordings(survey),
  ];
  const asks = untried !== undefined || monitored.size > 0 || losses.length > 0;
  return { notes, afterReview: offerRound(survey, scope), question: asks ? CONTINUE : undefined };
}

function previewRecordings({ writes, waiting }: Survey): Note[] {
  const switched = writes.filter(({ evidence }) => evidence !== undefined || waiting !== undefined);
  return describeRecordings(switched.map(({ change, current }) => anyPolicyOf(change(current))));
}

function offerRound({ writes, judged, waiting }: Survey, scope: readonly string[]): Note[] {
  if (waiting !== undefined) return [];
  const suggest = (advice: string): Note => ({
    text: `${advice}, add --ready-after 7d.`,
    onPage: prose`${advice}, run this command instead: ${plugin`protect ${scope} --mode protect --ready-after 7d`}`,
  });
  const protecting = writes.filter(({ mode }) => mode === 'protect');
  if (targetsOf(protecting).some(({ policy }) => policy.spec.exceptions?.some(isUntilReady)))
    return [
      suggest(
        'Some workloads stay in monitor mode, because they were not ready earlier. To check them again and protect those that are ready now',
      ),
    ];
  const isPlainSwitch = protecting.every(({ evidence, verb }) => evidence === 'policy' && verb === 'update');
  if (!isPlainSwitch || judged.every(({ verdict }) => verdict === 'ready')) return [];
  return [
    suggest(
      'This command also starts denying in the workloads that are not ready. To keep those workloads in monitor mode',
    ),
  ];
}
