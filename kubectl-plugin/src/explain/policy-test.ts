import { POLICY_MODES, type PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { describeCaller, execCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { executablePath } from '@runtime-enforcer/api/resources/rule-settings';
import { type ExecutablePath, MAX_PATH_BYTES } from '@runtime-enforcer/api/paths/executable-path';
import { formatFieldPath, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { FILE_FACT_FIELDS } from '@runtime-enforcer/api/resources/file-state';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { dnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import { type Decision, decidePath, isCovered, isRestrictedPath } from '@runtime-enforcer/api/policy/matcher';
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
} from '@runtime-enforcer/api/schema/validators';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { resolveRules, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { describePodScope } from '@runtime-enforcer/api/policy/changes/compared-scopes';
import { describeException } from '@runtime-enforcer/api/policy/setting-texts';
import { toPolicyCopy, WITHOUT_EXCEPTIONS } from '@runtime-enforcer/api/policy/cluster-policy';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { timestamp } from '@runtime-enforcer/api/schema/timestamp';
import { MAX_IMAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import { workloadOfRecord } from '@runtime-enforcer/api/resources/pod-workload';

export const POLICY_TEST_KIND = 'PolicyTest';

/** The result that a test expects for an exec. `deny` means a violation, even if monitor mode would only report it. */
export type ExpectedAnswer = 'allow' | 'deny';

type MemoryFile = `/memfd:${string}`;

export type ExpectedExec = ValueOf<typeof expectedExec>;

/**
 * The namespace, workload, image and time of an exec, which decide whether an exception applies. A test can set them
 * for all of its execs, and each exec can override them.
 */
type Circumstances = ValueOf<typeof circumstances>;

/** A PolicyTest file, which lists execs and the decision that a policy is expected to make for each. */
export interface PolicyTest extends Circumstances {
  readonly name: string;
  /** The path of the file that holds the policy, relative to the test's own file. */
  readonly policy: string;
  /** The name of the policy to test. It is required if the file holds several policies. */
  readonly policyName?: string;
  readonly expectMode?: PolicyMode;
  readonly execs: readonly ExpectedExec[];
}

const MAX_EXECS = 10_000;
const SHOWN_EXCEPTIONS = 3;
/**
 * The most arguments of a tested exec. It is higher than the limit of `allowedCommands`, because an entry with
 * `moreArguments` also allows longer commands.
 */
const MAX_ARGUMENTS = 256;
const MAX_ARGUMENT_CHARACTERS = 16_384;
const name = text({ max: 253 });

const CIRCUMSTANCE_FIELDS = {
  /** The namespace in which a cluster policy is tested. The default is a namespace that no exception names. */
  namespace: dnsLabel,
  workload: object(
    {
      kind: text({ max: 317, pattern: /^[A-Z][-A-Za-z0-9.]*$/, expected: 'a kind such as Deployment' }),
      name,
    },
    {},
  ),
  /**
   * The name of a pod of `workload`. It matters for a stored exception that names the workload by a guess from its
   * pods' names.
   */
  podName: name,
  image: text({ max: MAX_IMAGE_CHARACTERS, pattern: /^\S+$/, expected: "an image as in a pod's spec" }),
  /** The time of the exec, in RFC 3339 format. The default is the current time. */
  time: timestamp,
};
const circumstances = object({}, CIRCUMSTANCE_FIELDS);

const memoryFile = mapped(text({ max: MAX_PATH_BYTES }), (path) => path as MemoryFile);
/** Validates the path of a tested exec. Unlike a rule, a test may name a memory file, such as `/memfd:x`. */
const testedPath: Check<ExecutablePath | MemoryFile> = (input, at, findings) =>
  isMemoryFile(input) ? memoryFile(input, at, findings) : executablePath(input, at, findings);

function isMemoryFile(path: unknown): path is MemoryFile {
  return typeof path === 'string' && path.startsWith('/memfd:');
}

/** Validates one item of a test's `execs`. `foreignRoot: true` means that the path names a file of the host. */
const expectedExec = mapped(
  object(
    { container: dnsLabel, path: testedPath, expect: oneOf(['allow', 'deny']) },
    {
      mountNamespace: oneOf(['own', 'other']),
      foreignRoot: flag,
      expectMode: oneOf(POLICY_MODES),
      ...CIRCUMSTANCE_FIELDS,
      ...FILE_FACT_FIELDS,
      caller: execCaller,
      command: list(text({ max: MAX_ARGUMENT_CHARACTERS }), { max: MAX_ARGUMENTS }),
    },
  ),
  (exec) => {
    const complete = { ...exec, mountNamespace: exec.mountNamespace ?? 'own' };
    const isOnVolume = exec.readOnlyVolume === true || exec.initFile !== undefined;
    return isOnVolume ? { fileState: 'Volume' as const, ...complete } : complete;
  },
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
    { policyName: name, expectMode: oneOf(POLICY_MODES), ...CIRCUMSTANCE_FIELDS },
  ),
  ({ apiVersion: _apiVersion, kind: _kind, metadata, ...fields }) => ({ name: metadata.name, ...fields }),
);

/** Validates a PolicyTest that was parsed from YAML. An unknown field is an error. */
export function parsePolicyTest(input: unknown): Parsed<PolicyTest> {
  return parseWith(policyTest, input);
}

export interface PolicyTestCase {
  readonly title: string;
  /** What happened instead of the expected result. It is undefined if the case passed. */
  readonly failure?: string;
}

export type TestedPolicy =
  | { readonly kind: 'namespaced'; readonly spec: WorkloadPolicySpec }
  | { readonly kind: 'cluster'; readonly policy: ClusterWorkloadPolicy };

/** Evaluates each exec of a test against a policy. `nowMs` is used for execs that have no `time`. */
export function runPolicyTest(test: PolicyTest, policy: TestedPolicy, nowMs: number): PolicyTestCase[] {
  const specs = new Map<string, WorkloadPolicySpec>();
  const specIn = (namespace = WITHOUT_EXCEPTIONS): WorkloadPolicySpec => {
    if (policy.kind === 'namespaced') return policy.spec;
    return specs.getOrInsertComputed(namespace, () => toPolicyCopy(policy.policy, namespace).spec);
  };
  const cases: PolicyTestCase[] = [];
  const { mode: policyMode } = specIn(test.namespace);
  let modeFailure = policyMode === test.expectMode ? undefined : `the mode is ${policyMode}`;
  for (const [index, own] of test.execs.entries()) {
    const exec = { ...test, ...own };
    const { container, podName, image, time } = exec;
    const { kind: workloadKind = '', name: workloadName = '' } = exec.workload ?? {};
    const workload = workloadOfRecord({ workloadKind, workloadName, podName });
    const atMs = time === undefined ? nowMs : Date.parse(time);
    const rules = resolveRules(specIn(exec.namespace), { container, workload, image }, atMs);
    const title = describeExpectation(own, exec);
    const failure = findFailure(own, rules);
    const place = formatFieldPath(['execs', index]);
    cases.push(failure === undefined ? { title } : { title, failure: `${place}: ${failure}` });
    // The test must fail if an exception gives this exec another mode than the test's `expectMode`, unless the exec has
    // an `expectMode` of its own. In a WorkloadPolicy, the mode may instead be the container's own, so look for an
    // exception that sets a mode. In a cluster policy, only an exception can change the mode.
    const isModeExcepted =
      policy.kind === 'cluster' || rules.exceptions.some(({ mode }) => mode !== undefined);
    if (isModeExcepted && own.expectMode === undefined && rules.mode !== test.expectMode)
      modeFailure ??= `an exception sets the mode ${rules.mode} for ${place}`;
  }
  if (test.expectMode === undefined) return cases;
  const title = `the mode is ${test.expectMode}`;
  return [modeFailure === undefined ? { title } : { title, failure: modeFailure }, ...cases];
}

function describeExpectation(
  exec: ExpectedExec,
  { namespace, workload, image, time }: Circumstances,
): string {
  const inNamespace = namespace === undefined ? '' : ` in namespace ${namespace}`;
  const subject = `${exec.container}${describePodScope({ workload, image })}${inNamespace}`;
  const owner = exec.foreignRoot === true ? ' of the host' : '';
  const place = `${owner}${exec.mountNamespace === 'other' ? ' from another mount namespace' : ''}`;
  const facts = [
    exec.fileState,
    exec.readOnlyVolume === true && 'read-only',
    exec.initFile && `initFile ${exec.initFile}`,
    exec.loadedAs,
    exec.sharedMapping === true && 'shared',
  ]
    .filter(Boolean)
    .join(', ');
  const call =
    (exec.command === undefined ? '' : ` as ${formatCommand({ command: exec.command })}`) +
    (exec.caller === undefined ? '' : `, started by ${describeCaller(exec.caller)},`);
  const answer = exec.expect === 'allow' ? 'allowed' : 'denied';
  const mode = exec.expectMode === undefined ? '' : ` in mode ${exec.expectMode}`;
  const when = time === undefined ? '' : ` at ${time}`;
  return `${subject}: ${exec.path}${facts && ` (${facts})`}${place}${call} is ${answer}${mode}${when}`;
}

/** Describes the actual result of an exec if it differs from the expected result, and otherwise returns undefined. */
function findFailure(exec: ExpectedExec, rules: EffectiveRules): string | undefined {
  const decision = isMemoryFile(exec.path)
    ? decidePath(rules, undefined, { ...exec, kind: 'memfd' })
    : decidePath(rules, exec.path, exec);
  const answer: ExpectedAnswer = decision.outcome === 'violation' ? 'deny' : 'allow';
  if (answer !== exec.expect) {
    const exceptions = rules.exceptions.slice(0, SHOWN_EXCEPTIONS).map(describeException);
    const notes = exceptions.map((text) => `an exception applies (${text})`);
    return [describeDecision(decision, exec, rules), ...notes].join('; ');
  }
  const isModeRight = exec.expectMode === undefined || exec.expectMode === rules.mode;
  return isModeRight ? undefined : `the mode is ${rules.mode}`;
}

function describeDecision(
  decision: Decision,
  { path }: ExpectedExec,
  { container, executables }: EffectiveRules,
): string {
  switch (decision.outcome) {
    case 'allowed':
      return !isMemoryFile(path) && (isCovered(executables, path) || isRestrictedPath(executables, path))
        ? 'the path is on the allow-list'
        : 'the rules allow such a file without listing its path';
    case 'unrestricted':
      return `the policy does not name container ${container} and does not restrict such containers`;
    case 'unchecked':
      return `the rules of ${container} leave host files or other mount namespaces unchecked`;
    case 'violation':
      return `the exec is a violation (${decision.reason})`;
  }
}
