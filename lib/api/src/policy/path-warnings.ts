import { quote } from '../schema/field-error.ts';
import { allRules } from './rule-changes.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';

/** A variable of Helm, Jinja, envsubst, Kustomize or ERB. Inner delimiters end a match, which keeps it linear. */
const VARIABLE = /\$\{[^{}]*\}|\$\([^()]*\)|\$[A-Z_][A-Z0-9_]*(?!\w)|\{\{[^{}]*\}\}|\{%[^%]*%\}|<%[^%]*%>/;
/** An option, a second path, or any word after a program in a `bin` directory. */
const ARGUMENTS = / (?:--?\w|\.?\/)|\/s?bin\/[^/ ]+ \S/;

const DATED = "appears to contain the kubelet's dated directory, which patterns do not see; remove it";

/** Yields a warning for each allowed path or pattern that is valid, but probably names no file. */
export function* pathWarnings(
  spec: Pick<WorkloadPolicySpec, 'rulesByContainer' | 'defaultRules'>,
): Generator<string, undefined> {
  for (const [container, { executables }] of allRules(spec)) {
    for (const path of executables.allowed) {
      const mistake = mistakeIn(path);
      if (mistake !== undefined) yield `container ${quote(container)}: ${path} ${mistake}`;
    }
    for (const pattern of executables.allowedPatterns ?? []) {
      const mistake = pattern.includes('/..') ? DATED : mistakeIn(pattern.replaceAll('*', '_'));
      if (mistake !== undefined) yield `container ${quote(container)}: ${pattern} ${mistake}`;
    }
  }
}

function mistakeIn(path: string): string | undefined {
  const variable = VARIABLE.exec(path)?.[0];
  if (variable !== undefined) return `contains the unexpanded variable ${variable}`;
  if (path.includes('*')) return 'contains "*", which is a wildcard only in allowedPatterns';
  if (ARGUMENTS.test(path)) return 'appears to contain arguments; list only the executable';
  return path === path.trimEnd() ? undefined : 'ends with a space; remove it';
}
