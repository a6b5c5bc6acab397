// Suggests commands for a workload that is not ready for protect mode. The commands allow what the workload runs, or
// start recording its arguments. Users may paste them all, so no command here allows a suspected attack, or lets an
// application run any shell command. A command can still be broad, for example by allowing the files of the host.
import type { Message } from '../../base/line.ts';
import type { Advice, AdvisedExec } from '../../advice/adviser.ts';
import type { BulkException, LeftCause, LeftEntry } from '../../advice/bulk-exceptions.ts';
import { hasBulkAllow } from '../../evidence/narrow-scope.ts';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { joinEqualParagraphs } from '../../output/paragraphs.ts';
import { adviseOnToken } from '../../views/exceptions/left-commands.ts';
import { listBulkExceptions } from '../../forecast/bulk-exceptions.ts';
import { adviseOnRecording } from '../../views/advice/next-steps.ts';
import { bulkAllowCommand, policyOperand, settingsCommand } from '../../views/advice/violation-remedies.ts';
import type { WorkloadCheck } from '../../forecast/workload-readiness.ts';
import { findAllowCommand, SHOWN_FILES } from './workload-tasks.ts';
import type { Namespace } from '../../model/namespace.ts';
import { adviseNow } from '../../advice/present-advice.ts';

type ShellsByRecord = ReadonlyMap<object | undefined, { grant: BulkException; step: Advice }>;

/**
 * Three of the reasons for which `policy allow --from-violations -A` does not allow a recorded shell command. None of
 * them marks the workload as attacked. The plugin then asks the user to review the shell command, instead of suggesting
 * `policy protect`.
 */
const HELD_BACK: ReadonlySet<LeftCause | undefined> = new Set(['afterLoss', 'addition', 'droppedCaller']);

/** Suggests the commands that make workloads ready for protect mode, for one policy in one namespace. */
export class ReadinessAdvice {
  readonly #facts: Namespace;
  readonly #policy: WorkloadPolicy;
  /**
   * What `policy allow --from-violations -A` would do with each active violation. It is computed at first use, because
   * that takes as long as the command itself.
   */
  #shells: ShellsByRecord | undefined;

  /** @param policy the policy as it is stored in the cluster, with its violations */
  constructor(facts: Namespace, policy: WorkloadPolicy) {
    this.#facts = facts;
    this.#policy = policy;
  }

