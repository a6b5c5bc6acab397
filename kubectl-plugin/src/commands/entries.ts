import { quote } from '@runtime-enforcer/api/schema/field-error';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import { plugin } from '../base/command.ts';
import type { NarrowScope } from '../evidence/narrow-scope.ts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { parseExecutableArgument } from '../base/executable-argument.ts';
import { CommandLineError, UsageError } from '../base/plugin-error.ts';
import type { CommandContext, CommandOptions, RunCommand } from '../cluster/command-context.ts';
import { policyStatusOf } from '../cluster/objects.ts';
import { findPolicies, inNamespaceOf } from '../cluster/policy-lookup.ts';
import { isNamespaceOperand, namespaceName, policyName, proposalName } from '../cluster/resource-names.ts';
import { createWriteCommand, EDITING } from '../plans/apply-plan.ts';
import { requestRemedies } from '../plans/rules/violation-requests.ts';
import { parseEntries, planProposalEdit, planPruning } from '../plans/proposals/proposal-entries.ts';
import { planClusterRecording } from '../plans/rules/recording.ts';
import { planRuleUpdate } from '../plans/rules/rule-update.ts';
import { planBulkAllow } from '../plans/rules/bulk-allow.ts';
import type { RuleChange } from '../rules/rule-edits.ts';
import { parseChange, parseSetting } from '../rules/setting-text.ts';
import { parseEnd, toTimestamp } from '../base/duration.ts';
import { resolveWorkloadOption } from '../model/workload-names.ts';
import { parseChosenCommands, planChosenCommands } from '../plans/proposals/proposal-commands.ts';
import type { RuleUpdate } from '../plans/rules/rule-edit.ts';
import { requestAddition, requestChanges } from '../plans/rules/path-requests.ts';

/**
 * The boolean options that cannot be used when `policy allow --from-violations` acts on a whole namespace or cluster.
 * That form of the command allows only shell commands, and these options concern other permissions.
 */
const SINGLE_FLAGS = ['allow-drift', 'foreign-root', 'pattern', 'library', 'add-container'];

/**
 * Implements `policy allow`, which adds programs to a container's allow-list. With `--from-violations`, the command
 * reads the policy's violations, and changes the policy so that it allows those execs.
 */
export const allow: RunCommand = async (context, operands, options) => {
  const hasScope = (options.text('workload') ?? options.text('image')) !== undefined;
  const isBulk = isNamespaceOperand(operands[1] ?? '') || (options.flag('all-namespaces') && !hasScope);
  const isForAll = options.flag('from-violations') && isBulk;
  return await (isForAll ? allowForAllWorkloads : allowInScope)(context, operands, options);
};

const allowForAllWorkloads = createWriteCommand(
  { ...EDITING, asks: 'always' },
  async ({ connect }, [operand = '', ...others], options) => {
    const [first = '', ...further] = others;
    const namespace = isNamespaceOperand(first) ? namespaceName(first) : undefined;
    const extras = [
      ...(namespace === undefined ? others : further),
      ...SINGLE_FLAGS.filter((name) => options.flag(name)).map((name) => `--${name}`),
    ];
    if (options.texts('id').length > 0) extras.push('--id');
    for (const name of ['for', 'workload', 'image'])
      if (options.text(name) !== undefined) extras.push(`--${name}`);
    if (extras[0] !== undefined && namespace !== undefined)
      throw new UsageError(
        `${quote(extras[0])} cannot be combined with ${first}`,
        'for a whole namespace, --from-violations allows only the recorded shell commands, permanently and for all workloads of the namespace',
      );
    if (extras[0] !== undefined)
      throw new UsageError(
        `with ${quote(extras[0])}, --all-namespaces requires --image or --workload`,
        'without --image or --workload, --from-violations -A allows only the recorded shell commands, permanently and for all workloads',
      );
    policyName(operand);
    return await planBulkAllow(await connect(), { operand, namespace, reason: options.text('reason') });
  },
);

