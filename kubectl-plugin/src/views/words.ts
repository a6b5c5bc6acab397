// This file has the wording that the commands and the browser page share. The browser loads it too.
import type { ViolationAction, ViolationReason } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicyUse } from '../model/workload-row.ts';

/** The word for what happened to a violating exec in each mode. */
export const ACTION_NAMES = { protect: 'denied', monitor: 'reported' } as const satisfies Record<
  ViolationAction,
  string
>;

export const REASON_NAMES: Readonly<Record<ViolationReason, string>> = {
  Unlisted: 'not on the allow-list',
  UnlistedContainer: 'container has no rules',
  Unresolved: 'path not readable',
  TooLong: 'path too long',
  Unlinked: 'deleted file',
  Memfd: 'file in memory',
  ForeignMount: 'file outside the container',
  OtherMountNamespace: 'other mount namespace',
  NoScratch: 'could not be checked',
  NoPolicy: 'policy not loaded',
  Changed: 'changed file',
  Denied: 'on the denied list',
  Caller: 'caller not allowed',
  Command: 'command not listed',
};

/** The words for whether the nodes have loaded the current version of a policy. */
export const ROLLOUT_NAMES = { ready: 'ready', notConfirmed: 'not confirmed', failed: 'failed' } as const;

/** The words for the level at which a policy applies to a workload, such as its namespace or the cluster. */
export const SCOPE_NAMES: Readonly<Record<WorkloadPolicyUse['role'], string>> = {
  named: 'workload',
  default: 'namespace default',
  namespace: 'namespace',
  cluster: 'cluster',
  trial: 'trial',
};

/**
 * The stages of a workload's own allow-list, from not yet learned to enforced. `mixed` means that some of the
 * workload's containers are in monitor mode and others in protect mode.
 */
export const ALLOW_LIST_STAGES = ['none', 'learning', 'unbound', 'monitor', 'mixed', 'protect'] as const;
