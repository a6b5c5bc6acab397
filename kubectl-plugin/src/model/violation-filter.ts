import { alertMsOf } from '@runtime-enforcer/api/status/violations/violation-rows';
import { EXEC_ORIGINS } from '@runtime-enforcer/api/resources/exec-origin';
import { VIOLATION_ACTIONS, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { workloadOrPodOf } from '@runtime-enforcer/api/resources/pod-workload';
import { isSameWorkload } from '@runtime-enforcer/api/resources/workload';
import { parseDuration } from '../base/duration.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { CommandContext, CommandOptions } from '../cluster/command-context.ts';
import { resolveWorkloadOption } from './workload-names.ts';

export type ViolationFilter = (record: ViolationRecord) => boolean;

/**
 * Builds a filter for violations from `--workload`, `--pod`, `--action`, `--origin` and `--since`. A violation must
 * match all given options. Returns undefined if none is given.
 * @throws UsageError if a value is invalid
 */
export async function readViolationFilter(
  context: Pick<CommandContext, 'connect' | 'now'>,
  options: CommandOptions,
): Promise<ViolationFilter | undefined> {
  const parsers: Readonly<Record<string, (text: string) => ViolationFilter>> = {
    pod: (name) => (record) => record.podName === name,
    action(text) {
      const actions = parseWords('action', text, VIOLATION_ACTIONS);
      return ({ action }) => actions.includes(action);
    },
    origin(text) {
      const origins = parseWords('origin', text, EXEC_ORIGINS);
      return ({ origin = 'unknown' }) => origins.includes(origin);
    },
    since(text) {
      const ageMs = parseDuration(text, '--since');
      let sinceMs: number | undefined;
      return (record) => {
        // Do not read the clock before the first violation arrives. The plugin learns the cluster's time from a
        // response of the API server, and would use the local time before that.
        sinceMs ??= context.now().getTime() - ageMs;
        // Alerts suggest `--since 1h`, which must also list a violation that has just been stored after a delay.
        return alertMsOf(record) >= sinceMs;
      };
    },
  };
  const filters = Object.entries(parsers).flatMap(([name, parse]) => {
    const text = options.text(name);
    return text === undefined ? [] : [parse(text)];
  });
  const workload = options.text('workload');
  if (workload !== undefined) filters.push(await readWorkloadFilter(context, options, workload));
  return filters.length === 0 ? undefined : (record) => filters.every((filter) => filter(record));
}

/**
 * Builds the filter for `--workload`, whose value is `TYPE/NAME`, or a bare name that matches workloads of any kind.
 */
async function readWorkloadFilter(
  context: Pick<CommandContext, 'connect'>,
  options: CommandOptions,
  text: string,
): Promise<ViolationFilter> {
  if (!/^(?:[^/]+\/)?[^/]+$/.test(text))
    throw new UsageError(
      `invalid --workload ${quote(text)}, expected NAME or TYPE/NAME, such as deployment/web`,
    );
  const named = text.includes('/') ? await resolveWorkloadOption(context, options, text) : undefined;
  return (record) => {
    const workload = workloadOrPodOf(record);
    return isSameWorkload(named ?? { kind: workload.kind, name: text }, workload);
  };
}

function parseWords(option: string, text: string, known: readonly string[]): readonly string[] {
  const words = text.split(',');
  const unknown = words.find((word) => !known.includes(word));
  if (unknown === undefined) return words;
  throw new UsageError(`invalid --${option} ${quote(unknown)}, expected one of ${known.join(', ')}`);
}
