import { isBroad } from '../paths/pattern-suggestion.ts';
import { isPattern, type Settings } from '../resources/rule-settings.ts';
import { dangerOf } from '../policy/dangerous-executables.ts';
import { isWorldWritable } from '../paths/world-writable.ts';

/** Returns the warnings about paths and patterns that are about to be allowed. */
export function describeRisks({
  allowed = [],
  allowedPatterns = [],
  allowedLibraries = [],
}: Settings): string[] {
  const dangers = [...allowed, ...allowedPatterns].flatMap((entry) => {
    const danger = dangerOf(entry);
    return danger === undefined ? [] : [`${entry} ${danger.why} (${danger.source})`];
  });
  return [
    ...dangers,
    ...[...allowed, ...allowedPatterns, ...allowedLibraries]
      .filter(isWorldWritable)
      .map(
        (entry) =>
          `${entry} is in a world-writable directory, where any process of the container can create it`,
      ),
    ...[...allowedPatterns, ...allowedLibraries.filter(isPattern)]
      .filter(isBroad)
      .map((pattern) => `${pattern} allows nearly every program`),
  ];
}
