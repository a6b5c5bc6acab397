// Builds the plan that `policy allow`, `policy deny` and `policy set` share.
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { hasFallback, lacksContainer } from '@runtime-enforcer/api/policy/container-coverage';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError } from '../../base/plugin-error.ts';
import type { Note, Terminal } from '../../base/terminal.ts';
import type { Connection } from '../../cluster/connection.ts';
import { type Change, clusterPolicyOf, ignoreForbidden } from '../../cluster/objects.ts';
import { findPolicy, listCopies } from '../../cluster/policy-lookup.ts';
import { refusalError, type RuleChange } from '../../rules/rule-edits.ts';
import { adviseOnLeftAlerts } from '../../views/advice/release-steps.ts';
import { describeCoverage } from './exception-notes.ts';
import { isShellPolicy, SHARED_BY_CONTAINERS } from '../../rules/shell-policy.ts';
import { awaitEdit } from '../exception-waits.ts';
import { describeLost, findLost, findLostCopies, findEvidence } from './lost-violations.ts';
import { type Plan, saying, toWarnings, type Wait } from '../plan.ts';
import { ADDED_DEFAULT_RULES } from '../policies/default-rules.ts';
import { readRuleSource, type RuleSource, toChangedPolicy, toSourceChange } from './rule-source.ts';
import {
  addDefaultRules,
  findEffect,
  fitToOnlyContainers,
  isGrant,
  type RuleEffect,
  type RuleUpdate,
  toRuleEdit,
} from './rule-edit.ts';
import { describeEntries, describeUnchanged } from './rule-report.ts';
import { reviewEffect, warnOfRemainingRecordings } from './rule-warnings.ts';
import { listCopyChanges } from '../changes.ts';

/** Returns a plan to change the rules or the exceptions of a policy, with warnings about the risks of the change. */
export async function planRuleUpdate(
  connection: Connection,
  update: RuleUpdate,
  terminal: Terminal,
): Promise<Plan> {
  const { isEverywhere = false } = update;
  const stored = await findPolicy(connection, update.name);
  const source = await readRuleSource(connection, stored);
  const { target, handle, policy } = source;
  if (isEverywhere && handle === target)
    throw new PluginError(
      `WorkloadPolicy ${quote(target.name)} applies in only one namespace, and --all-namespaces works only with a cluster policy`,
    );
  const request = await update.request({ connection, policy, object: stored, isEverywhere });
  if (update.addsContainer !== true) refuseUnknownContainer(policy, request.changes);
  const asked = toRuleEdit(source, stored, update, request);
  const requested = await addDefaultRules(connection, stored, asked);
  const fitted = isEverywhere ? requested : await fitToOnlyContainers(connection, source, requested);
  const effect = findEffect(source, stored, update, fitted);
  const { edit, change, edited, reach } = effect;
  const { warnings, withdrawn } = reviewEffect(
    source,
    effect,
    update.withdraws === true ? undefined : request.review,
  );
  const ofRequest = withdrawn.length > 0 ? [] : (request.notes ?? []);
  const notes = [...ofRequest, ...toWarnings(warnings), ...warnOfRemainingRecordings(source, effect)];
  if (requested !== asked) notes.push({ warning: ADDED_DEFAULT_RULES });
  const closingNotes = withdrawn.length > 0 ? [] : request.closingNotes;
  const wait = awaitEffect(source, stored, effect);
  const findShortfall = () => Promise.resolve(request.shortfall);
  if (edited === undefined)
    return {
      notes,
      steps: [saying(describeUnchanged(target.title, request, notes)), wait],
      closingNotes,
      findShortfall,
    };

  notes.push(...(await describeCoverage(connection.reader, source.holder, edit.granted)));
  const copies = reach === 'all' ? await listCopies(connection.reader, handle.name) : undefined;
  notes.push(...warnOfLostViolations(source, edited, copies));
  const policies =
    copies === undefined
      ? [toSourceChange(source, edited)]
      : listCopyChanges(copies, { before: clusterPolicyOf(source.object), after: clusterPolicyOf(edited) });
  const changes = { reader: connection.reader, policies };
  const allowsInAll = (each: RuleChange): boolean =>
    isGrant(each, update) && each.container === OTHER_CONTAINERS && !each.settings.violationArguments;
  if (isShellPolicy(policy) && request.changes.some(allowsInAll)) notes.push(SHARED_BY_CONTAINERS);
  const how = source.part === 'trial' ? ', by an exception in its trial' : ', by an exception';
  const what = `executables for ${handle.title}${handle === target ? '' : how}`;
  const entries = describeEntries(stored, effect.flattened, edit);
  const done = [`Successfully updated ${what}.`];
  if (
    request.listsEntries === true ||
    request.changes.some((each) => isGrant(each, update) && hasCommands(each))
  )
    done.push(...entries.added);
  done.push(...withdrawn.map((each) => `Withdrew ${each}.`));
  const would = [
    `Would ${update.verb} ${what}.`,
    ...entries.result,
    ...withdrawn.map((each) => `Would withdraw ${each}.`),
  ];
  const write = async () => await writeSource(source, change, edit.granted, terminal);
  const shellGrants = request.changes.filter(
    (each) => isGrant(each, update) && each.settings.allowedShellCommands !== undefined,
  );
  const next = adviseOnLeftAlerts(shellGrants.map((each) => ({ ...each, policy })));
  return { notes, changes, steps: [{ write, done, would }, wait], next, closingNotes, findShortfall };
}

