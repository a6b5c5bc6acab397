import { isBroad } from '@runtime-enforcer/api/paths/pattern-suggestion';
import { isPattern, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { dangerOf } from '@runtime-enforcer/api/policy/dangerous-executables';
import { isWorldWritable } from '@runtime-enforcer/api/paths/world-writable';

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
