// Builds the request of `policy allow --from-violations`: the rules that allow the selected violations, and the reason
// for each violation that is left out.
import type { Command } from '../../base/command.ts';
import { distinct, type Prose, prose, withCommand } from '../../base/prose.ts';
import { followLink, recordsOf } from '../../evidence/links.ts';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isOfImage, repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { IMAGE_REASONS, type NarrowScope, type WorkloadContainer } from '../../evidence/narrow-scope.ts';
import type { Advice } from '../../advice/adviser.ts';
import { findOmission, type Omission } from '../../advice/bulk-allowance.ts';
import { findSuspectedCommands } from '../../advice/command-review.ts';
import { findCoveredAttack } from '../../advice/doubts.ts';
import { findApplied, type Option, type Outlet } from '../../advice/outlets.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { EXIT_ERROR, EXIT_FINDING } from '../../base/exit-code.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { policyOf, policyStatusOf } from '../../cluster/objects.ts';
import { isOnTrial, listNeighbours, listPolicyCopies } from '../../cluster/policy-lookup.ts';
import {
  describeAttack,
  describeLastingSuspicion,
  warnOfLeftCommands,
} from '../../views/exceptions/left-commands.ts';
import type { RuleChange } from '../../rules/rule-edits.ts';
import { type Shortfall, toWarnings } from '../plan.ts';
import type { RequestContext, RuleUpdate } from './rule-edit.ts';
import { posixWord } from '../../base/shell-word.ts';
import type { Note } from '../../base/terminal.ts';
import { describeDisplaced } from '../../views/violations/displaced-violations.ts';
import {
  adviseOnDirectories,
  adviseOnRecording,
  listAllowCommands,
  type StoredAdvice,
} from '../../views/advice/next-steps.ts';
import { nameWorkload } from '../../views/advice/violation-summary.ts';
import { withVolumeStates } from '../../model/volume-states.ts';
import { isOfWorkload } from '../../model/workload-rows.ts';
import { describeSuggestions } from '../../views/advice/shell-suggestions.ts';
import { describeAllowingById, fromViolationsCommand } from '../../views/advice/violation-remedies.ts';
import { followsDefault, type Need, toChanges } from '../../rules/needs.ts';
import { adviseNow, findShellSuggestions } from '../../advice/present-advice.ts';
import { withImageReasons, PODS_AND_OBJECTS, readNamespace } from '../../model/namespace-reader.ts';
import { isSessionShell } from '../../forecast/exec-roles.ts';

const NO_RULE = 'no rule can allow it';
const ALLOW_ANY_COMMAND = 'To allow the shell for every command, including an injected one:';

/**
 * Selects the violations that `policy allow` should resolve. An empty `paths` or `ids` does not limit the selection. An
 * acknowledged violation is selected only if `ids` names it.
 */
export interface ViolationChoice {
  readonly container: string | undefined;
  readonly paths: readonly string[];
  readonly ids: readonly number[];
  readonly place: Outlet;
  readonly image?: string | undefined;
  readonly workload?: WorkloadReference | undefined;
  /**
   * The workload or image that the new exceptions cover. If it is undefined, the plugin chooses the workload or image
   * of each violation.
   */
  readonly scope?: NarrowScope | undefined;
  /** Returns whether the user has given an option that permits a riskier rule, such as `--allow-drift`. */
  readonly consents: (option: string) => boolean;
}

/**
 * Returns the function that computes which rules `policy allow --from-violations` adds to a policy, to allow the
 * violations that the user has selected. A violation for which the command may add no rule gets a warning instead.
 */
