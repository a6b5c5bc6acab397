// Formats the warning about the execs that a change begins to deny. All commands and the browser page print this one.
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';
import { shellCommandOf } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { findUnlistable } from '../../advice/present-advice.ts';
import { groupsOf } from '../../base/groups.ts';
import { indentLine, type Line } from '../../base/line.ts';
import type { Warning } from '../../base/terminal.ts';
import { type Denial, isNew } from '../../forecast/forecast.ts';
import { describeFile, describeSource } from '../../forecast/denial-causes.ts';
import { toShellCommandLine } from './shell-suggestions.ts';

const HEADINGS = {
  entrypoint: 'the next pod cannot start, because protect mode will deny the entrypoint of a container:',
  certain:
    'protect mode will deny the following programs and shell commands. If an application needs one that was reported, "violations" shows how to allow it.',
  uncertain:
    'it is not known whether protect mode will deny the following programs and shell commands, because they were not recorded in full:',
  hook: 'protect mode may deny the following programs of probes and lifecycle hooks. The policy does not allow them under these names, but a name can be a symbolic link to an allowed program:',
} as const;

/**
 * Returns the warnings that list the denials which a change causes, if there are any. The caller must escape
 * unprintable characters before printing.
 */
export function warnOfDenials(denials: readonly Denial[]): Warning[] {
  const caused = denials.filter(isNew);
  // An entrypoint is often known from several sources, of which only some show that it is the entrypoint.
  const fileOf = ({ workload, exec }: Denial): string => `${workload.title} ${pathKey(exec)}`;
  const entrypoints = new Set(
    caused.filter((each) => each.role === 'entrypoint' && each.certainty === 'certain').map(fileOf),
  );
  const byHeading = Object.groupBy(caused, (each) => {
    if (entrypoints.has(fileOf(each))) return 'entrypoint';
    if (each.source === 'hook') return 'hook';
    return each.certainty === 'certain' ? 'certain' : 'uncertain';
  });
  return (['entrypoint', 'certain', 'uncertain', 'hook'] as const).flatMap((kind) => {
    const some = byHeading[kind];
    return some === undefined ? [] : { warning: HEADINGS[kind], details: listByPlace(some).map(indentLine) };
  });
}

/** Warns of the workloads whose denied shell commands vary so much that no rule can allow them. */
export function warnOfUnlistable(denials: readonly Denial[]): Warning[] {
  const byWorkload = groupsOf(
    denials.filter(isNew),
    (each) => `${each.workload.title} ${each.policy.metadata.name}`,
  );
  return byWorkload.flatMap((own) => {
    const [{ workload, policy }] = own;
    const why = findUnlistable(
      policy,
      own.flatMap((each) => (each.source === 'violation' ? each.exec : [])),
    );
    return why === undefined ? [] : { warning: `${workload.title}: ${why}` };
  });
}

/** Lists the denials below the containers in which they occur. Containers with an equal denial share a heading. */
function listByPlace(denials: readonly Denial[]): Line[] {
  const entries = new Map<string, { readonly line: Line; readonly places: Set<string> }>();
  const byPlace = Map.groupBy(
    denials,
    (each) => `${each.workload.title} (container ${each.exec.containerName})`,
  );
  for (const [place, own] of byPlace)
    for (const line of describeDenials(own))
      entries.getOrInsert(JSON.stringify(line), { line, places: new Set() }).places.add(place);
  const byPlaces = Map.groupBy(entries.values(), ({ places }) => [...places].sort().join(', '));
  return [...byPlaces].flatMap(([places, some]) => [
    `In ${places}:`,
    ...some.map(({ line }) => indentLine(line)),
  ]);
}

/** Describes each denied file once for its container. `remarks` says how the exec is known, and when it is denied. */
export function listDeniedFiles(denials: readonly Denial[]) {
  return groupsOf(denials, ({ exec }) => pathKey(exec)).map((ofFile) => {
    const first = ofFile.find(({ source }) => source === 'violation') ?? ofFile[0];
    const remarks = [describeSource(first, ofFile)];
    if (ofFile.every(({ role }) => role === 'session')) remarks.push('only through kubectl exec');
    if (ofFile.every(({ begins }) => begins === 'later'))
      remarks.push('allowed until a temporary exception ends');
    return { container: first.exec.containerName, file: describeFile(first), remarks: remarks.join(', ') };
  });
}

/** Returns a line for each file that is denied in one container, and for each recorded shell command. */
function describeDenials(denials: readonly Denial[]): Line[] {
  const hasCommand = ({ exec }: Denial): boolean =>
    exec.arguments !== undefined && hasShellName(exec.executablePath, 'restricted');
  const files = denials.filter((each) => !hasCommand(each) || each.reason !== 'Caller');
  const lines: Line[] = listDeniedFiles(files).map(({ file, remarks }) => `${file}, ${remarks}`);
  for (const { exec } of denials.filter(hasCommand))
    lines.push(toShellCommandLine(`${shellCommandOf(exec) ?? ''}${exec.argumentsTruncated ? '…' : ''}`));
  return lines;
}

/**
 * Returns the warning that the plugin cannot preview the denials. `cause` says why a policy or status is unreadable.
 */
export function describeUnknownDenials(cause: string): string {
  return `it is not known what protect mode denies, because ${cause}`;
}
