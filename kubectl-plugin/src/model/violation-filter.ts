import { alertMsOf } from '@runtime-enforcer/api/status/violations/violation-rows';
import { EXEC_ORIGINS } from '@runtime-enforcer/api/resources/exec-origin';
import { VIOLATION_ACTIONS, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { workloadOrPodOf } from '@runtime-enforcer/api/resources/pod-workload';
import {
  isCustomKind,
  isSameWorkload,
  type WorkloadReference,
} from '@runtime-enforcer/api/resources/workload';
import { parseDuration } from '../base/duration.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { CommandContext, CommandOptions } from '../cluster/command-context.ts';
import type { Connection } from '../cluster/connection.ts';
import { PODS_AND_OBJECTS, readNamespace } from './namespace-reader.ts';
import type { Workload } from './workload.ts';
import { resolveWorkloadOption } from './workload-names.ts';
import { narrowToWorkloads } from './workload-reader.ts';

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
  const listed =
    named && !options.flag('all-namespaces') ? await readWorkload(await context.connect(), named) : undefined;
  return (record) => {
    if (listed?.hasViolation(record) === true) return true;
    const workload = workloadOrPodOf(record);
    return isSameWorkload(named ?? { kind: workload.kind, name: text }, workload);
  };
}

/**
 * Reads the pods of a workload, which reveal the violations for which an agent has guessed another workload. Returns
 * undefined if all pods of the namespace would have to be listed for that, as for a CronJob.
 */
async function readWorkload(connection: Connection, named: WorkloadReference): Promise<Workload | undefined> {
  const { reader, namespace } = await narrowToWorkloads(connection, [named]);
  // The pods have already been listed to resolve the type of a custom resource, and the reader remembers them.
  if (!reader.isNarrowed && !isCustomKind(named.kind)) return undefined;
  return (await readNamespace(reader, namespace, PODS_AND_OBJECTS)).workload(named);
}

function parseWords(option: string, text: string, known: readonly string[]): readonly string[] {
  const words = text.split(',');
  const unknown = words.find((word) => !known.includes(word));
  if (unknown === undefined) return words;
  throw new UsageError(`invalid --${option} ${quote(unknown)}, expected one of ${known.join(', ')}`);
}