export function requestRemedies(choice: ViolationChoice): RuleUpdate['request'] {
  return async (context) => {
    const { ids, image } = choice;
    const isChosen = createChoiceFilter(choice, context.policy);
    // The ID of a violation is unique only within its policy, so IDs are looked up in the named policy alone.
    const reached = ids.length > 0 ? [context.object] : await listReachedPolicies(context);
    const active = reached.map((object) => {
      const { violations, acknowledgedViolations } = policyStatusOf(object);
      // A violation keeps its ID when it is acknowledged, so the user can still select it with `--id`.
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
      resolutions.push(await resolveViolations(context.connection.reader, policyOf(object), ofImage, choice));
    }
    const unresolved = resolutions.flatMap((each) => each.unresolved);
    const left = resolutions.flatMap((each) => each.left);
    return {
      changes: resolutions.flatMap((each) => each.changes),
      listsEntries: true,
      notes: [
        ...new Set(resolutions.flatMap((each) => each.hints)),
        ...toWarnings([...unresolved, ...resolutions.flatMap((each) => each.suspicious)]),
        ...gaps,
      ],
      closingNotes: resolutions.flatMap((each) => each.notes),
      shortfall: findShortfall(left, choice, context.isEverywhere),
      unchanged: left.length > 0 ? 'no violation was resolved' : undefined,
    };
  };
}

/**
 * Makes the command fail if it has left out a violation, so that a script does not go on to protect mode. That is not
 * needed with `-A`, which is followed by `--ready-after`, nor for a script that an interpreter read, which is never denied.
 */
function findShortfall(
  left: readonly ViolationRecord[],
  { place }: ViolationChoice,
  isEverywhere: boolean,
): Shortfall | undefined {
  const isNamed = place === '--from-violations --id';
  if (!isNamed && (place !== '--from-violations' || isEverywhere)) return undefined;
  const ids = left.filter(({ loadedAs }) => isNamed || loadedAs !== 'Script').map(({ id }) => id);
  if (ids.length === 0) return undefined;
  const subject = ids.length === 1 ? 'the violation with the ID' : 'the violations with the IDs';
  return {
    problem: `could not allow ${subject} ${ids.join(', ')}`,
    details: ['The warnings above give the reason for each violation.'],
    exitCode: isNamed ? EXIT_ERROR : EXIT_FINDING,
  };
}

/**
 * Returns a predicate for the violations that the user selected. A path that is known to be a symbolic link selects the
 * violations of its target. The caller must filter by `image` itself.
 */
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

/** The edits of one policy's rules that allow the violations which the user has selected, and the messages to print. */
interface Resolution {
  readonly changes: readonly RuleChange[];
  /** The selected violations that are still not allowed after `changes`, and that make the command fail. */
  readonly left: readonly ViolationRecord[];
  /** Says why each violation is not allowed, unless `notes` lists its shell command for a review. */
  readonly unresolved: readonly Prose[];
  readonly hints: readonly string[];
  readonly notes: readonly Note[];
  /** Warnings about the violations that may be an attack. */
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
  const { namespace } = policy.metadata;
  const stored = { records, policies: await listNeighbours(client, policy) };
  const { records: known, policies } = await withVolumeStates(client, namespace, stored);
  const execs = isScopeGiven ? known : await withImageReasons(client, namespace, known);
  const steps = adviseNow(policy, policies, execs).filter((step) => !step.isAllowed);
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
  const unapplied = outcomes.flatMap(({ step, applied }) => (applied === undefined ? step : []));
  const left = unapplied.map(({ exec }) => exec);
  const suspected = choice.place === '--from-violations' ? findSuspectedCommands(unapplied) : [];
  const reviewed = new Set(suspected.flatMap(({ left }) => left.map(({ entry }) => entry)));
  const others = outcomes.filter(({ step }) => step.entry === undefined || !reviewed.has(step.entry));
  return {
    changes: scope === undefined ? changes : changes.map((each) => ({ ...each, scope })),
    hints: [...hints, ...describeImageScopes(execs, changes)],
    notes: [...adviseOnRest(others, choice), ...warnOfLeftCommands(suspected)],
    unresolved: listObstacles(others),
    left: choice.ids.length > 0 ? left : await withoutSessionShells(client, namespace, left),
    suspicious: [...new Set(outcomes.flatMap((each) => describeSuspicion(each) ?? []))],
  };
}

/** Leaves out the shells that users started with `kubectl exec`, because the workload runs without them. */
async function withoutSessionShells(
  client: ApiClient,
  name: string,
  records: readonly ViolationRecord[],
): Promise<readonly ViolationRecord[]> {
  if (records.every(({ origin }) => origin !== 'exec')) return records;
  const namespace = await readNamespace(client, name, PODS_AND_OBJECTS);
  return records.filter((each) => !isSessionShell(namespace, each));
}

/**
 * What `policy allow --from-violations` does about one violation. `applied` is the rule that it adds. If it adds none,
 * `obstacle` says why.
 */
type Outcome = { readonly step: StoredAdvice } & (
  | { readonly applied: Option; readonly obstacle?: never }
  | { readonly applied?: never; readonly obstacle: Prose }
);

function toOutcome(step: StoredAdvice, choice: ViolationChoice): Outcome {
  const applied = findApplied(step.options, choice.place);
  if (applied === undefined) return { step, obstacle: describeMissingOption(step, choice.place) };
  const omission = choice.place === '--from-violations' ? findOmission(step, applied) : undefined;
  if (omission !== undefined) return { step, obstacle: describeOmission(step, omission) };
  const obstacle = findObstacle(step, applied, choice);
  return obstacle === undefined ? { step, applied } : { step, obstacle };
}

const OMISSIONS: Readonly<Record<Omission, string>> = {
  writtenFile: 'the container may have written this file',
  writtenCaller: 'a file that the container may have written has started it',
  possibleInjection:
    'its shell command has a pipe, a redirection or a second command, which may have been injected',
  intrusion: 'an attacker may have run this shell command. The workload shows a sign of an attack',
};

function describeOmission(step: StoredAdvice, omission: Omission): Prose {
  const text = ` was left out, because ${OMISSIONS[omission]}`;
  const all = omission === 'intrusion' ? step.policies.flatMap(recordsOf) : undefined;
  const cause = all && findCoveredAttack({ ...step, all });
  if (cause !== undefined)
    return prose`${text}: ${describeAttack(cause)}. ${describeLastingSuspicion(step, cause)}`;
  // Each shell command that was left out is listed at the end of the output, with the command that allows it.
  if (step.entry !== undefined) return text;
  const attack = `This may be an attack in ${nameWorkload(step)}`;
  return withCommand(`${text}. ${attack}. If the workload needs it, run:`, toIdCommand(step));
}

/** Returns the command that allows one violation by its ID, or undefined if `--id` cannot allow the violation. */
export function toIdCommand({ policy, exec, options }: StoredAdvice): Command | undefined {
  const option = findApplied(options, '--from-violations --id');
  return option && fromViolationsCommand(policy, [exec], option.flag);
}

/**
 * Returns a sentence for each violation that the command does not allow. The sentence names the file and the reason.
 * Equal sentences are returned once.
 */
function listObstacles(outcomes: readonly Outcome[]): Prose[] {
  const sentences = outcomes.flatMap(({ step, obstacle }) =>
    obstacle === undefined ? [] : prose`${nameFile(step)}${obstacle}`,
  );
  return distinct(sentences);
}

/** Returns a warning if the command allows a violation that `violations` calls a possible attack. */
function describeSuspicion({ step, applied }: Outcome): string | undefined {
  if (applied === undefined) return undefined;
  const { kind, why = '' } = step.suspicion ?? {};
  if (applied.kind === 'injection' || kind === 'injection')
    return `${nameFile(step)} may be an attack: ${why}`;
  if (kind === 'droppedProgram')
    return `${nameFile(step)}: ${why}. This may be an attack in ${nameWorkload(step)}. This command allows the file, so make sure that the workload needs it`;
  const isSuspect = applied.kind === 'suspectProgram' || kind === 'startedBySuspect';
  return isSuspect ? `${nameFile(step)}: ${why}` : undefined;
}

function nameFile({ exec }: StoredAdvice): string {
  return `${exec.containerName}: ${exec.executablePath ? posixWord(exec.executablePath) : 'further violations'}`;
}

/**
 * Returns notes on what else the user could do about these violations after `policy allow --from-violations`. Examples
 * are recording their arguments, or limiting an allowed shell to its recorded commands.
 */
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
  const unapplied = new Set(outcomes.flatMap(({ step, applied }) => (applied === undefined ? step : [])));
  const { leftOut = [], allowed = [] } = Object.groupBy(remaining, (step) =>
    unapplied.has(step) ? 'leftOut' : 'allowed',
  );
  const list = (heading: string, some: readonly StoredAdvice[]): Note[] => {
    const lines = describeSuggestions(findShellSuggestions(some), place);
    return lines.length === 0 ? [] : [heading, ...lines];
  };
  return [
    ...list('The new rules allow these recorded shell commands:', allowed),
    ...advice,
    ...list('These shell commands were not added to the policy, so protect mode denies them:', leftOut),
  ];
}

