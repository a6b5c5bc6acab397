// Finds the paths that `promote` and `export --proposals` point out when they turn a proposal into a policy.
import { CONCERN_MESSAGES } from './proposal-messages.ts';
import { type ReviewedPath, reviewProposal } from '@runtime-enforcer/api/learning/proposal-review';
import type { DangerClass } from '@runtime-enforcer/api/policy/dangerous-executables';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';

/** Shells, interpreters and the other kinds of risky programs are left out, because entrypoints commonly need them. */
const UNUSUAL_DANGERS: ReadonlySet<DangerClass> = new Set(['transfer', 'packageManager', 'compiler']);

/**
 * Returns, for each container, the allowed paths that the workload may not need or that help an attacker. Each path is
 * followed by the reason, as in `/usr/bin/curl (only from kubectl exec)`. Unprintable characters are not escaped.
 */
export function findUnusualPaths(proposal: WorkloadPolicyProposal): ReadonlyMap<string, readonly string[]> {
  const unusual = new Map<string, string[]>();
  for (const path of reviewProposal(proposal).paths) {
    const { containerName, executablePath } = path;
    const reason = reasonOf(path);
    const allowed = proposal.spec.rulesByContainer.get(containerName)?.executables.allowed ?? [];
    if (reason === undefined || !allowed.includes(executablePath)) continue;
    unusual.getOrInsert(containerName, []).push(`${executablePath} (${reason})`);
  }
  return unusual;
}

function reasonOf({ concerns, danger }: ReviewedPath): string | undefined {
  if (concerns.includes('writable')) return CONCERN_MESSAGES.writable;
  if (concerns.includes('interactive')) return CONCERN_MESSAGES.interactive;
  return danger !== undefined && UNUSUAL_DANGERS.has(danger.class) ? CONCERN_MESSAGES.dangerous : undefined;
}
