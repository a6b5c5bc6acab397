// The messages about what a proposal may be missing, and about rules that allow more than single paths. Unprintable
// characters in the messages are escaped.
import { entriesOf, isPattern, SWITCHES } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ContainerCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import type { ReviewedPattern } from './pattern-review.ts';
import type { Concern } from '@runtime-enforcer/api/learning/proposal-review';

export const CONCERN_MESSAGES = {
  dangerous: 'dangerous',
  interactive: 'only from kubectl exec',
  writable: 'in a world-writable directory',
  once: 'seen once',
  oneNode: 'on one node only',
  noEvidence: 'no evidence',
  unused: 'unused',
} as const satisfies Record<Concern, string>;

/**
 * Returns a message for each sign that learning missed something, which protect mode would then deny.
 * @param hookAdvice tells the user how to allow the program of a probe or hook that did not run
 */
export function describeGaps(
  { startSeen, full, missingCommands }: ContainerCoverage,
  hookAdvice = 'add --hook-commands',
): readonly string[] {
  const gaps: string[] = [];
  if (!startSeen)
    gaps.push(
      'learning did not see this container start, so the programs that it needs at start-up may be missing. Restart the workload before you promote the proposal',
    );
  if (full)
    gaps.push('the proposal reached its size limit, so some programs of the workload may be missing from it');
  for (const { command, executablePath } of missingCommands) {
    const problem =
      executablePath === undefined
        ? 'could not be resolved to a file. Check that the proposal lists the program'
        : `did not run during learning. To allow ${executablePath} anyway, ${hookAdvice}`;
    gaps.push(`the probe or hook command "${command}" ${problem}`);
  }
  return gaps.map(escapeUnprintable);
}

/**
 * Returns a warning for each container with a writable persistent volume. Learning may have missed the programs that
 * such a container runs only on an empty volume, or only on a filled one.
 * @param advice tells the user how to add those programs
 */
export function volumeGaps(
  containers: readonly ContainerCoverage[],
  advice = '--compare-draft lists further programs that the image is likely to start, and --add-draft adds them',
): readonly string[] {
  return containers
    .filter(({ persistentMounts }) => persistentMounts.length > 0)
    .map(({ containerName, persistentMounts }) =>
      escapeUnprintable(
        `container ${containerName} keeps data on a persistent volume at ${persistentMounts.join(', ')}. It may need other programs on an empty volume than on a filled volume, ` +
          `and learning may have seen only one of the two cases. ${advice}`,
      ),
    );
}

export function suggestionNotes(patterns: readonly ReviewedPattern[]): readonly string[] {
  return patterns.flatMap((each) => {
    if (each.replaces === undefined) return [];
    const { containerName, pattern, replaces } = each;
    const line = `container ${containerName}: --patterns would replace ${replaces.join(', ')} with ${pattern}`;
    return [line, ...risksOf(each).map((risk) => `  warning: that pattern ${risk}`)].map(escapeUnprintable);
  });
}

/** Returns warnings about the risky rules of a proposal, such as a very wide pattern or `foreignRoot: Allow`. */
export function ruleWarnings(
  { spec, status }: WorkloadPolicyProposal,
  patterns: readonly ReviewedPattern[],
): readonly string[] {
  return [...spec.rulesByContainer].flatMap(([name, { mode, executables }]) => {
    const hostFiles = (status?.observations ?? [])
      .filter((each) => each.containerName === name && each.foreignRoot === true)
      .map(({ executablePath }) => executablePath);
    const warnings = patterns
      .filter((each) => each.containerName === name && each.replaces === undefined)
      .flatMap((each) => risksOf(each).map((risk) => `the pattern ${each.pattern} ${risk}`));
    if (executables.foreignRoot === 'Allow')
      warnings.push(
        `foreignRoot: Allow is dangerous, because it allows every program of the host. Host programs seen during learning: ${hostFiles.join(', ') || 'none'}`,
      );
    else if (hostFiles.length > 0)
      warnings.push(
        `this container ran programs of the host (${hostFiles.join(', ')}), which a policy allows only with foreignRoot: Allow`,
      );
    if (executables.imageFiles === 'All')
      warnings.push('imageFiles: All allows every program of the image, not only the listed ones');
    if (executables.allowedLibraries !== undefined)
      warnings.push(
        `allowedLibraries lets this container load code that is not from the image: ${executables.allowedLibraries.join(', ')}`,
      );
    const inScripts = entriesOf(executables, 'allowedInScripts').filter(isPattern);
    if (inScripts.length > 0)
      warnings.push(`allowedInScripts lets scripts run every program that matches ${inScripts.join(', ')}`);
    if (executables.violationArguments === 'Record')
      warnings.push(`with violationArguments: Record, ${SWITCHES.violationArguments.opens}`);
    if (mode !== undefined)
      warnings.push(
        `this container has its own mode, so it stays in ${mode} mode whatever the mode of the policy is`,
      );
    return warnings.map((warning) => escapeUnprintable(`container ${name}: ${warning}`));
  });
}

/**
 * Returns the ways in which a pattern may allow more than intended. Each is a clause that continues "the pattern ...".
 */
export function risksOf({ broad, writable }: ReviewedPattern): string[] {
  if (broad) return ['allows nearly every program'];
  const places = writable.map((directory) => (directory === '/' ? 'the root file system' : directory));
  return places.length === 0 ? [] : [`matches files that the container can create in ${places.join(', ')}`];
}