  /**
   * Returns suggested commands that allow the programs which the workload runs. If their arguments are needed first,
   * the commands start recording them. The result is empty if the workload was deleted, or if there is no rule that the
   * preview may suggest, such as for a shell that would have to be allowed for any command.
   */
  of(workload: WorkloadCheck): Message[] {
    const { denied, observation, scopes } = workload;
    if (scopes.length === 0) return [];
    const unknown = observation.gap?.record;
    if (denied.length === 0 && unknown !== undefined) return this.#adviseOnRecording([unknown]);

    const shells = this.#listShells();
    const active = denied.flatMap(({ exec }) => (isUnrecorded(exec) ? [] : (shells.get(exec) ?? [])));
    // Learning and a violation have often recorded the same shell. Leave out of `others` each path that `active`
    // already covers, so that the user gets only one suggestion for it.
    const paths = new Set(active.map(({ step }) => step.exec.executablePath));
    const others = denied.filter(({ exec }) => !isUnrecorded(exec) && !paths.has(exec.executablePath));
    const target = { namespace: this.#facts, policy: this.#policy };
    const grants = joinEqualParagraphs([
      ...others.slice(0, SHOWN_FILES).flatMap((finding) => findAllowCommand(finding, target) ?? []),
      ...active.flatMap(({ grant, step }) => adviseOnShell(grant, step)),
    ]);
    const isHeldBack = active.some(({ grant, step }) => HELD_BACK.has(findLeft(grant, step)?.cause));
    if (isHeldBack) grants.push(...this.adviseOnReview(workload));
    return grants.length > 0
      ? grants
      : this.#adviseOnRecording(denied.map(({ exec }) => exec).filter(isUnrecorded));
  }

  /**
   * Returns a paragraph that asks the user to review those shell commands of the workload that may be an attack. It
   * deliberately has no command to paste. The result is empty if no narrow rule could allow any of those shell
   * commands. A shell command that is held back only because it seems to contain a token does not count.
   */
  adviseOnReview({ denied }: WorkloadCheck): Message[] {
    const own = denied.flatMap(({ exec }) => this.#listShells().get(exec) ?? []);
    const left = own.flatMap(({ grant, step }) => findLeft(grant, step) ?? []);
    if (left.every(({ cause, settings }) => cause === 'token' || settings === undefined)) return [];
    const { name, namespace } = this.#policy.metadata;
    const operands = hasBulkAllow(this.#policy)
      ? `${policyOperand(this.#policy)} ns/${namespace}`
      : `${name} -n ${namespace} --dry-run`;
    const review = `"policy allow ${operands} --from-violations" lists them with the reason, and prints a command that allows each one.`;
    return [
      {
        text: `Some shell commands of the workload are not allowed automatically, because they may be part of an attack. ${review}`,
      },
    ];
  }

  /** Returns whether `policy allow --from-violations -A` would allow at least one shell command of the workload. */
  isServedInBulk({ denied }: WorkloadCheck): boolean {
    const own = denied.flatMap(({ exec }) => this.#listShells().get(exec) ?? []);
    return own.some(({ grant, step }) => isWritten(grant, step));
  }

  /**
   * Suggests commands that record the arguments of these execs. The workload is still in monitor mode, even if its
   * policy is not, so the policy is treated as being in monitor mode. That gives a longer recording, which also sees
   * weekly tasks.
   */
  #adviseOnRecording(execs: readonly AdvisedExec[]): Message[] {
    const monitoring: WorkloadPolicy = { ...this.#policy, spec: { ...this.#policy.spec, mode: 'monitor' } };
    const placed = execs.map((exec) => this.#facts.place(exec));
    return adviseOnRecording(adviseNow(monitoring, this.#facts.policies, placed), 'preview');
  }

  #listShells(): ShellsByRecord {
    if (this.#shells !== undefined) return this.#shells;
    const records = new Map(this.#policy.status?.violations.map((each) => [each.id, each]));
    const grants = listBulkExceptions(this.#facts, this.#policy);
    this.#shells = new Map(
      grants.flatMap((grant) =>
        grant.steps.map((step) => [records.get(step.exec.id ?? NaN), { grant, step }] as const),
      ),
    );
    return this.#shells;
  }
}

export function adviseOnBulkAllow(policy: WorkloadPolicy): Message {
  const commands = [bulkAllowCommand(policy, 'all')];
  return { text: 'To review the recorded shell commands and allow them:', commands };
}

function isUnrecorded(exec: AdvisedExec): boolean {
  return (
    exec.arguments === undefined &&
    exec.caller !== FIRST_PROGRAM &&
    hasShellName(exec.executablePath, 'restricted')
  );
}

function isWritten({ entries }: BulkException, step: Advice): boolean {
  return entries.some((entry) => entry === step.entry);
}

function adviseOnShell(grant: BulkException, step: Advice): Message[] {
  const { policy, container, settings, scope } = grant;
  if (isWritten(grant, step)) {
    if (hasBulkAllow(policy)) return [adviseOnBulkAllow(policy)];
    const commands = [settingsCommand(policy, container, settings, scope)];
    return [{ text: 'To allow these shell commands, if intended:', commands }];
  }
  // Suggest nothing that allows a shell command which may be an attack, because a user's script may run the first
  // suggested command without review.
  const left = findLeft(grant, step);
  const advice = left?.cause === 'token' ? adviseOnToken(grant, left) : undefined;
  return advice === undefined ? [] : [advice];
}

function findLeft({ left }: BulkException, step: Advice): LeftEntry | undefined {
  return left.find(({ entry }) => entry === step.entry);
}
