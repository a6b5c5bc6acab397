import { isDeepStrictEqual } from 'node:util';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { describeLink, followLink } from '@runtime-enforcer/api/policy/links';
import { describePolicyLosses } from '@runtime-enforcer/api/policy/losses';
import { pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { describeOpenings, formatSettings } from '@runtime-enforcer/api/policy/remedy';
import { allRules, HOST_FILES, OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describeScope } from '@runtime-enforcer/api/policy/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { PluginError, validValue } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import type { Connection } from '../cluster/connection.ts';
import { CLUSTER_POLICIES, ignoreForbidden, objectAt, POLICIES, policyOf } from '../cluster/objects.ts';
import { adding, editClusterExceptions, editExceptions, toExceptions } from '../rules/policy-exceptions.ts';
import { changeWarnings, editPolicy, type RuleChange } from '../rules/rule-edits.ts';
import { followsDefault, remedyCommand } from '../views/violation-remedies.ts';
import { type Plan, saying, toWarnings } from './plan.ts';
import { awaitPolicy } from './waits.ts';

export interface RuleRequest {
  readonly changes: readonly RuleChange[];
  readonly notes?: readonly string[];
  /** Printed in place of "No changes required". */
  readonly unchanged?: string;
  /** Throws a PluginError if the result is of no use, or returns further warnings. */
  readonly review?: (after: WorkloadPolicy) => readonly string[];
  /** The user did not name the entries, so the report does. */
  readonly listsEntries?: boolean;
}

export interface RuleUpdate {
  readonly name: string;
  /** As in "Would allow executables". */
  readonly verb: string;
  readonly addsContainer?: boolean;
  /** For the exceptions that it writes. With an end, every change is one. */
  readonly exception?: Pick<PolicyException, 'reason' | 'until'>;
  /** The exceptions of a cluster policy apply in all namespaces. */
  readonly isEverywhere?: boolean;
  /** Runs once, so that a retry after a conflict never allows a path that is not printed. */
  readonly request: (policy: WorkloadPolicy, object: KubeObject) => RuleRequest;
}

/** Changes the rules of a policy, and says what that opens. A managed policy changes through its cluster policy. */
export async function planRuleUpdate(
  connection: Connection,
  update: RuleUpdate,
  terminal: Terminal,
): Promise<Plan> {
  const target = objectAt(connection, POLICIES, update.name);
  const { title } = target;
  const current = await target.get();
  const before = policyOf(current);
  const manager = managerOf(before);
  const request = update.request(before, current);
  const { addsContainer = false, isEverywhere = false, exception = {} } = update;
  const changes = request.changes.map((each) => ({ ...each, addsContainer }));
  const { kept = [], plain = [] } = Object.groupBy(changes, ({ scope }) =>
    (scope ?? exception.until) ? 'kept' : 'plain',
  );
  refuseException(update, manager, manager === undefined ? kept : changes);
  const toOwnExceptions = (some: readonly RuleChange[]) =>
    toExceptions(some, { namespace: target.namespace, ...exception });
  /** A managed policy looks like this once the controller has copied the exceptions. */
  const change = (object: KubeObject) => {
    const edited = editPolicy(object, plain);
    const excepted =
      kept.length > 0 ? editExceptions(edited.object, adding(toOwnExceptions(kept))) : edited.object;
    const isSame = isDeepStrictEqual(policyOf(excepted).spec.exceptions, policyOf(object).spec.exceptions);
    return edited.changed.size === 0 && isSame ? undefined : excepted;
  };
  // An exception for the whole namespace also reaches the containers that have entries of their own.
  const spread = changes
    .filter(
      ({ verb, container }) => manager !== undefined && verb === 'allow' && container === OTHER_CONTAINERS,
    )
    .flatMap((each) =>
      Array.from(before.spec.rulesByContainer.keys(), (container) => ({ ...each, container })),
    );

  const { changed } = editPolicy(current, changes);
  const after = validValue(
    parseWorkloadPolicy({ ...editPolicy(current, [...changes, ...spread]).object, status: undefined }),
    (problems) => new PluginError(`${title}: ${problems}`),
  );
  const warnings = [...(request.review?.(after) ?? []), ...findWarnings(before, after, changes)];
  const notes = [...(request.notes ?? []), ...toWarnings(warnings)];
  const wait = awaitPolicy(target, { change });
  if (changed.size === 0 || (!isEverywhere && change(current) === undefined)) {
    const cause = request.unchanged === undefined ? '' : `: ${request.unchanged}`;
    const line =
      cause === '' && !notes.some((each) => each.startsWith('warning'))
        ? `No changes required for ${title}.`
        : `${title} is unchanged${cause}.`;
    return { notes, steps: [saying(line), wait] };
  }
  let write = async (): Promise<unknown> => await target.update(change);
  let what = `executables for ${title}`;
  const written = toExceptions(
    manager === undefined ? kept : [...plain.filter(({ container }) => changed.has(container)), ...kept],
    {
      ...(!isEverywhere && { namespace: target.namespace }),
      ...exception,
    },
  );
  notes.push(...written.map(describeCoverage));
  if (manager !== undefined) {
    const part = isTrial(before) ? 'trial' : 'enforced';
    what += `, by an exception in ${part === 'trial' ? 'the trial of ' : ''}ClusterWorkloadPolicy ${quote(manager)}`;
    write = async () =>
      await objectAt(connection, CLUSTER_POLICIES, manager)
        .update((object) => editClusterExceptions(object, part, adding(written)))
        .catch((error: unknown) => {
          ignoreForbidden(error);
          terminal.write(
            yamlText(part === 'trial' ? { trial: { exceptions: written } } : { exceptions: written }),
          );
          throw new PluginError(
            `ClusterWorkloadPolicy ${quote(manager)} manages ${title}, and you may not change it`,
            'ask an administrator to add the exceptions above to its spec',
          );
        });
  }
  const rules = allRules(after.spec);
  const added = Array.from(changed, ([container, entries]) => `${container}: added ${entries.join(', ')}`);
  const result = Array.from(
    changed.keys(),
    (each) => `${each}: ${formatEntries(rules.get(each)?.executables)}`,
  );
  const done = [`Successfully updated ${what}.`, ...(request.listsEntries === true ? added : [])];
  return { notes, steps: [{ write, done, would: [`Would ${update.verb} ${what}.`, ...result] }, wait] };
}

/** @param excepted the changes that are to become exceptions */
function refuseException(
  { isEverywhere, name }: RuleUpdate,
  manager: string | undefined,
  excepted: readonly RuleChange[],
): void {
  if (isEverywhere === true && manager === undefined)
    throw new PluginError(
      `WorkloadPolicy ${quote(name)} applies in one namespace; --all-namespaces needs a cluster policy`,
    );
  if (excepted.every(({ verb }) => verb === 'allow')) return;
  if (manager === undefined) throw new PluginError('an exception can only add to the rules');
  throw new PluginError(
    `ClusterWorkloadPolicy ${quote(manager)} manages this policy, and an exception can only add to its rules`,
    `kubectl edit clusterworkloadpolicy ${manager}`,
  );
}

function describeCoverage(exception: PolicyException): string {
  const { workload, image, until } = exception;
  const narrower = (workload ?? image) === undefined ? '; --workload or --image narrows it' : '';
  return `The exception covers ${describeScope(exception)}${until === undefined ? '' : `, until ${until}`}${narrower}.`;
}

function* findWarnings(
  before: WorkloadPolicy,
  after: WorkloadPolicy,
  changes: readonly RuleChange[],
): Generator<string> {
  for (const change of changes) yield* changeWarnings(change, allRules(after.spec));
  for (const { verb, container, settings } of changes) {
    const scope = { container: container === OTHER_CONTAINERS ? undefined : container };
    for (const path of verb === 'allow' ? (settings.allowed ?? []) : []) {
      const link = followLink(path, [before], scope);
      const text = describeLink(path, link);
      const remedy =
        link.target && `. To allow that: ${remedyCommand(after, container, { allowed: [link.target] })}`;
      if (text !== undefined && !settings.allowed?.includes(link.target ?? link.possible[0] ?? path))
        yield text + (remedy ?? '');
    }
  }
  const known = new Set(pathWarnings(before.spec));
  yield* pathWarnings(after.spec).filter((warning) => !known.has(warning));
  yield* describePolicyLosses(before.spec, after.spec, Date.now());
  for (const { settings } of changes.filter(({ verb }) => verb === 'allow')) {
    const {
      allowedPatterns = [],
      allowedLibraries = [],
      allowedInScripts = [],
      violationArguments = 'Omit',
    } = settings;
    const { allowedDrift = [], shellCallers = [] } = settings;
    yield* describeOpenings({
      allowedPatterns,
      allowedLibraries,
      allowedInScripts,
      allowedDrift,
      shellCallers,
      violationArguments,
    });
  }
  const unreached = [...after.spec.rulesByContainer.keys()].filter((name) => !followsDefault(after, name));
  if (unreached.length > 0 && changes.some(({ container }) => container === OTHER_CONTAINERS))
    yield `'*' does not reach the containers with their own rules: ${unreached.join(', ')}`;
}

/** The paths and patterns, and then the other settings that are written. */
function formatEntries(settings: Settings = {}): string {
  const { allowed = [], allowedPatterns = [], foreignRoot, otherMountNamespaces, ...others } = settings;
  const more = Object.entries({
    ...others,
    ...(otherMountNamespaces === 'unchecked' && { otherMountNamespaces }),
  });
  const entries = [...allowed, ...allowedPatterns, ...(foreignRoot === 'Allow' ? [HOST_FILES] : [])];
  const parts = [entries.join(', '), ...more.map(([name, value]) => formatSettings({ [name]: value }))];
  return parts.filter((part) => part !== '').join('; ') || '(nothing is allowed)';
}
