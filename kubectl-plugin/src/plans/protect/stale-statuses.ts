// Makes `protect --ready-after` wait until the status of each policy reflects the policy's last edit. Only the run that
// switches a policy to protect mode can keep a workload in monitor mode, so that run must not miss one. If an edit has
// just removed a permission of a Job that has finished, only an up-to-date status shows that Job.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { poll } from '../../base/poll.ts';
import { pluginPrefix } from '../../base/programs.ts';
import { anyPolicyOf } from '../../cluster/objects.ts';
import { hasWiderRules } from '../../views/workloads/workload-readiness.ts';
import { type Plan, toWarnings } from '../plan.ts';
import type { PreviewTarget } from './protection-preview.ts';
import { toGradualRefusal } from './gradual-protection.ts';
import type { ProtectionDraft } from './protection-writes.ts';

const STATUS_TIMEOUT_MS = 30_000;

interface FreshDraft extends Pick<Plan, 'refusal'> {
  readonly draft: ProtectionDraft;
}

/**
 * Repeats `readDraft` until the status of each policy reflects its last edit, as `--ready-after` requires. If a status
 * is still outdated at the timeout, the result has a warning and a `refusal` that fails the command.
 */
export async function readFreshDraft(readDraft: () => Promise<ProtectionDraft>): Promise<FreshDraft> {
  const current = await poll(STATUS_TIMEOUT_MS, async () => {
    const read = await readDraft();
    return findStaleNamespace(read) === undefined ? read : undefined;
  });
  if (current !== undefined) return { draft: current };

  const draft = await readDraft();
  const namespace = findStaleNamespace(draft);
  if (namespace === undefined) return { draft };
  const cause = `the policy's status in namespace ${namespace} is older than the last edit of the policy`;
  const failure = toGradualRefusal(
    cause,
    `repeat the command, or check the controller: ${pluginPrefix()} doctor`,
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
  return switches.flatMap(({ targets }) => targets).find(isStale)?.name;
}

function isStale({ policy, policies }: PreviewTarget): boolean {
  const stored = policies.find(({ metadata }) => metadata.name === policy.metadata.name);
  if (stored === undefined || managerOf(stored) !== managerOf(policy)) return false;
  const { generation = 1 } = stored.metadata;
  if ((stored.status?.observedGeneration ?? generation) < generation) return true;
  return hasWiderRules(stored, policy);
}