/**
 * Explains why `policy allow --from-violations` has found no rule that it may add for a violation. The text is the end
 * of a sentence, which the caller starts with the container and the path.
 */
function describeMissingOption(step: StoredAdvice, place: Outlet): Prose {
  const { exec, suspicion, cause = NO_RULE, entry } = step;
  const byId =
    place === '--from-violations' ? findApplied(step.options, '--from-violations --id') : undefined;
  if (byId !== undefined && mayBeDropped(exec)) return describeOmission(step, 'writtenFile');
  if (entry !== undefined) {
    const kind = entry.kind === 'leftOut' && byId === undefined ? 'unlistable' : entry.kind;
    const text = ` is still not allowed when ${exec.caller === undefined ? 'its caller' : posixWord(exec.caller)} starts it. ${UNRESOLVED_TEXTS[kind]}`;
    if (byId?.kind !== 'shellPath') return text;
    return withCommand(`${text}. ${ALLOW_ANY_COMMAND}`, toIdCommand(step));
  }
  if (suspicion?.kind === 'injection') {
    const text = ` may be an attack: ${suspicion.why}`;
    if (byId === undefined) return text;
    return prose`${text}. If the workload needs this program (ID ${String(exec.id)}), ${describeAllowingById(step.policy)}`;
  }
  if (byId?.kind === 'shellPath') return withCommand(`: ${cause}. ${ALLOW_ANY_COMMAND}`, toIdCommand(step));
  const [command] = listAllowCommands([step], place);
  return command === undefined ? `: ${cause}` : prose`: ${cause}. To allow it: ${command}`;
}

