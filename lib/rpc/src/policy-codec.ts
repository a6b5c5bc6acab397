import type { Writable } from '@runtime-enforcer/api/base/writable';
import { MAX_MESSAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import { POLICY_DIGEST_BYTES } from '@runtime-enforcer/api/policy/policy-digest';
import { cursorFromWire, cursorToWire } from './cursor-codec.ts';
import type { WirePolicyStatus, WirePolicySummary } from './gen/messages.ts';
import { nameOfNumber, wireText } from './message-codec.ts';
import { versionFromWire, versionToWire } from './policy-version.ts';
import type { PolicySummary, ReportedPolicy } from './reported.ts';

/** The states of a policy. The index of each is its number in the protobuf enum. The same holds for `MODES`. */
const STATES = ['unknown', 'ready', 'error', 'retained'] as const;
const MODES = ['unknown', 'monitor', 'protect'] as const;

/** The number of bytes that is reserved for protobuf's tags, lengths and numeric fields in an encoded policy. */
const OTHER_BYTES = 32;

/** A received policy is dropped if its key, which is `namespace/name`, is longer than this. */
const MAX_KEY_CHARACTERS = 253 + 1 + 253;

const MAX_REVISION_CHARACTERS = 128;

function policyToWire(policy: ReportedPolicy): WirePolicyStatus {
  return {
    state: STATES.indexOf(policy.state),
    mode: modeToWire(policy.mode),
    message: wireText(policy.message.slice(0, MAX_MESSAGE_CHARACTERS)),
    digest: Buffer.from(policy.digest, 'hex'),
    paths: policy.paths,
    revision: policy.revision ?? '',
  };
}

/**
 * Returns an upper bound for the encoded size of a policy's state, or of only its key if the policy was removed. It is
 * faster and more exact than the general `encodedBytesAtMost`, which matters because a node reports all its policies at
 * once.
 */
export function policyBytesAtMost(key: string, policy: ReportedPolicy | undefined): number {
  const texts =
    policy === undefined
      ? 0
      : Buffer.byteLength(policy.message) + (policy.revision?.length ?? 0) + POLICY_DIGEST_BYTES;
  return OTHER_BYTES + Buffer.byteLength(key) + texts;
}

function policyFromWire(wire: WirePolicyStatus): ReportedPolicy {
  const policy: Writable<ReportedPolicy> = {
    state: nameOfNumber(STATES, wire.state),
    mode: modeFromWire(wire.mode),
    message: wire.message.slice(0, MAX_MESSAGE_CHARACTERS),
    digest: Buffer.from(wire.digest.subarray(0, POLICY_DIGEST_BYTES)).toString('hex'),
    paths: wire.paths,
  };
  if (wire.revision !== '') policy.revision = wire.revision.slice(0, MAX_REVISION_CHARACTERS);
  return policy;
}

export function modeToWire(mode: ReportedPolicy['mode']): number {
  return MODES.indexOf(mode);
}

export function modeFromWire(mode: number): ReportedPolicy['mode'] {
  return nameOfNumber(MODES, mode);
}

export function policiesToWire(
  policies: ReadonlyMap<string, ReportedPolicy>,
): Record<string, WirePolicyStatus> {
  return Object.fromEntries(Array.from(policies, ([key, policy]) => [wireText(key), policyToWire(policy)]));
}

export function policiesFromWire(
  policies: Readonly<Record<string, WirePolicyStatus>>,
): ReadonlyMap<string, ReportedPolicy> {
  return new Map(
    Object.entries(policies)
      .filter(([key]) => key.length <= MAX_KEY_CHARACTERS)
      .map(([key, policy]) => [key, policyFromWire(policy)]),
  );
}

export function summaryToWire({ cursor, version, exceptions, byRevision }: PolicySummary): WirePolicySummary {
  return {
    byRevision: byRevision === true,
    cursor: cursorToWire(cursor),
    version: versionToWire(version),
    exceptions: policiesToWire(exceptions),
  };
}

export function summaryFromWire({
  cursor,
  version,
  exceptions,
  byRevision,
}: WirePolicySummary): PolicySummary {
  const summary: Writable<PolicySummary> = {
    cursor: cursorFromWire(cursor),
    version: versionFromWire(version),
    exceptions: policiesFromWire(exceptions),
  };
  if (byRevision) summary.byRevision = byRevision;
  return summary;
}
