import { POLICY_MODES, type PolicyMode } from '../resources/container-rules.ts';
import { formatCommand } from '../resources/allowed-command.ts';
import { describeCaller, execCaller } from '../resources/exec-origin.ts';
import { executablePath } from '../resources/rule-settings.ts';
import { type ExecutablePath, MAX_PATH_BYTES } from '../paths/executable-path.ts';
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
import { resolveRules, type EffectiveRules } from './effective-rules.ts';
import { describePodScope } from './changes/compared-scopes.ts';
import { describeException } from './setting-texts.ts';
import { toManagedPolicy, WITHOUT_EXCEPTIONS } from './cluster-policy.ts';
import type { ClusterWorkloadPolicy } from '../resources/cluster-workload-policy.ts';
import { timestamp } from '../schema/timestamp.ts';
import { MAX_IMAGE_CHARACTERS } from '../resources/limits.ts';
import { workloadOfRecord } from '../resources/pod-workload.ts';

export const POLICY_TEST_KIND = 'PolicyTest';

/** `deny`: not on the allow-list, so denied in protect mode and reported in monitor mode. */
export type ExpectedAnswer = 'allow' | 'deny';

type MemoryFile = `/memfd:${string}`;

export type ExpectedExec = ValueOf<typeof expectedExec>;

/** What exceptions depend on. A test sets it for all of its execs, and an exec for itself. */
type Circumstances = ValueOf<typeof circumstances>;

/** Execs and their expected decisions. */
export interface PolicyTest extends Circumstances {
  readonly name: string;
  /** The file of the policy, relative to that of the test. */
  readonly policy: string;
  /** Which policy of the file; needed where it holds several. */
  readonly policyName?: string;
  readonly expectMode?: PolicyMode;
  readonly execs: readonly ExpectedExec[];
}

const MAX_EXECS = 10_000;
const SHOWN_EXCEPTIONS = 3;
/** Above the limits of `allowedCommands`, because further arguments may follow a listed command. */
const MAX_ARGUMENTS = 256;
const MAX_ARGUMENT_CHARACTERS = 16_384;
const name = text({ max: 253 });

const CIRCUMSTANCE_FIELDS = {
  /** Only for a cluster policy. Absent: a namespace without exceptions. */
  namespace: dnsLabel,
  workload: object(
    {
      kind: text({ max: 317, pattern: /^[A-Z][-A-Za-z0-9.]*$/, expected: 'a kind such as Deployment' }),
      name,
    },
    {},
  ),
  /** With `workload`: a pod of it. Release 0.3.0 named some workloads after their pods, and its exceptions still apply. */
  podName: name,
  image: text({ max: MAX_IMAGE_CHARACTERS, pattern: /^\S+$/, expected: "an image as in a pod's spec" }),
  /** RFC 3339. Absent: now. */
  time: timestamp,
};
const circumstances = object({}, CIRCUMSTANCE_FIELDS);

const memoryFile = mapped(text({ max: MAX_PATH_BYTES }), (path) => path as MemoryFile);
/** No rule can list a memory file, but a test can name one. */
const testedPath: Check<ExecutablePath | MemoryFile> = (input, at, findings) =>
  isMemoryFile(input) ? memoryFile(input, at, findings) : executablePath(input, at, findings);

function isMemoryFile(path: unknown): path is MemoryFile {
  return typeof path === 'string' && path.startsWith('/memfd:');
}

/** `foreignRoot`: the path names a host file. */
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

/** Reads a PolicyTest from what YAML yields. Every unknown field is an error. */
export function parsePolicyTest(input: unknown): Parsed<PolicyTest> {
  return parseWith(policyTest, input);
}

export interface PolicyTestCase {
  readonly title: string;
  /** The actual result; undefined if the case passed. */
  readonly failure?: string;
}

/** The policy of a test. */
export type TestedPolicy =
  | { readonly kind: 'namespaced'; readonly spec: WorkloadPolicySpec }
  | { readonly kind: 'cluster'; readonly policy: ClusterWorkloadPolicy };

/** Evaluates each exec of a test against a policy. `nowMs` is the time of the execs that name none. */
export function runPolicyTest(test: PolicyTest, policy: TestedPolicy, nowMs: number): PolicyTestCase[] {
  const specs = new Map<string, WorkloadPolicySpec>();
  const specIn = (namespace = WITHOUT_EXCEPTIONS): WorkloadPolicySpec => {
    if (policy.kind === 'namespaced') return policy.spec;
    const spec = specs.get(namespace) ?? toManagedPolicy(policy.policy, namespace).spec;
    specs.set(namespace, spec);
    return spec;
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
    // A cluster policy has no entries for containers, so only its exceptions set another mode.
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

/** The actual result, if it is not the expected one. */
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
