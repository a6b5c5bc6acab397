import { hash } from 'node:crypto';
import type { ReportedPolicy } from './reported.ts';

const VERSION_BYTES = 16;

/**
 * Returns the 128-bit hash of one policy's name, mode and digest. The `version` of a set of policies is the XOR of
 * these hashes. It therefore does not depend on the order of the policies, and can be updated in constant time when one
 * policy changes.
 *
 * @param salt a secret of the controller. A tenant who knew it could write policies whose hashes cancel each other out.
 */
export function policyHash(
  salt: string,
  key: string,
  { mode, digest }: Pick<ReportedPolicy, 'mode' | 'digest'>,
): bigint {
  return BigInt(`0x${hash('sha256', `${salt} ${key} ${mode} ${digest}`).slice(0, 2 * VERSION_BYTES)}`);
}

export function versionToWire(version: bigint): Uint8Array {
  return Buffer.from(version.toString(16).padStart(2 * VERSION_BYTES, '0'), 'hex');
}

export function versionFromWire(bytes: Uint8Array): bigint {
  return BigInt(`0x0${Buffer.from(bytes.subarray(0, VERSION_BYTES)).toString('hex')}`);
}
