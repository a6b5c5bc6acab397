export interface PolicyIdentity {
  readonly namespace: string;
  readonly name: string;
}

/** A policy's `namespace/name`, as it is used in maps, logs and gRPC. */
export type PolicyKey = `${string}/${string}`;

export function toPolicyKey({ namespace, name }: PolicyIdentity): PolicyKey {
  return `${namespace}/${name}`;
}

/** Splits `namespace/name`, and never fails. If there is no slash, the namespace is empty. */
export function parsePolicyKey(key: string): PolicyIdentity {
  const slash = key.indexOf('/');
  return { namespace: key.slice(0, Math.max(slash, 0)), name: key.slice(slash + 1) };
}
