// The requests of `policy allow`, `deny` and `set`: which changes each wants, and whether they can help.
import { generatedPattern } from '@runtime-enforcer/api/paths/generated-name';
import { findPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { followLink } from '@runtime-enforcer/api/policy/links';
import { decidePath, isRestrictedPath } from '@runtime-enforcer/api/policy/matcher';
import { listablePath, type RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isOfImage, repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import {
  fromExceptedWorkload,
  isSameWorkload,
  type WorkloadReference,
} from '@runtime-enforcer/api/resources/workload';
import { resolveRules, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { workloadOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import { isWorldWritable } from '@runtime-enforcer/api/paths/world-writable';
import type { PlacedContainer, NarrowScope } from '@runtime-enforcer/api/policy/exceptions/narrow-scope';
import type { Advice } from '@runtime-enforcer/api/advice/adviser';
import { findApplied, listPrinted, type Option, type Place } from '@runtime-enforcer/api/advice/places';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError } from '../../base/plugin-error.ts';
import { policyOf, policyStatusOf } from '../../cluster/objects.ts';
import { isOnTrial, listManagedPolicies } from '../../cluster/policy-lookup.ts';
import { shellWord } from '../../output/shell-word.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { IMAGE_REASONS, withImageReasons } from '../../views/lasting-scope.ts';
import type { RuleChange } from '../../rules/rule-edits.ts';
import { pluginPrefix } from '../../base/programs.ts';
import { toWarnings } from '../plan.ts';
import type { RequestContext, RuleUpdate } from './rule-update.ts';
import type { Note } from '../../base/terminal.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { describeDisplaced } from '../../views/displaced-violations.ts';
import type { Sentence } from '../../base/line.ts';
import { formatParagraphs } from '../../output/paragraphs.ts';
import {
  adviseOnDirectories,
  adviseOnRecording,
  listAllowCommands,
  type StoredAdvice,
} from '../../views/next-steps.ts';
import { listNeighbours } from '../../views/protection-facts.ts';
import { describeOffers, findShellOffers } from '../../views/shell-offer.ts';
import {
  followsDefault,
  adviseNow,
  type Need,
  remedyCommand,
  toChanges,
} from '../../views/violation-remedies.ts';

const NO_RULE = 'no rule can allow it';

/** Which violations to resolve. An empty list selects all. Only `ids` can select an acknowledged one. */
export interface ViolationChoice {
  readonly container: string | undefined;
  readonly paths: readonly string[];
  readonly ids: readonly number[];
  readonly place: Place;
  readonly image?: string | undefined;
  readonly workload?: WorkloadReference | undefined;
  /** Replaces the narrowest scope of each exception. */
  readonly scope?: NarrowScope | undefined;
  /** Whether the user has given an option such as `allow-drift`. */
  readonly consents: (option: string) => boolean;
}

/** The narrowest changes that resolve violations. */
export function requestRemedies(choice: ViolationChoice): RuleUpdate['request'] {
  return async (context) => {
    const { ids, image } = choice;
    const isChosen = createChoiceFilter(choice, context.policy);
    // Each policy has its own IDs.
    const reached = ids.length > 0 ? [context.object] : await listReachedPolicies(context);
    const active = reached.map((object) => {
      const { violations, acknowledgedViolations } = policyStatusOf(object);
      // An acknowledged violation keeps its ID.
      const named = ids.length > 0 ? acknowledgedViolations.map(({ violation }) => violation) : [];
      return { object, records: [...violations, ...named].filter(isChosen) };
    });
    const allRecords = active.flatMap(({ records }) => records);
    const statuses = reached.map((object) => ({ metadata: object.metadata, status: policyStatusOf(object) }));
    const gaps = toWarnings(ids.length > 0 ? [] : describeDisplaced(statuses));
    if (allRecords.length === 0)
      return { changes: [], notes: gaps, unchanged: 'no active violation matches' };
    if (image !== undefined) checkImage(allRecords, image);

    const resolutions: Resolution[] = [];
    for (const { object, records } of active) {
      const ofImage = records.filter((each) => image === undefined || isOfImage(image, each.image ?? ''));
      resolutions.push(await resolveViolations(context.connection.client, policyOf(object), ofImage, choice));
    }
    const unresolved = resolutions.flatMap((each) => each.unresolved);
    return {
      changes: resolutions.flatMap((each) => each.changes),
      listsEntries: true,
      notes: [
        ...new Set(resolutions.flatMap((each) => each.hints)),
        ...toWarnings([...unresolved, ...resolutions.flatMap((each) => each.suspicious)]),
        ...gaps,
      ],
      closingNotes: resolutions.flatMap((each) => each.notes),
      unchanged: unresolved.length > 0 ? 'no violation was resolved' : undefined,
    };
  };
}

/** Ignores `image`. A path that is a link stands for its target. */
function createChoiceFilter(
  { container, paths, ids, workload }: ViolationChoice,
  policy: WorkloadPolicy,
): (record: ViolationRecord) => boolean {
  const named = container === OTHER_CONTAINERS ? undefined : container;
  const targets = paths.map((path) => followLink(path, [policy], { container: named }).target ?? path);
  return (record) =>
    (workload === undefined || isOfWorkload(record, workload)) &&
    (ids.length === 0 || ids.includes(record.id)) &&
    (named === undefined || named === record.containerName) &&
    (paths.length === 0 || targets.includes(record.executablePath));
}

/** What resolves the chosen violations of one policy. */
interface Resolution {
  readonly changes: readonly RuleChange[];
  /** The violations that stay, each with the reason. */
  readonly unresolved: readonly (string | Sentence)[];
  readonly hints: readonly string[];
  readonly notes: readonly Note[];
  /** Warnings about the resolved violations that have a suspicion. */
  readonly suspicious: readonly string[];
}

async function resolveViolations(
  client: ApiClient,
  policy: WorkloadPolicy,
  records: readonly ViolationRecord[],
  choice: ViolationChoice,
): Promise<Resolution> {
  const { container, workload, scope } = choice;
  const isScopeGiven = (scope ?? workload) !== undefined;
  const execs = isScopeGiven ? records : await withImageReasons(client, policy.metadata.namespace, records);
  const steps = adviseNow(policy, await listNeighbours(client, policy), execs).filter(
    (step) => !step.isAllowed,
  );
  const outcomes = steps.map((step) => toOutcome(step, choice));
  const needs = outcomes.flatMap(({ step, applied }): Need | [] =>
    applied === undefined
      ? []
      : { container: step.exec.containerName, settings: applied.settings, scope: step.scope },
  );
  const changes = toChanges(policy, needs, container);
  const hints = steps.flatMap(({ exec, hint }) =>
    hint === undefined ? [] : `${exec.containerName}: ${hint}`,
  );
  return {
    changes: scope === undefined ? changes : changes.map((each) => ({ ...each, scope })),
    hints: [...hints, ...describeImageScopes(execs, changes)],
    notes: adviseOnRest(outcomes, choice),
    unresolved: listObstacles(outcomes),
    suspicious: outcomes.flatMap((each) => describeSuspicion(each) ?? []),
  };
}

/** What the command does about one violation. */
type Outcome = { readonly step: StoredAdvice } & (
  | { readonly applied: Option; readonly obstacle?: never }
  | { readonly applied?: never; readonly obstacle: Sentence }
);

function toOutcome(step: StoredAdvice, choice: ViolationChoice): Outcome {
  const applied = findApplied(step.options, choice.place);
  if (applied === undefined) return { step, obstacle: describeMissingOption(step, choice.place) };
  const obstacle = findObstacle(step, applied, choice);
  return obstacle === undefined ? { step, applied } : { step, obstacle };
}

/** Each sentence once. */
function listObstacles(outcomes: readonly Outcome[]): Sentence[] {
  const sentences = outcomes.flatMap(({ step, obstacle }) =>
    obstacle === undefined ? [] : { ...obstacle, text: nameFile(step) + obstacle.text },
  );
  return [...new Map(sentences.map((each) => [each.text, each])).values()];
}

function describeSuspicion({ step, applied }: Outcome): string | undefined {
  const why = step.suspicion?.why ?? '';
  if (applied?.kind === 'injection') return `${nameFile(step)} may be an attack: ${why}`;
  return applied?.kind === 'suspectProgram' ? `${nameFile(step)}: ${why}` : undefined;
}

function nameFile({ exec }: StoredAdvice): string {
  return `${exec.containerName}: ${exec.executablePath || 'further violations'}`;
}

/** The options that the command has not applied. */
function adviseOnRest(outcomes: readonly Outcome[], { ids, place }: ViolationChoice): Note[] {
  const remaining = outcomes.flatMap(({ step, applied }) => {
    if (applied === undefined) return step;
    if (applied.kind === 'shellPath' || ids.length > 0) return [];
    return { ...step, options: step.options.filter((each) => each !== applied) };
  });
  const steps = outcomes.map(({ step }) => step);
  const advice = [...adviseOnRecording(remaining, place), ...adviseOnDirectories(steps, place)];
  const opened = outcomes.filter(({ applied }) => applied?.kind === 'shellPath');
  const commands = [...new Set(opened.flatMap(({ step }) => listAllowCommands([step], place)))];
  if (commands.length > 0)
    advice.push({
      text: 'A shell that is on the allow-list can run any command, including an injected command. To limit the shell to the commands that were recorded, also run:',
      commands,
    });
  const leftOut = describeOffers(findShellOffers(remaining), place);
  if (leftOut.length > 0)
    leftOut.unshift('These shell commands were not allowed, so protect mode denies them:');
  return [...formatParagraphs(advice), ...leftOut];
}

/** The text continues the name of the violation's file. */
function describeMissingOption(step: StoredAdvice, place: Place): Sentence {
  const { exec, suspicion, cause = NO_RULE, entry } = step;
  if (entry !== undefined)
    return {
      text: ` is still not allowed when ${exec.caller ?? 'its caller'} starts it. ${UNRESOLVED_TEXTS[entry.kind]}`,
    };
  if (suspicion?.kind === 'injection')
    return {
      text: ` may be an attack: ${suspicion.why}. If the workload needs it, run this command again with --id ${exec.id}`,
    };
  const [command] = listAllowCommands([step], place);
  return { text: `: ${cause}${command === undefined ? '' : '. To allow it:'}`, command };
}

/** Why the command does not apply an option. The text continues the name of the violation's file. */
function findObstacle(
  { policy, exec, cause = NO_RULE }: StoredAdvice,
  option: Option,
  { container, consents }: ViolationChoice,
): Sentence | undefined {
  const hasOwnRules =
    policy.spec.rulesByContainer.has(exec.containerName) && !followsDefault(policy, exec.containerName);
  if (container === OTHER_CONTAINERS && hasOwnRules)
    return {
      text: " was not allowed, because this container has its own rules, and a change of '*' does not apply to it. Name the container instead of '*'",
    };
  if (option.flag === undefined || consents(option.flag)) return undefined;
  if (option.flag === 'foreign-root')
    return {
      text: ' was not allowed, because it is a file of the host. To allow all files of the host, add --foreign-root',
    };
  return { text: `: ${cause}. To allow it anyway, add --allow-drift` };
}

const UNRESOLVED_TEXTS: Readonly<Record<NonNullable<Advice['entry']>['kind'], string>> = {
  listed:
    'One recorded shell command extends another, which may be an attack, so you have to allow each shell command separately',
  leftOut: 'To allow a shell command that was left out, select its violation with --id',
  unlistable: 'This command cannot write a narrow rule that matches the recorded shell command',
  recordedSince:
    'These violations were counted before shell commands were recorded, so acknowledge them with "policy ack"',
  unrecorded: 'The shell command was not recorded, so it cannot be added to the policy',
  notKept: 'The shell command was not stored with the violation, so it cannot be added to the policy',
};

function isOfWorkload(
  record: Pick<ViolationRecord, 'podName' | 'workloadKind' | 'workloadName'>,
  workload: WorkloadReference,
): boolean {
  return isSameWorkload(workload, workloadOfRecord(record) ?? { kind: 'Pod', name: record.podName });
}

/** The policy, and for an exception in all namespaces its copies there. */
async function listReachedPolicies({
  connection,
  policy,
  object,
  isEverywhere,
}: RequestContext): Promise<readonly KubeObject[]> {
  const manager = managerOf(policy);
  if (!isEverywhere || manager === undefined) return [object];
  const copies = await listManagedPolicies(connection.client, manager, undefined);
  if (copies.length === 0) return [object];
  return copies.filter((each) => isOnTrial(each) === isTrial(policy));
}

/** Explains why an exception names the image of a container that has a workload. */
function describeImageScopes(
  execs: readonly (ViolationRecord & PlacedContainer)[],
  changes: readonly RuleChange[],
): string[] {
  return execs.flatMap(({ containerName, imageReason = 'none', image = '' }) => {
    const isUsed = changes.some(
      (each) => each.container === containerName && each.scope?.image === repositoryOf(image),
    );
    if (imageReason === 'none' || !isUsed) return [];
    return [
      `The exception for container ${containerName} applies to the image instead of the workload, because ${IMAGE_REASONS[imageReason]}.`,
    ];
  });
}

/** Adds the entries that the user has named. */
export function requestAddition(change: RuleChange): RuleUpdate['request'] {
  return async (context) => {
    const { workload, image } = change.scope ?? {};
    const violations = (await listReachedPolicies(context))
      .flatMap((object) => policyOf(object).status?.violations ?? [])
      .filter((record) => workload === undefined || isOfWorkload(record, workload))
      .filter((record) => image === undefined || isOfImage(image, record.image ?? ''));
    return { changes: [change], review: (after) => reviewAllowed(context, after, change, violations) };
  };
}

/** Removing a path does not deny it if it was not listed, or if another rule allows it. That takes `denied`. */
export function requestChanges(changes: readonly RuleChange[]): RuleUpdate['request'] {
  /**
   * Advice for the removed paths that `policy` still lets run if `runs` is true, and otherwise for those that it does
   * not.
   */
  const advise = (policy: WorkloadPolicy, runs: boolean) =>
    changes.flatMap(({ verb, container, scope, settings: { allowed = [] } }) => {
      const paths = allowed.filter(
        (path) => runs === (decidePath(rulesInScope(policy, container, scope), path).outcome !== 'violation'),
      );
      const command = remedyCommand(policy, container, { denied: paths }, scope);
      return verb === 'deny' && paths.length > 0
        ? {
            text: `This command only removes entries from the allow-list, and other rules may still allow a program. To deny ${paths.join(', ')}:`,
            command,
          }
        : [];
    });
  return ({ policy }) => ({
    changes,
    notes: advise(policy, false),
    review: (after) => advise(after, true),
  });
}

/**
 * Warns of each entry that does not allow its file, or will not after a restart. Throws a PluginError if none can help.
 */
function reviewAllowed(
  { policy: before, isEverywhere }: RequestContext,
  after: WorkloadPolicy,
  change: RuleChange,
  violations: readonly ViolationRecord[],
): readonly string[] {
  const { container, scope, settings } = change;
  const { allowed = [], allowedPatterns = [] } = settings;
  const rules = rulesInScope(after, container, scope);
  const own = violations.filter((each) => isOfOwnFile(each, before, container));
  const violationsOf = (path: ExecutablePath) => own.filter((each) => listablePath(each) === path);

  const results: (Futility | undefined)[] = [];
  for (const path of allowed) {
    const decision = decidePath(rules, path);
    const reason = decision.outcome === 'violation' ? decision.reason : undefined;
    if (reason === 'Denied')
      results.push(whyFutile(after, [{ containerName: container, executablePath: path }]));
    else if (reason === 'Caller') results.push(whyRestricted(after, change, path, isEverywhere));
    else results.push(whyFutile(after, violationsOf(path)));
  }
  for (const pattern of allowedPatterns) {
    const matching = own.filter((each) => findPattern([pattern], listablePath(each) ?? new Uint8Array()));
    results.push(whyFutile(after, matching));
  }
  const futile = results.filter((each) => each !== undefined);
  const [first] = futile;
  if (first !== undefined && futile.length === results.length && settings.foreignRoot === undefined)
    throw toFutilityError(first, before, { ...scope, isEverywhere });

  const warnings = [...futile.map(({ why }) => why), ...allowed.flatMap(describeGeneratedName)];
  if (!isEnabled(rules.executables, 'drift')) return warnings;
  for (const path of allowed) {
    if (isWorldWritable(path) && violationsOf(path).length === 0)
      warnings.push(
        `${path} is still not allowed if the container creates it outside a volume, because drift: Deny takes precedence over the allow-list`,
      );
  }
  return warnings;
}

/** Whether a violation is about a file of a container that a change of `container` reaches. */
function isOfOwnFile(
  { containerName, reason }: ViolationRecord,
  { spec }: WorkloadPolicy,
  container: string,
): boolean {
  // The container can have a file of its own at the path of another mount namespace's file.
  if (reason === 'ForeignMount' || reason === 'OtherMountNamespace') return false;
  if (containerName === container) return true;
  const entry = spec.rulesByContainer.get(containerName);
  return container === OTHER_CONTAINERS && (entry === undefined || entry.extendsDefault === true);
}

function toFutilityError(
  { why, exec, remedy }: Futility,
  policy: WorkloadPolicy,
  scope: NarrowScope & { readonly isEverywhere: boolean },
): PluginError {
  const [option] = adviseNow(policy, [policy], [exec]).flatMap(({ options }) =>
    listPrinted(options, 'explain'),
  );
  const isChange = option !== undefined && option.kind !== 'record';
  const command =
    remedy ?? (isChange ? remedyCommand(policy, exec.containerName, option.settings, scope) : undefined);
  return new PluginError(escapeUnprintable(why), command && escapeUnprintable(command));
}

function describeGeneratedName(path: ExecutablePath): string[] {
  const pattern = generatedPattern(path, { isCreated: false, hasSiblings: false });
  if (pattern === undefined) return [];
  return [
    `the name ${path} looks generated, so the file may have another name next time. The pattern ${pattern} would match such names too`,
  ];
}

/** Why an entry cannot help. */
interface Futility {
  readonly why: string;
  readonly exec: RecordedExec;
  readonly remedy?: string;
}

/** The rules that a policy has now for the containers that a change reaches. */
function rulesInScope({ spec }: WorkloadPolicy, container: string, scope: NarrowScope = {}): EffectiveRules {
  const workload = scope.workload && fromExceptedWorkload(scope.workload);
  return resolveRules(spec, { container, workload, image: scope.image }, clusterNowMs());
}

/** For a path that only some programs may start. */
function whyRestricted(
  policy: WorkloadPolicy,
  { container, scope }: RuleChange,
  path: ExecutablePath,
  isEverywhere: boolean,
): Futility {
  const exec = { containerName: container, executablePath: path };
  const start = `adding ${path} to the allow-list does not allow it`;
  if (isRestrictedPath(rulesInScope(policy, container, scope).executables, path)) {
    const why = `${start}, because allowedInScripts reserves it for scripts. To let every program start it, first remove it from that list: policy set POLICY CONTAINER allowedInScripts-=ENTRY`;
    return { why, exec };
  }
  const { name, namespace } = policy.metadata;
  const where = isEverywhere ? ['-A'] : ['-n', namespace];
  const words = [name, container, path, '--from-violations', ...where];
  if (scope?.workload) words.push('--workload', workloadOperand(scope.workload));
  if (scope?.image !== undefined) words.push('--image', scope.image);
  return {
    why: `${start}. With shells: Deny, an application may start a shell only to run an allowed shell command, or if shellCallers lists the application`,
    exec,
    remedy: `wait until the application has tried to start the shell, and then allow what the violation has recorded: ${pluginPrefix()} policy allow ${words.map(shellWord).join(' ')}`,
  };
}

/** Undefined unless there are execs, and all of them stay violations. */
function whyFutile(after: WorkloadPolicy, execs: readonly RecordedExec[]): Futility | undefined {
  const steps = adviseNow(after, [after], execs);
  if (steps[0] === undefined || steps.some(({ isAllowed }) => isAllowed)) return undefined;
  const { exec, cause = 'another rule forbids it' } = steps[0];
  return { why: `adding ${exec.executablePath} to the allow-list does not allow it: ${cause}`, exec };
}

/** Throws a PluginError if only other images have violations, because the name may be mistyped. */
function checkImage(violations: readonly ViolationRecord[], wanted: string): void {
  if (violations.some(({ image = '' }) => isOfImage(wanted, image))) return;
  const images = new Set(violations.map(({ image = 'unknown' }) => escapeUnprintable(image)));
  throw new PluginError(
    `no active violation is from image ${quote(wanted)}`,
    `these images have violations: ${[...images].join(', ')}`,
  );
}
