import { rulesByContainer, containerRules } from '@runtime-enforcer/api/resources/container-rules';
import { checkRuleLimits } from '@runtime-enforcer/api/resources/rule-limits';
import { LIST_NAMES, SETTINGS } from '@runtime-enforcer/api/resources/rule-settings';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import {
  isObject,
  parseWith,
  type Findings,
  object as objectOf,
} from '@runtime-enforcer/api/schema/validators';
import { policyExceptions } from '@runtime-enforcer/api/resources/policy-exception';
import {
  type AdmissionRequest,
  type AdmissionVerdict,
  ALLOWED,
  MAX_WARNINGS,
  refused,
} from './admission-review.ts';

/** The schema of the CRD checks `allowed` completely. */
const CHECKED_FIELDS = [
  ...LIST_NAMES.filter((name) => name !== 'allowed'),
  'allowedCommands',
  'allowedShellCommands',
] as const;

const allRules = objectOf(
  { rulesByContainer, defaultRules: containerRules, exceptions: policyExceptions },
  {},
);

/**
 * Denies invalid patterns and commands in a policy or proposal, and warns about paths that probably name no file. Their
 * limits exceed what the API server lets a schema check.
 */
export function reviewAllowLists({
  object,
  oldObject,
}: Pick<AdmissionRequest, 'object' | 'oldObject'>): AdmissionVerdict {
  const written = rulesIn(object);
  const { rulesByContainer: rules, exceptions } = written;
  if (!isObject(rules)) return ALLOWED;
  const parsed = parseWith(allRules, written);
  const findings: Findings = { errors: [] };
  if (parsed.ok) {
    checkRuleLimits(parsed.value, ['spec'], findings);
    const [error] = findings.errors;
    if (error !== undefined) return refused(422, formatFieldError(error), { field: error.path });
    const warnings = withoutKnownWarnings(pathWarnings(parsed.value), () => {
      const previous = parseWith(allRules, rulesIn(oldObject));
      return oldObject !== undefined && previous.ok ? pathWarnings(previous.value) : [];
    });
    return { allowed: true, warnings };
  }
  // Other errors are reported in the policy's status.
  policyExceptions(exceptions, ['spec', 'exceptions'], findings);
  for (const place of [['defaultRules'], ...Object.keys(rules).map((name) => ['rulesByContainer', name])]) {
    for (const field of CHECKED_FIELDS) {
      const at = ['spec', ...place, 'executables', field];
      SETTINGS[field].check(
        at.reduce<unknown>((json, name) => fieldOf(json, name), object) ?? [],
        at,
        findings,
      );
    }
    const [error] = findings.errors;
    if (error !== undefined) return refused(422, formatFieldError(error), { field: error.path });
  }
  return ALLOWED;
}

/**
 * The first warnings that the previous version of an object did not cause, so that an unrelated write repeats none.
 * @param listKnown is called only if there is a warning
 */
export function withoutKnownWarnings(
  warnings: Iterable<string>,
  listKnown: () => Iterable<string>,
): string[] {
  const introduced: string[] = [];
  let known: ReadonlySet<string> | undefined;
  for (const warning of warnings) {
    known ??= new Set(listKnown());
    if (!known.has(warning)) introduced.push(warning);
    if (introduced.length === MAX_WARNINGS) break;
  }
  return introduced;
}

function rulesIn(object: AdmissionRequest['object']) {
  const spec = object?.['spec'];
  return {
    rulesByContainer: fieldOf(spec, 'rulesByContainer') ?? {},
    defaultRules: fieldOf(spec, 'defaultRules') ?? {},
    exceptions: fieldOf(spec, 'exceptions') ?? [],
  };
}

function fieldOf(json: unknown, name: string): unknown {
  return isObject(json) ? json[name] : undefined;
}