const allowInScope = createRuleCommand('allow', ([container, ...paths], options, named) => {
  if (!options.flag('from-violations'))
    return requestAddition({ ...readEntries('allow', container, paths, options), scope: named });
  if (options.flag('pattern') || options.flag('library'))
    throw new UsageError(
      '--from-violations chooses the kind of rule itself, so it cannot be combined with --pattern or --library',
    );
  const invalid = options.texts('id').find((id) => !/^\d+$/.test(id));
  if (invalid !== undefined) throw new UsageError(`invalid violation ID ${quote(invalid)}`);
  const ids = options.texts('id').map(Number);
  const consents = (name: string) => options.flag(name);
  const workload = named?.workload;
  const scope = options.flag('all-namespaces') ? (named ?? {}) : undefined;
  const place = ids.length > 0 ? '--from-violations --id' : '--from-violations';
  const image = options.text('image');
  return requestRemedies({ container, paths, ids, place, image, workload, scope, consents });
});

/** Implements `policy deny`, which removes programs from a container's allow-list and from the exceptions. */
export const deny = createRuleCommand('deny', ([container, ...paths], options, scope) =>
  requestChanges([{ ...readEntries('deny', container, paths, options), scope }]),
);

const setInNamespace = createRuleCommand('change', ([container = '', ...texts], _options, scope) =>
  requestChanges(texts.map((text) => ({ ...parseChange(container, text), scope }))),
);

/**
 * Implements `policy set`, which changes a field of a container's rules, such as `drift=Deny`. The form `policy set
 * POLICY '*' violationArguments=Record -A` is a special case. It makes a whole cluster policy record the arguments of
 * violations, and the value `Omit` turns that off again.
 */
export const set: RunCommand = async (context, operands, options) => {
  const [operand = '', ...change] = operands;
  const value = (['Record', 'Omit'] as const).find(
    (each) => change.join() === `*,violationArguments=${each}`,
  );
  const isException = ['workload', 'image', 'for'].some((name) => options.text(name) !== undefined);
  if (value === undefined || isException || !options.flag('all-namespaces'))
    return await setInNamespace(context, operands, options);
  const name = policyName(operand);
  const run = createWriteCommand(
    EDITING,
    async ({ connect }) => await planClusterRecording(await connect(), name, value),
  );
  return await run(context, operands, options);
};

/**
 * Creates the command `proposal allow` or `proposal deny`, which adds programs to a proposal or removes them. With
 * `--command`, `proposal allow` instead replaces the commands (lists of arguments) that were learned for one program.
 */
export function createProposalCommand(verb: 'allow' | 'deny'): RunCommand {
  return createWriteCommand(
    EDITING,
    async ({ connect }, [operand = '', container = '', ...texts], options) => {
      const entries = parseEntries(texts, options.flag('pattern') ? 'patterns' : 'paths');
      if (options.texts('command').length > 0) {
        const choice = parseChosenCommands(container, entries, options.texts('command'));
        return await planChosenCommands(await connect(), proposalName(operand), choice);
      }
      const edit = { verb, name: proposalName(operand), container, entries };
      return await planProposalEdit(await connect(), edit);
    },
  );
}

export const pruneProposal = createWriteCommand(EDITING, async ({ connect }, [operand = ''], options) => {
  const name = proposalName(operand);
  const unusedFor = options.text('unused-for');
  if (unusedFor === undefined) throw new UsageError('--unused-for is required, such as --unused-for 14d');
  return await planPruning(await connect(), name, unusedFor);
});

