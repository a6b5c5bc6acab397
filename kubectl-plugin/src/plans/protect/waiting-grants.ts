// The commands that allow what a waiting workload runs, or that begin to record it. A team may paste them all, so no
// entry with a cost is among them.
import type { Advice, AdvisedExec } from '@runtime-enforcer/api/advice/adviser';
import type { BulkGrant } from '@runtime-enforcer/api/advice/bulk-grants';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { pluginPrefix } from '../../base/programs.ts';
import { joinEqualParagraphs, type Paragraph } from '../../output/paragraphs.ts';
import { adviseOnSeparate, listBulkGrants } from '../../views/bulk-grants.ts';
import { WorkloadOrigins } from '../../views/lasting-scope.ts';
import { adviseOnRecording } from '../../views/next-steps.ts';
import { adviseNow, grantCommand } from '../../views/violation-remedies.ts';
import type { JudgedWorkload } from '../../views/workload-readiness.ts';
import { findGrantCommand, SHOWN_FILES, type TaskContext } from './workload-tasks.ts';

type ShellsByRecord = ReadonlyMap<object | undefined, { grant: BulkGrant; step: Advice }>;
export type GrantFacts = Parameters<typeof listBulkGrants>[0];

/** For one policy of one namespace. */
export class WaitingGrants {
  readonly #facts: GrantFacts;
  readonly #policy: WorkloadPolicy;
  readonly #context: Pick<TaskContext, 'offersInitFiles'>;
  /** What the bulk grant does with each active violation. Computed on demand, because it takes as long as that command. */
  #shells: ShellsByRecord | undefined;

  /** @param policy as it is stored */
  constructor(facts: GrantFacts, policy: WorkloadPolicy, context: Pick<TaskContext, 'offersInitFiles'>) {
    this.#facts = facts;
    this.#policy = policy;
    this.#context = context;
  }

  /** Empty if no narrow rule helps. */
  of({ denied, observation, scopes }: JudgedWorkload): Paragraph[] {
    if (scopes.length === 0) return [];
    const unknown = observation.gap?.record;
    if (denied.length === 0 && unknown !== undefined) return this.#adviseOnRecording([unknown]);

    const shells = this.#listShells();
    const active = denied.flatMap(({ exec }) => (isUnrecorded(exec) ? [] : (shells.get(exec) ?? [])));
    // Learning has often seen the same commands as the violations.
    const paths = new Set(active.map(({ step }) => step.exec.executablePath));
    const others = denied.filter(({ exec }) => !isUnrecorded(exec) && !paths.has(exec.executablePath));
    const target = { ...this.#facts, policy: this.#policy };
    const grants = joinEqualParagraphs([
      ...others
        .slice(0, SHOWN_FILES)
        .flatMap((finding) => findGrantCommand(finding, target, this.#context) ?? []),
      ...active.flatMap(({ grant, step }) => adviseOnShell(grant, step)),
    ]);
    return grants.length > 0
      ? grants
      : this.#adviseOnRecording(denied.map(({ exec }) => exec).filter(isUnrecorded));
  }

  /** Whether the bulk grant writes an entry for the workload. */
  isServedInBulk({ denied }: JudgedWorkload): boolean {
    const own = denied.flatMap(({ exec }) => this.#listShells().get(exec) ?? []);
    return own.some(({ grant, step }) => isWritten(grant, step));
  }

  /** The workload is still monitored, so the recording must last long enough for its weekly tasks. */
  #adviseOnRecording(execs: readonly AdvisedExec[]): Paragraph[] {
    const monitoring: WorkloadPolicy = { ...this.#policy, spec: { ...this.#policy.spec, mode: 'monitor' } };
    const origins = new WorkloadOrigins(this.#facts);
    const placed = execs.map((exec) => origins.place(exec));
    return adviseOnRecording(adviseNow(monitoring, this.#facts.policies, placed), 'preview');
  }

  #listShells(): ShellsByRecord {
    if (this.#shells !== undefined) return this.#shells;
    const records = new Map(this.#policy.status?.violations.map((each) => [each.id, each]));
    const grants = listBulkGrants(this.#facts, this.#policy);
    this.#shells = new Map(
      grants.flatMap((grant) =>
        grant.steps.map((step) => [records.get(step.exec.id ?? NaN), { grant, step }] as const),
      ),
    );
    return this.#shells;
  }
}

export function adviseOnBulkGrant(manager: string): Paragraph {
  const commands = [`${pluginPrefix()} policy allow ${manager} --from-violations -A`];
  return { text: 'To review the recorded commands, and allow them:', commands };
}

function isUnrecorded(exec: AdvisedExec): boolean {
  return (
    exec.arguments === undefined &&
    exec.caller !== FIRST_PROGRAM &&
    hasShellName(exec.executablePath, 'restricted')
  );
}

function isWritten({ entries }: BulkGrant, step: Advice): boolean {
  return entries.some((entry) => entry === step.entry);
}

function adviseOnShell(grant: BulkGrant, step: Advice): Paragraph[] {
  const { policy, container, settings, scope } = grant;
  if (isWritten(grant, step)) {
    const manager = managerOf(policy);
    if (manager !== undefined) return [adviseOnBulkGrant(manager)];
    const commands = [grantCommand(policy, container, settings, scope)];
    return [{ text: 'To allow these shell commands, if intended:', commands }];
  }
  // Only the bulk grant prints the command that writes a token. The one with a placeholder comes first.
  const separate = grant.separate.filter(
    ({ entry, token }) => entry === step.entry && (token === undefined || token.alternative !== undefined),
  );
  return adviseOnSeparate({ ...grant, separate }).slice(0, 1);
}
