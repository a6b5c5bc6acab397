import type { NamespaceSelector } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { parseDuration } from '../base/duration.ts';
import { UsageError } from '../base/plugin-error.ts';
import {
  type CommandContext,
  type CommandOptions,
  modeOf,
  relaxedModeOf,
  type RunCommand,
} from '../cluster/command-context.ts';
import { POLICIES, typeName } from '../cluster/objects.ts';
import { namespaceName, policyName, selectorOf } from '../cluster/resource-names.ts';
import { parseOutputFormat, printObjects } from '../output/print.ts';
import { createWriteCommand, PROTECTING } from '../plans/apply-plan.ts';
import { withoutFutileWaits } from '../plans/unprotect/break-glass.ts';
import { IMAGE_POLICY } from '../plans/policies/namespace-policy.ts';
import { planNamespaceProtection } from '../plans/protect/namespace-protection.ts';
import { planClusterProtection } from '../plans/protect/protection.ts';
import type { Protection } from '../plans/protect/protection-writes.ts';
import { planNamespaceMonitoring, planNamespaceRelease } from '../plans/unprotect/unprotection.ts';
import { readMonitorRequest } from '../plans/unprotect/monitor-request.ts';
import { parseSetting } from '../rules/setting-text.ts';
import { planClusterEasing, planClusterRelease } from '../plans/unprotect/cluster-unprotection.ts';
import { planClusterPause } from '../plans/unprotect/cluster-pause.ts';
import { planNamespacePause } from '../plans/unprotect/pause-plans.ts';
import { readAccepted } from '../plans/refusal.ts';

export const protectCluster = createWriteCommand(PROTECTING, async (context, _operands, options) => {
  const protection = readProtection(context, options);
  const name = policyName(options.text('name') ?? IMAGE_POLICY);
  const selector = selectorOf(options);
  const namespaceSelector = selector && toNamespaceSelector(selector);
  const addsInitFiles = options.flag('init-files');
  return await planClusterProtection(
    await context.connect(),
    { name, namespaceSelector, addsInitFiles },
    protection,
  );
});

export const protectNamespaces = createWriteCommand(PROTECTING, async (context, operands, options) => {
  const protection = readProtection(context, options);
  const names = [...new Set(operands.map(namespaceName))];
  return await planNamespaceProtection(await context.connect(), names, protection);
});

export const unprotectCluster = createWriteCommand(PROTECTING, async ({ connect }, _operands, options) => {
  const name = policyName(options.text('name') ?? IMAGE_POLICY);
  const mode = relaxedModeOf(options);
  const dropsTrial = options.flag('trial');
  const allowsShells = options.flag('restrict');
  const pause = readMonitorRequest(options);
  if (pause !== undefined) {
    if (dropsTrial || allowsShells)
      throw new UsageError('--for cannot be combined with --trial or --restrict');
    return await planClusterPause(await connect(), name, pause);
  }
  if ([mode !== undefined, dropsTrial, allowsShells].filter(Boolean).length > 1)
    throw new UsageError('specify at most one of --mode, --trial and --restrict');
  if (dropsTrial) return await planClusterEasing(await connect(), name, 'trial');
  if (allowsShells) return await planClusterEasing(await connect(), name, 'shells');
  return await planClusterRelease(await connect(), name, mode);
});

/**
 * Implements `unprotect namespace`. If neither `--mode` nor `--for` is given, the command does not wait until the nodes
 * have loaded the change, unless the user passes `--wait`. Scripts for earlier releases expect that form of the command
 * to return at once.
 */
export const unprotectNamespaces: RunCommand = async (context, operands, options) => {
  const names = [...new Set(operands.map(namespaceName))];
  const opening = readMonitorRequest(options);
  const waits = opening !== undefined || relaxedModeOf(options) !== undefined;
  return await createWriteCommand({ ...PROTECTING, waits }, async ({ connect }) => {
    const connection = await connect();
    const { reader } = connection;
    if (!waits) return await planNamespaceRelease(connection, names);
    if (opening === undefined)
      return await withoutFutileWaits(reader, await planNamespaceMonitoring(connection, names));
    return await planNamespacePause(connection, names, opening);
  })(context, operands, options);
};

function readProtection({ terminal }: CommandContext, options: CommandOptions): Protection {
  const format = parseOutputFormat(options.text('output'), ['table', 'json', 'yaml']);
  const denied = options.texts('deny');
  const restricts = options.flag('restrict');
  const allowsLearned = options.flag('allow-learned');
  if (allowsLearned && !restricts) throw new UsageError('--allow-learned requires --restrict');
  const additions: Writable<Settings> = {};
  if (restricts) additions.shells = 'Deny';
  if (denied.length > 0) Object.assign(additions, parseSetting('denied', [...new Set(denied)]));
  const protection = {
    mode: modeOf(options),
    converts: options.flag('convert'),
    allowsLearned,
    records: options.flag('record'),
    enforcesPrivileged: readAccepted(options).privileged ?? [],
    readyAfter: readReadyAfter(options),
    additions: Object.keys(additions).length > 0 ? additions : undefined,
  };
  if (format.kind === 'table') return protection;
  const type = typeName(POLICIES);
  return {
    ...protection,
    show: (objects) => printObjects(terminal, format, { objects, single: objects.length === 1, type }),
  };
}

/** Parses `--ready-after`. Throws a UsageError for an invalid duration or a conflicting option. */
function readReadyAfter(options: CommandOptions): Protection['readyAfter'] {
  const text = options.text('ready-after');
  if (text === undefined) return undefined;
  if (modeOf(options) !== 'protect') throw new UsageError('--ready-after requires --mode protect');
  if (options.flag('convert') || options.text('selector') !== undefined)
    throw new UsageError(
      '--ready-after cannot be combined with --selector or --convert, because it checks only the pods that the policy has already monitored. Run the command with --selector or --convert first',
    );
  return { text, ms: parseDuration(text, '--ready-after') };
}

/** Converts `--selector` to a cluster policy's `namespaceSelector`. Throws a UsageError for `<` and `>`. */
function toNamespaceSelector(selector: LabelSelector): NamespaceSelector {
  const matchExpressions = selector.map((term) => {
    const { key, operator } = term;
    if (operator === 'Gt' || operator === 'Lt') throw new UsageError('--selector: < and > are not supported');
    return 'values' in term ? { key, operator, values: [...term.values] } : { key, operator };
  });
  return matchExpressions.length === 0 ? {} : { matchExpressions };
}