/**
 * Throws a PluginError for a container that a learned policy has never heard of. The policy's `defaultRules` would
 * otherwise accept a misspelt name, and the command would succeed without changing the container that the user meant.
 */
function refuseUnknownContainer(policy: WorkloadPolicy, changes: readonly RuleChange[]): void {
  if (!hasFallback(policy)) return;
  const { violations = [], acknowledgedViolations = [] } = policy.status ?? {};
  const records = [...violations, ...acknowledgedViolations.map(({ violation }) => violation)];
  const seen = new Set([
    ...records.map(({ containerName }) => containerName),
    ...(policy.spec.exceptions ?? []).map(({ container }) => container),
  ]);
  const unknown = changes.find(({ container }) => lacksContainer(policy, container) && !seen.has(container));
  if (unknown !== undefined) throw refusalError('unknownContainer', policy.metadata.name, unknown.container);
}

function awaitEffect(source: RuleSource, stored: KubeObject, { edit, change }: RuleEffect): Wait {
  const { target, handle } = source;
  // Normally, watch the object that was written (`handle`). If the user may not read the cluster policy, watch its copy
  // in the namespace (`target`) instead.
  const awaited = source.object === stored ? target : handle;
  const exceptions = [...edit.granted, ...edit.withdrawals.map(({ wanted }) => wanted)];
  const scopes = edit.plain.length === 0 && exceptions.length > 0 ? exceptions : undefined;
  return awaitEdit({ policy: target, source: awaited, change, scopes });
}

/**
 * Warns of the violations that an update deletes. It is normal that allowing a program deletes its violation, so the
 * warning lists only the violations that may be evidence of an attack.
 * @param copies the copies of the cluster policy, if the update applies in all namespaces
 */
function warnOfLostViolations(
  source: RuleSource,
  edited: KubeObject,
  copies: readonly WorkloadPolicy[] | undefined,
): Note[] {
  const { spec } = toChangedPolicy(source, edited, 'namespace').policy;
  const lost = copies
    ? findLostCopies(copies, source.handle.name, () => clusterPolicyOf(edited))
    : findLost(source.policy, spec);
  return describeLost(findEvidence(lost, spec));
}

/**
 * Whether a change is about a command. The report repeats an added command, because the user's own shell may have
 * changed its quotes or expanded a variable in it.
 */
function hasCommands({ settings }: RuleChange): boolean {
  return (settings.allowedShellCommands ?? settings.allowedCommands) !== undefined;
}

/**
 * Writes the change to the policy or to its cluster policy. If the user may not change the cluster policy, it prints
 * the new exceptions as YAML to pass to an administrator, and throws a PluginError.
 */
async function writeSource(
  { handle, target, part }: RuleSource,
  change: Change,
  granted: readonly PolicyException[],
  terminal: Terminal,
): Promise<KubeObject> {
  if (handle === target) return await handle.update(change);
  const written = await handle.update(change).catch(ignoreForbidden);
  if (written !== undefined) return written;
  const problem = `you may not change ${handle.title}`;
  if (granted.length === 0) throw new PluginError(problem, 'ask an administrator to run the same command');
  const exceptions = granted.map(({ temporary: _stored, since: _since, ...exception }) => exception);
  terminal.write(yamlText(part === 'trial' ? { trial: { exceptions } } : { exceptions }));
  throw new PluginError(
    problem,
    'ask an administrator to add the exceptions above to the spec of that cluster policy',
  );
}
