// Before `protect --ready-after` switches a policy to protect mode, it waits until the policy's status reflects the
// last edit. For example, an edit may have just disallowed a program that a finished Job needs, and an outdated status
// would not show that Job. The Job would then go to protect mode too early, and later runs of the command never return
// a workload to monitor mode.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { poll } from '../../base/poll.ts';
import { anyPolicyOf } from '../../cluster/objects.ts';
import { hasWiderRules } from '../../forecast/workload-readiness.ts';
import { type Plan, toWarnings } from '../plan.ts';
import type { PreviewTarget } from '../policies/protection-preview.ts';
import { toGradualRefusal } from '../steps/gradual-protection.ts';
import type { ProtectionDraft } from './protection-writes.ts';
import { type Connection, withNewReader } from '../../cluster/connection.ts';

const STATUS_TIMEOUT_MS = 30_000;

interface FreshDraft extends Pick<Plan, 'refusal'> {
  readonly draft: ProtectionDraft;
}

/**
 * Calls `readDraft` again and again until each policy that `--ready-after` switches to protect mode has a status that
 * reflects its last edit. If a status is still outdated at the timeout, the result has a warning, and a plan
 * (`refusal`) that makes the command fail.
 */
export async function readFreshDraft(
  connection: Connection,
  readDraft: (connection: Connection) => Promise<ProtectionDraft>,
): Promise<FreshDraft> {
  let attempts = 0;
  const readAgain = async () => await readDraft(attempts++ === 0 ? connection : withNewReader(connection));
  const current = await poll(STATUS_TIMEOUT_MS, async () => {
    const read = await readAgain();
    return findStaleNamespace(read) === undefined ? read : undefined;
  });
  if (current !== undefined) return { draft: current };

  const draft = await readAgain();
  const namespace = findStaleNamespace(draft);
  if (namespace === undefined) return { draft };
  const cause = `the policy's status in namespace ${namespace} is older than the last edit of the policy`;
  const failure = toGradualRefusal(
    cause,
    prose`repeat the command, or check the controller: ${plugin`doctor`}`,
  );
  const warnings = toWarnings([
    `${cause}, so this preview may leave out a workload that has no pod at the moment`,
  ]);
  return {
    draft: { ...draft, notes: [...(draft.notes ?? []), ...warnings] },
    refusal: { steps: [{ findFailure: () => failure }] },
  };
}

function findStaleNamespace(draft: ProtectionDraft): string | undefined {
  const switches = draft
    .toWrites({ exceptions: [], converted: [] })
    .filter(({ verb, restartsEvidence }) => verb === 'update' && !restartsEvidence)
    .filter(({ current }) => anyPolicyOf(current).spec.mode === 'monitor');
  return switches.flatMap(({ targets }) => targets).find(isStale)?.namespace.name;
}

function isStale({ policy, namespace }: PreviewTarget): boolean {
  const stored = namespace.policies.find(({ metadata }) => metadata.name === policy.metadata.name);
  if (stored === undefined || managerOf(stored) !== managerOf(policy)) return false;
  const { generation = 1 } = stored.metadata;
  if ((stored.status?.observedGeneration ?? generation) < generation) return true;
  return hasWiderRules(stored.spec, policy.spec);
}
