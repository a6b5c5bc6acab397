import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { parseDuration } from '../base/duration.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { RunCommand } from '../cluster/command-context.ts';
import { policyName } from '../cluster/resource-names.ts';
import { createWriteCommand, EDITING } from '../plans/apply-plan.ts';
import { planDeletedNamespace } from '../plans/rules/deleted-namespace.ts';
import { planCanary, planMode, planScopeMode } from '../plans/rules/policy-mode.ts';
import { findPolicyName } from '../cluster/policy-lookup.ts';
import { readScope } from './entries.ts';
import { findMissingCopyError } from '../plans/unprotect/missing-copy-error.ts';
import { readMonitorRequest } from '../plans/unprotect/monitor-request.ts';
import { planWorkloadMonitor } from '../plans/unprotect/workload-monitor.ts';

const MAX_WINDOW_MS = 365 * 86_400_000;

/** Creates the command `policy protect` or `policy monitor`, which switches a policy, or a part of it, to `mode`. */
export function createModeCommand(mode: PolicyMode): RunCommand {
  return createWriteCommand(
    { ...EDITING, yesOverrides: mode === 'protect' },
    async ({ connect }, [operand = ''], options) => {
      policyName(operand);
      const container = options.text('container');
      const opening = mode === 'monitor' ? readMonitorRequest(options) : undefined;
      if (opening !== undefined) {
        const { workload, image } = (await readScope({ connect }, options)) ?? {};
        if (workload === undefined) throw new UsageError('--for requires --workload');
        if ((image ?? container) !== undefined)
          throw new UsageError(
            '--for switches a whole workload to monitor mode, so it cannot be combined with --image or --container',
          );
        return await planWorkloadMonitor(await connect(), operand, workload, opening);
      }
      const connection = await connect();
      const narrow = await readScope({ connect }, options);
      const scope = container === undefined ? { ...narrow } : { ...narrow, container };
      let name: string;
      try {
        name = await findPolicyName(connection, operand);
      } catch (error) {
        if (!(error instanceof PluginError)) throw error;
        if (mode === 'monitor')
          throw (await findMissingCopyError(connection, operand, narrow?.workload)) ?? error;
        const plan = await planDeletedNamespace(connection, policyName(operand), scope);
        if (plan === undefined) throw error;
        return plan;
      }
      return narrow === undefined
        ? await planMode(connection, name, mode, container)
        : await planScopeMode(connection, name, mode, scope);
    },
  );
}

export const canary = createWriteCommand(EDITING, async ({ connect, now }, [operand = ''], options) => {
  policyName(operand);
  const durationMs = parseDuration(options.text('for') ?? '1h', '--for');
  if (durationMs > MAX_WINDOW_MS) throw new UsageError('--for: expected at most 365d');
  const connection = await connect();
  const name = await findPolicyName(connection, operand);
  const end = new Date(now().getTime() + durationMs).toISOString().replace(/\.\d+/, '');
  return await planCanary(connection, name, durationMs === 0 ? undefined : end);
});
