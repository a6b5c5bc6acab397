import { POLICY_MODES, type PolicyMode } from '../resources/container-rules.ts';
import { formatCommand } from '../resources/allowed-command.ts';
import { describeCaller, execCaller } from '../resources/exec-origin.ts';
import { executablePath } from '../resources/rule-settings.ts';
import { formatFieldPath, type Parsed } from '../schema/field-error.ts';
import { FILE_FACT_FIELDS } from '../resources/file-state.ts';
import { API_VERSION } from '../resources/api-names.ts';
import { dnsLabel } from '../schema/kubernetes-name.ts';
import { type Decision, decidePath, isCovered, isRestrictedPath } from './matcher.ts';
import {
  list,
  mapped,
  object,
  oneOf,
  parseWith,
  text,
  type Check,
  type ValueOf,
  flag,
} from '../schema/validators.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';
import { AFTER_ALL_ENDS, resolveRules } from './effective-rules.ts';

export const POLICY_TEST_KIND = 'PolicyTest';

/** `deny`: not on the allow-list, so denied in protect mode and reported in monitor mode. */
export type ExpectedAnswer = 'allow' | 'deny';

export type ExpectedExec = ValueOf<typeof expectedExec>;

/** Execs and their expected decisions. */
export interface PolicyTest {
  readonly name: string;
  /** The file of the policy, relative to that of the test. */
  readonly policy: string;
  /** Which policy of the file; needed where it holds several. */
  readonly policyName?: string;
  readonly expectMode?: PolicyMode;
  readonly execs: readonly ExpectedExec[];
}

const MAX_EXECS = 10_000;
/** Above the limits of `allowedCommands`, because further arguments may follow a listed command. */
const MAX_ARGUMENTS = 256;
const MAX_ARGUMENT_CHARACTERS = 16_384;
const name = text({ max: 253 });

/** `foreignRoot`: the path names a host file. */
const expectedExec = mapped(
  object(
    { container: dnsLabel, path: executablePath, expect: oneOf(['allow', 'deny']) },
    {
      mountNamespace: oneOf(['own', 'other']),
      foreignRoot: flag,
      ...FILE_FACT_FIELDS,
      caller: execCaller,
      command: list(text({ max: MAX_ARGUMENT_CHARACTERS }), { max: MAX_ARGUMENTS }),
    },
  ),
  (exec) => ({
    ...(exec.readOnlyVolume === true && { fileState: 'Volume' as const }),
    ...exec,
    mountNamespace: exec.mountNamespace ?? 'own',
  }),
);

const policyTest: Check<PolicyTest> = mapped(
  object(
    {
      apiVersion: oneOf([API_VERSION]),
      kind: oneOf([POLICY_TEST_KIND]),
      metadata: object({ name }, {}),
      policy: text({ max: 4096 }),
      execs: list(expectedExec, { max: MAX_EXECS }),
    },
    { policyName: name, expectMode: oneOf(POLICY_MODES) },
  ),
  ({ metadata, policy, policyName, expectMode, execs }) => ({
    name: metadata.name,
    policy,
    execs,
    ...(policyName !== undefined && { policyName }),
    ...(expectMode !== undefined && { expectMode }),
  }),
);

/** Reads a PolicyTest from what YAML yields. Every unknown field is an error. */
export function parsePolicyTest(input: unknown): Parsed<PolicyTest> {
  return parseWith(policyTest, input);
}

export interface PolicyTestCase {
  readonly title: string;
  /** The actual result; undefined if the case passed. */
  readonly failure?: string;
}

/** Evaluates each exec of a test against a policy. */
export function runPolicyTest(test: PolicyTest, policy: WorkloadPolicySpec): PolicyTestCase[] {
  const cases = test.execs.map((exec, index): PolicyTestCase => {
    const { container, path, expect, mountNamespace } = exec;
    const resolved = resolveRules(policy, { container }, AFTER_ALL_ENDS);
    const decision = decidePath(resolved, path, exec);
    const owner = exec.foreignRoot === true ? ' of the host' : '';
    const place = `${owner}${mountNamespace === 'other' ? ' from another mount namespace' : ''}`;
    const facts = [exec.fileState, exec.readOnlyVolume === true && 'read-only', exec.loadedAs]
      .filter(Boolean)
      .join(', ');
    const call =
      (exec.command === undefined ? '' : ` as ${formatCommand({ command: exec.command })}`) +
      (exec.caller === undefined ? '' : `, started by ${describeCaller(exec.caller)},`);
    const title = `${container}: ${path}${facts && ` (${facts})`}${place}${call} is ${expect === 'allow' ? 'allowed' : 'denied'}`;
    const answer: ExpectedAnswer = decision.outcome === 'violation' ? 'deny' : 'allow';
    if (answer === expect) return { title };
    const rules = resolved.executables;
    const isExempt =
      decision.outcome === 'allowed' && !isCovered(rules, path) && !isRestrictedPath(rules, path);
    const why = isExempt
      ? 'the rules allow such a file without listing its path'
      : describe(decision, container);
    return { title, failure: `${formatFieldPath(['execs', index])}: ${why}` };
  });
  if (test.expectMode === undefined) return cases;
  const title = `the mode is ${test.expectMode}`;
  const isRight = policy.mode === test.expectMode;
  return [{ title, ...(!isRight && { failure: `the mode is ${policy.mode}` }) }, ...cases];
}

function describe(decision: Decision, container: string): string {
  switch (decision.outcome) {
    case 'allowed':
      return 'the path is on the allow-list';
    case 'unrestricted':
      return `the policy does not name container ${container} and does not restrict such containers`;
    case 'unchecked':
      return `the rules of ${container} leave host files or other mount namespaces unchecked`;
    case 'violation':
      return `the exec is a violation (${decision.reason})`;
  }
}
