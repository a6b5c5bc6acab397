// Keeps `protect cluster` and `protect namespace` from denying a container's entrypoint, or a program of a privileged
// DaemonSet. The running pods would not be affected, so nobody would notice before the next restart.
import { hookCommands } from '@runtime-enforcer/api/learning/hook-command';
import { type Command, plugin } from '../../base/command.ts';
import { PluginError } from '../../base/plugin-error.ts';
import { anyPolicyOf } from '../../cluster/objects.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { describeFile } from '../../forecast/denial-causes.ts';
import { type Denial, isNew, stopsContainer } from '../../forecast/forecast.ts';
import { kernelPaths } from '../../model/pod-volumes.ts';
import { describeStopped } from '../rules/entrypoint-refusal.ts';
import { isPrivileged } from './platform-namespaces.ts';
import { forecastTarget } from './protection-survey.ts';
import type { PolicyWrite, Protection, ProtectionDraft } from './protection-writes.ts';

/** Returns the error with which `protect` refuses these writes, unless the user has accepted that harm. */
export function findDenialHarm(
  { scope, changes }: ProtectionDraft,
  writes: readonly PolicyWrite[],
  { enforcesEntrypoints = [], enforcesPrivileged = [] }: Protection,
): PluginError | undefined {
  const enforcing = writes.filter(({ evidence, resumes }) => evidence !== undefined && resumes !== true);
  const denials = enforcing.flatMap(({ targets }) => targets.flatMap(forecastTarget));
  const checks = [
    ['--enforce-entrypoints', enforcesEntrypoints, denials.filter(stopsContainer), describeStopped],
    ['--enforce-privileged', enforcesPrivileged, denials.filter(endangersNode), describeEndangered],
  ] as const;
  for (const [option, accepted, harmful, describe] of checks) {
    const refused = harmful.filter(({ workload }) => !accepted.includes(workload.namespace));
    if (refused.length === 0) continue;
    const namespaces = [...new Set(harmful.map(({ workload }) => workload.namespace))];
    const { advice, commands } = findSafeWay(plugin`protect ${scope}`, changes, enforcing);
    return new PluginError(describe(refused), {
      text: `${advice} To enforce the rules there anyway, run the command with ${option} ${namespaces.join(',')}.`,
      onPage: advice,
      commands,
    });
  }
  return undefined;
}

function endangersNode(denial: Denial): boolean {
  const { workload, exec, role, reason, certainty } = denial;
  const [pod] = workload.specs;
  if (!isNew(denial) || certainty !== 'certain' || role === 'session') return false;
  if (workload.ref.kind !== 'DaemonSet' || !isPrivileged(pod)) return false;
  // A container of `kubectl debug` does not start again.
  if (!containerNames({ spec: { ...pod?.spec, ephemeralContainers: [] } }).includes(exec.containerName))
    return false;
  // In a container with exec probes, `role` cannot tell a probe from `kubectl exec`, which must never cause a refusal.
  // So an exec from outside counts only if a probe or a hook names its path, and the arguments are not what is denied.
  if (exec.origin !== 'exec' && exec.origin !== 'probe') return true;
  const hooks = hookCommands(pod?.spec).get(exec.containerName) ?? [];
  return reason !== 'Command' && hooks.flatMap(kernelPaths).includes(exec.executablePath);
}

function describeEndangered(denials: readonly Denial[]): string {
  const daemonSets = Array.from(
    Map.groupBy(denials, ({ workload }) => workload.title),
    ([title, own]) => `${title} (${[...new Set(own.map(describeFile))].join(', ')})`,
  );
  return `protect mode would deny programs of these privileged DaemonSets, so a node could lose its network or its storage: ${daemonSets.join(', ')}`;
}

function findSafeWay(protect: Command, changes: readonly string[], writes: readonly PolicyWrite[]) {
  const allow = 'If a workload needs such a program, allow the program first.';
  if (writes.some(({ current }) => anyPolicyOf(current).spec.mode === 'protect'))
    return {
      advice: `${allow} --ready-after cannot be used here, because the policy is already in protect mode.`,
      commands: [],
    };
  const gradual = protect.with('--mode', 'protect', '--ready-after', '7d');
  const isMonitored = changes.length === 0 && writes.every(({ verb }) => verb === 'update');
  return {
    advice: `${allow} Or keep each workload in monitor mode until it is ready, with the ${isMonitored ? 'command' : 'commands'} below.`,
    commands: isMonitored ? [gradual] : [protect.with(...changes), gradual],
  };
}
