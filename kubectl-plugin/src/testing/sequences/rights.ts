// What the containers of the simulated cluster may run: a few execs, decided under every policy that applies.
import { parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { type PolicyRole, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import type { EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { type AttemptFacts, decidePath } from '@runtime-enforcer/api/policy/matcher';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { validValue } from '../../base/plugin-error.ts';

export const CONTAINER = 'app';
export const SERVER = '/app/server';

export interface Exec {
  readonly path: string;
  readonly facts: AttemptFacts;
}

/** The server starts each of them. */
export const EXECS = {
  injection: { path: '/bin/dash', facts: { fileState: 'Image', command: ['sh', '-c', 'id'] } },
  ownShell: { path: '/bin/dash', facts: { fileState: 'Image', command: ['sh', '-c', 'date'] } },
  apt: { path: '/usr/bin/apt', facts: { fileState: 'Image' } },
  tool: { path: '/data/tool', facts: { fileState: 'Volume' } },
  miner: { path: '/tmp/miner', facts: { fileState: 'Created' } },
} as const satisfies Record<string, Exec>;

export type ExecName = keyof typeof EXECS;
const EXEC_NAMES = Object.keys(EXECS) as readonly ExecName[];

export interface Application {
  readonly namespace: string;
  readonly name: string;
  /** What it runs all the time, so that its policies have reported it. */
  readonly habit?: ExecName;
}

export const APPLICATIONS: readonly Application[] = [
  { namespace: 'shop', name: 'web' },
  { namespace: 'shop', name: 'api', habit: 'ownShell' },
  { namespace: 'bank', name: 'ledger', habit: 'tool' },
];

export type Verdict = 'allowed' | 'reported' | 'denied';

/** One exec of one application. */
export interface Right {
  readonly application: Application;
  readonly exec: ExecName;
  /** Under each policy that applies. */
  readonly verdicts: ReadonlyMap<PolicyRole, Verdict>;
  readonly policyNames: ReadonlyMap<PolicyRole, string>;
  readonly isDenied: boolean;
}

/** Always in the same order, so that two results can be compared by index. */
export function decideRights(
  application: Application,
  labels: ReadonlyMap<string, string>,
  policies: readonly WorkloadPolicy[],
  nowMs: number,
): Right[] {
  const workload = { kind: 'Deployment', name: application.name };
  const { applied } = selectAmong({ container: CONTAINER, labels, workload, nowMs }, policies);
  const policyNames = new Map(applied.map(({ role, policy }) => [role, policy.metadata.name]));
  const byRole = applied.map(({ role, rules }) => ({ role, byExec: decideExecs(rules) }));
  return EXEC_NAMES.map((exec) => {
    const verdicts = new Map(byRole.map(({ role, byExec }) => [role, byExec.get(exec) ?? 'allowed']));
    const isDenied = [...verdicts.values()].includes('denied');
    return { application, exec, verdicts, policyNames, isDenied };
  });
}

/** Few different rules occur, and deciding them again would take a fifth of the time. */
const decided = new Map<string, ReadonlyMap<ExecName, Verdict>>();

function decideExecs(rules: EffectiveRules): ReadonlyMap<ExecName, Verdict> {
  const key = JSON.stringify([rules.mode, rules.executables]);
  const verdicts =
    decided.get(key) ?? new Map(EXEC_NAMES.map((exec) => [exec, decideExec(rules, EXECS[exec])]));
  decided.set(key, verdicts);
  return verdicts;
}

function decideExec(rules: EffectiveRules, { path, facts }: Exec): Verdict {
  const parsed = validValue(parseExecutablePath(path), (problem) => new Error(problem));
  const decision = decidePath(rules, parsed, { ...facts, caller: SERVER });
  if (decision.outcome !== 'violation') return 'allowed';
  return decision.action === 'protect' ? 'denied' : 'reported';
}

export function isViolation({ verdicts }: Right, role: PolicyRole): boolean {
  return (verdicts.get(role) ?? 'allowed') !== 'allowed';
}

export function describeRight({ application, exec }: Right): string {
  return `${exec} (${EXECS[exec].path}) in ${application.namespace}/${application.name}`;
}
