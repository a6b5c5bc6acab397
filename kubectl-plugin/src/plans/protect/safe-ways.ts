// Tells the user of `protect cluster` or `protect namespace` how to reach protect mode without the harm for which the
// review has refused the command.
import { isDeepStrictEqual } from 'node:util';
import { type Command, plugin } from '../../base/command.ts';
import { anyPolicyOf } from '../../cluster/objects.ts';
import type { ClusterChange } from '../changes.ts';
import type { Advice, HarmKind } from '../refusal.ts';
import { toExclusionCommand } from './platform-namespaces.ts';
import { clusterChangeOf, type PolicyWrite, type ProtectionDraft } from './protection-writes.ts';

const NOT_GRADUAL = '--ready-after cannot be used here, because the policy is already in protect mode.';

/**
 * Returns undefined where the general advice fits.
 * @param namespaces the namespaces that have the harm
 */
export function findSafeWay(
  { scope, changes }: ProtectionDraft,
  writes: readonly PolicyWrite[],
  harm: HarmKind,
  namespaces: readonly string[],
): Advice | undefined {
  const harmful = writes.filter(({ targets }) =>
    targets.some((each) => namespaces.includes(each.namespace.name)),
  );
  const isEnforcing = harmful.some(({ current }) => anyPolicyOf(current).spec.mode === 'protect');
  const protect = plugin`protect ${scope}`;
  const isMonitored = changes.length === 0 && harmful.every(({ verb }) => verb === 'update');
  const gradual = protect.with('--mode', 'protect', '--ready-after', '7d');
  const commands = isMonitored ? [gradual] : [protect.with(...changes), gradual];
  const below = `with the ${isMonitored ? 'command' : 'commands'} below`;
  if (harm === 'deniedEntrypoint' || harm === 'deniedPrivileged') {
    const allow = 'If a workload needs such a program, allow the program first.';
    if (isEnforcing) return { text: `${allow} ${NOT_GRADUAL}`, commands: [] };
    return { text: `${allow} Or keep each workload in monitor mode until it is ready, ${below}.`, commands };
  }
  if (harm !== 'unseenPrivileged') return undefined;
  const cluster = harmful.map(clusterChangeOf).find((each) => each !== undefined);
  if (cluster === undefined)
    return isEnforcing
      ? undefined
      : { text: `Keep each workload in monitor mode until it is ready, ${below}.`, commands };
  const advice = adviseOnUnseenStart(cluster, commands);
  const exclusion =
    'Or leave the namespaces of those DaemonSets out of the policy, with the last command below.';
  return {
    text: `${advice.text} ${exclusion}`,
    onPage: `${advice.onPage ?? advice.text} ${exclusion}`,
    commands: [...advice.commands, toExclusionCommand(cluster.after, namespaces)],
  };
}

/** @param gradual the command with `--ready-after`, after one for a first run in monitor mode if that is needed */
function adviseOnUnseenStart({ before, after }: ClusterChange, gradual: readonly Command[]): Advice {
  if (before?.spec.mode !== 'protect') {
    const isMonitored = gradual.length === 1;
    return {
      text: `Use --ready-after, which keeps each workload in monitor mode until it is ready${isMonitored ? '' : ', after a first run in monitor mode'}.`,
      onPage: `To keep each workload in monitor mode until it is ready, run the first ${isMonitored ? 'command' : 'two commands'} below.`,
      commands: gradual,
    };
  }
  if (!isDeepStrictEqual(before.spec.namespaceSelector, after.spec.namespaceSelector))
    return {
      text: `${NOT_GRADUAL} To monitor a further namespace first, add an item with that namespace and "mode: monitor" to spec.exceptions of the policy, and then run the command again.`,
      commands: [],
    };
  return {
    text: `${NOT_GRADUAL} Test new rules in a trial, by leaving out --mode, and restart the DaemonSets before you adopt the trial.`,
    onPage: 'Restart the DaemonSets while the trial runs, and adopt the trial afterwards.',
    commands: [],
  };
}
