import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';

/**
 * `ready`: fully loaded. `failed`: not loaded; a previous version stays in force. `retained`: deleted, but its
 * containers keep their allow-lists until they end.
 */
export interface PolicyState {
  readonly state: 'ready' | 'failed' | 'retained';
  readonly mode: PolicyMode;
  /** Set for `failed`: names the path, the limit or the flag. */
  readonly message?: string;
  /** Entries in the kernel, over all containers of the policy. */
  readonly paths: number;
  /** The `policyDigest` of the loaded allow-lists, comparable across nodes. */
  readonly digest: string;
}
