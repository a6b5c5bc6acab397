import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { describeFileViolation } from '@runtime-enforcer/api/resources/file-state';
import { isSameImage } from '@runtime-enforcer/api/schema/image-reference';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { allowEntries, denyEntries, HOST_FILES } from '@runtime-enforcer/api/policy/rule-changes';
import {
  isHostFile,
  type ViolationReason,
  type ViolationRecord,
} from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { getObject, POLICIES, policyOf, updateObject } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import {
  type EditedObject,
  editRules,
  type RuleEdit,
  type ContainerEntries,
  entryWarnings,
  type Verb,
} from '../cluster/rule-edits.ts';
import { type CommandOptions, dryRunOf, type RunCommand } from '../cluster/command-context.ts';
import { parseExecutableArgument, parsePatternArgument } from '../base/executable-argument.ts';
import { EXIT_OK } from '../base/exit-code.ts';
import { named } from '../output/named.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { dangerNotes } from '../cluster/proposal-findings.ts';
import { waitInForce } from './wait-in-force.ts';

/** Violations that an allow-list entry can resolve. */
const LISTABLE: ReadonlySet<ViolationReason> = new Set(['Unlisted', 'UnlistedContainer', 'NoPolicy']);

interface Request {
  readonly entries: readonly ContainerEntries[];
  /** The violations that stay, each with the reason. */
  readonly unresolved: readonly string[];
}

/** `policy allow`: appends entries to the allow-list of a container. */
export const allowExecutables: RunCommand = async (...given) => await changeExecutables('allow', ...given);

/** `policy deny`: removes entries from the allow-list of a container. */
export const denyExecutables: RunCommand = async (...given) => await changeExecutables('deny', ...given);

async function changeExecutables(
  verb: Verb,
  ...[context, [operand = '', container, ...paths], options]: Parameters<RunCommand>
): ReturnType<RunCommand> {
  const { terminal, connect } = context;
  const dryRun = dryRunOf(options);
  const name = policyName(operand);
  const fromViolations = options.flag('from-violations');
  const given = fromViolations ? undefined : readOperands(verb, container, paths, options);
  if (fromViolations && (paths.length > 0 || options.flag('pattern')))
    throw new UsageError('specify either paths or --from-violations');
  const connection = await connect({ dryRun: dryRun === 'server' });
  const place = { namespace: connection.namespace, name };
  const title = named('WorkloadPolicy', place);

  const current = await getObject(connection.client, POLICIES, place);
  // Computed once, so that a retry after a conflict never allows a path that is not printed.
  const request = given ?? readViolations(policyOf(current), container, options);
  const missing = options.flag('add-container') ? 'add' : 'refuse';
  const edits = request.entries.map((entries): RuleEdit => ({
    container: entries.container,
    apply: (rules) =>
      (verb === 'allow' ? allowEntries : denyEntries)(rules, entries.container, entries, missing),
  }));
  const edit = (object: KubeObject): EditedObject =>
    editRules(object, policyOf(object).spec.rulesByContainer, edits);

  const plan = edit(current);
  const warnings = [...request.unresolved, ...entryWarnings(verb, request.entries, plan.rules)];
  for (const warning of warnings) terminal.note(escapeUnprintable(`warning: ${warning}`));
  if (plan.changed.size === 0) {
    terminal.write(
      warnings.length === 0 ? `No changes required for ${title}.\n` : `${title} is unchanged.\n`,
    );
    await waitInForce(context, connection, place, options);
    return EXIT_OK;
  }
  if (dryRun !== 'client') {
    await updateObject(connection, POLICIES, place, (latest) => {
      const { changed, object } = edit(latest);
      return changed.size === 0 ? undefined : object;
    });
  }
  terminal.write(
    dryRun === 'none'
      ? `Successfully updated executables for ${title}.\n`
      : `Would ${verb} executables for ${title}.\n`,
  );
  for (const [containerName, added] of plan.changed) {
    const shown =
      dryRun === 'none'
        ? `added ${added.join(', ')}`
        : formatEntries(plan.rules.get(containerName)?.executables);
    if (dryRun !== 'none' || fromViolations)
      terminal.write(`${escapeUnprintable(`${containerName}: ${shown}`)}\n`);
    if (fromViolations) for (const note of added.flatMap(dangerNotes)) terminal.note(note);
  }
  if (dryRun === 'none') await waitInForce(context, connection, place, options);
  return EXIT_OK;
}

function readOperands(
  verb: Verb,
  container: string | undefined,
  texts: readonly string[],
  options: CommandOptions,
): Request {
  const hostFiles = options.flag('foreign-root');
  if (options.text('image') !== undefined) throw new UsageError('--image requires --from-violations');
  if (container === undefined || (texts.length === 0 && !hostFiles)) {
    throw new UsageError(
      `policy ${verb} needs a policy, a container and at least one executable`,
      `kubectl runtime-enforcer policy ${verb} POLICY CONTAINER EXECUTABLE...`,
    );
  }
  const listed = options.flag('pattern')
    ? { patterns: texts.map(parsePatternArgument) }
    : { paths: texts.map(parseExecutableArgument) };
  return { entries: [{ container, hostFiles, ...listed }], unresolved: [] };
}

function readViolations(
  { status }: WorkloadPolicy,
  only: string | undefined,
  options: CommandOptions,
): Request {
  const entries: ContainerEntries[] = [];
  const unresolved = new Set<string>();
  const violations = (status?.violations ?? []).filter(
    ({ containerName }) => (only ?? containerName) === containerName,
  );
  for (const violation of ofImage(violations, options.text('image'))) {
    const { containerName: container, executablePath, reason = 'Unlisted' } = violation;
    const path = parseExecutablePath(executablePath);
    const cause = isHostFile(violation) ? undefined : describeFileViolation(violation);
    if (path.ok && LISTABLE.has(reason)) entries.push({ container, paths: [path.value] });
    else if (cause !== undefined) unresolved.add(`${container}: ${executablePath}: ${cause}`);
    else if (!isHostFile(violation))
      unresolved.add(
        `${container}: no allow-list can permit ${executablePath || 'further violations'} (${reason})`,
      );
    else if (options.flag('foreign-root')) entries.push({ container, hostFiles: true });
    else
      unresolved.add(
        `${container}: ${executablePath} is a host file; add --foreign-root to allow ${HOST_FILES}`,
      );
  }
  return { entries, unresolved: [...unresolved] };
}

/** Throws a PluginError if only other images have violations, because the name may be mistyped. */
function ofImage(
  violations: readonly ViolationRecord[],
  wanted: string | undefined,
): readonly ViolationRecord[] {
  if (wanted === undefined || violations.length === 0) return violations;
  const matching = violations.filter(({ image = '' }) => isSameImage(wanted, image));
  if (matching.length > 0) return matching;
  const images = new Set(violations.map(({ image = 'unknown' }) => escapeUnprintable(image)));
  throw new PluginError(
    `no active violation is from image ${quote(wanted)}`,
    `images with violations: ${[...images].join(', ')}`,
  );
}

function formatEntries({
  allowed = [],
  allowedPatterns = [],
  foreignRoot,
}: Partial<ExecutableRules> = {}): string {
  return (
    [...allowed, ...allowedPatterns, ...(foreignRoot === 'Allow' ? [HOST_FILES] : [])].join(', ') ||
    '(nothing is allowed)'
  );
}
