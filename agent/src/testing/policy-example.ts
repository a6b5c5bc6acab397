import { parseExecutablePath, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { AllowedFlag } from '../kernel/gen/abi.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import { decodePolicyValue, type PolicyValue } from '../policies/policy-values.ts';

/** Creates the policy `shop/<name>` from paths by container. */
export function examplePolicy(
  name: string,
  containers: Readonly<Record<string, readonly string[]>>,
  change: Readonly<Record<string, unknown>> = {},
): WorkloadPolicy {
  const rulesByContainer = Object.fromEntries(
    Object.entries(containers).map(([container, allowed]) => [container, { executables: { allowed } }]),
  );
  const parsed = parseWorkloadPolicy({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name, namespace: 'shop' },
    spec: { mode: 'protect', rulesByContainer, ...change },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

export function examplePath(text: string): ExecutablePath {
  const parsed = parseExecutablePath(text);
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

/** Reads the word of a policy ID from the map. */
export function policyValueOf(maps: KernelMaps, id: number): PolicyValue | undefined {
  const key = Buffer.alloc(4);
  key.writeUInt32LE(id);
  const value = maps.policies.lookup(key);
  const word = value === undefined ? 0n : Buffer.from(value).readBigUInt64LE();
  return word === 0n ? undefined : decodePolicyValue(word);
}

/** Looks up a path as bpf/decide.h does, in the smallest table that fits the key. */
export function isListed(
  maps: KernelMaps,
  list: number,
  path: Uint8Array,
  looked: 'as it is' | 'shortened' = 'as it is',
): boolean {
  const table = maps.allowed.find(({ keyBytes }) => path.length + 4 <= keyBytes);
  if (table === undefined) return false;
  const key = Buffer.alloc(table.keyBytes);
  key.writeUInt32LE(list);
  key.set(path, 4);
  const value = table.map.lookup(key);
  if (value === undefined) return false;
  return looked === 'shortened' || Buffer.from(value).readUInt32LE() !== AllowedFlag.ALLOWED_IF_SHORTENED;
}

/** All entries of all tables. */
export async function entryCount(maps: KernelMaps): Promise<number> {
  const contents = await Promise.all(maps.allowed.map(({ map }) => map.entries()));
  return contents.reduce((sum, { count }) => sum + count, 0);
}