function createRuleCommand(
  verb: string,
  read: (
    operands: readonly string[],
    options: CommandOptions,
    scope: NarrowScope | undefined,
  ) => RuleUpdate['request'],
): RunCommand {
  return createWriteCommand(
    EDITING,
    async ({ terminal, connect, now }, [operand = '', ...others], options) => {
      const scope = await readScope({ connect }, options);
      const request = read(others, options, scope);
      policyName(operand);
      const isEverywhere = options.flag('all-namespaces');
      if (isEverywhere && scope === undefined)
        throw new UsageError('--all-namespaces requires --image or --workload');
      const addsContainer = options.flag('add-container');
      const isTemporary = readPeriod(options, now()).exception?.until !== undefined;
      const given = await connect();
      const connection = isEverywhere ? await inNamespaceOf(given, operand) : given;
      // The end time of a temporary exception must follow the API server's clock. `now()` uses that clock only after
      // the first response from the server, so send a request here and discard its result.
      if (isTemporary) await findPolicies(connection, operand);
      const update = { verb, request, addsContainer, isEverywhere, ...readPeriod(options, now()) };
      const planFor = async (name: string) => await planRuleUpdate(connection, { ...update, name }, terminal);
      if (!options.flag('from-violations') || options.texts('id').length > 0) return await planFor(operand);
      // If the operand names a cluster policy with a trial, the namespace has two copies, each with its own violations:
      // one for the enforced rules and one for the trial. Make a plan for each copy that has violations.
      const [enforced, trial] = await findPolicies(connection, operand);
      const isViolated = (policy: KubeObject) => policyStatusOf(policy).violations.length > 0;
      if (trial === undefined || !isViolated(trial)) return await planFor(operand);
      if (!isViolated(enforced)) return await planFor(trial.metadata.name);
      const parts = [enforced, trial].map((policy) => async () => await planFor(policy.metadata.name));
      return { parts };
    },
  );
}

/** Parses `--for` and `--reason` into the fields of an exception. `--for 0` withdraws the exception instead. */
function readPeriod(options: CommandOptions, now: Date): Pick<RuleUpdate, 'exception' | 'withdraws'> {
  const [reason, time] = [options.text('reason'), options.text('for')];
  const exception = reason === undefined ? {} : { reason };
  if (time === undefined) return { exception };
  const until = parseEnd(time, now);
  if (until !== undefined) return { exception: { ...exception, until, since: toTimestamp(now) } };
  if (options.flag('from-violations'))
    throw new UsageError(
      '--for 0 withdraws the exception for the executables that you name, so it cannot be combined with --from-violations',
    );
  return { withdraws: true };
}

/** Returns the workload and the image repository that `--workload` and `--image` select, or undefined without them. */
export async function readScope(
  context: Pick<CommandContext, 'connect'>,
  options: CommandOptions,
): Promise<NarrowScope | undefined> {
  const [workload, image] = [options.text('workload'), options.text('image')];
  if (workload === undefined && image === undefined) return undefined;
  const ofImage = image === undefined ? {} : { image: repositoryOf(image) };
  if (workload === undefined) return ofImage;
  const { kind, name } = await resolveWorkloadOption(context, options, workload);
  return { workload: { kind, name }, ...ofImage };
}

function readEntries(
  verb: 'allow' | 'deny',
  container: string | undefined,
  texts: readonly string[],
  options: CommandOptions,
): RuleChange {
  const hostFiles = options.flag('foreign-root');
  if (options.texts('id').length > 0) throw new UsageError('--id requires --from-violations');
  if (options.flag('allow-drift')) throw new UsageError('--allow-drift requires --from-violations');
  if (container === undefined || (texts.length === 0 && !hostFiles)) {
    throw new CommandLineError(
      `policy ${verb} needs a policy, a container and at least one executable`,
      plugin`policy ${verb} POLICY CONTAINER EXECUTABLE...`,
    );
  }
  const listed = options.flag('library')
    ? parseSetting('allowedLibraries', [...new Set(texts.map(parseExecutableArgument))])
    : parseEntries(texts, options.flag('pattern') ? 'patterns' : 'paths');
  return { verb, container, settings: hostFiles ? { ...listed, foreignRoot: 'Allow' } : listed };
}