/**
 * Explains why the command does not add the rule (`option`) that would allow a violation, for example because
 * `--allow-drift` is missing. Returns undefined if the rule can be added. The text is the end of a sentence, which the
 * caller starts with the container and the path.
 */
function findObstacle(
  step: StoredAdvice,
  option: Option,
  { container, consents }: ViolationChoice,
): Prose | undefined {
  const { policy, exec } = step;
  const hasOwnRules =
    policy.spec.rulesByContainer.has(exec.containerName) && !followsDefault(policy, exec.containerName);
  if (container === OTHER_CONTAINERS && hasOwnRules)
    return " was not allowed, because this container has its own rules, and a change of '*' does not apply to it. Name the container instead of '*'";
  if (option.flag === undefined || consents(option.flag)) return undefined;
  if (option.flag === 'foreign-root')
    return ' was not allowed, because it is a file of the host. To allow all files of the host, add --foreign-root';
  return describeOmission(step, 'writtenFile');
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

/**
 * Returns the policies whose violations the command considers. That is the named policy, or with `-A` the copies of its
 * cluster policy in all namespaces: the copies for the trial if the named policy is a trial, and otherwise the enforced
 * copies. If the user may not list the copies, it is the named policy alone.
 */
export async function listReachedPolicies({
  connection,
  policy,
  object,
  isEverywhere,
}: RequestContext): Promise<readonly KubeObject[]> {
  const manager = managerOf(policy);
  if (!isEverywhere || manager === undefined) return [object];
  const copies = await listPolicyCopies(connection.reader, manager, undefined);
  if (copies.length === 0) return [object];
  return copies.filter((each) => isOnTrial(each) === isTrial(policy));
}

/** Returns a note for each exception that names a container's image instead of its workload, which says why. */
function describeImageScopes(
  execs: readonly (ViolationRecord & WorkloadContainer)[],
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

/** Throws a PluginError if none of the violations is from the image `wanted`, because its name may be mistyped. */
function checkImage(violations: readonly ViolationRecord[], wanted: string): void {
  if (violations.some(({ image = '' }) => isOfImage(wanted, image))) return;
  const images = new Set(violations.map(({ image = 'unknown' }) => escapeUnprintable(image)));
  throw new PluginError(
    `no active violation is from image ${quote(wanted)}`,
    `these images have violations: ${[...images].join(', ')}`,
  );
}
