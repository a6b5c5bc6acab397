export const NRI_METHODS = [
  'Configure',
  'Synchronize',
  'StateChange',
  'RunPodSandbox',
  'CreateContainer',
  'StartContainer',
  'PostStartContainer',
  'StopContainer',
  'RemoveContainer',
  'Shutdown',
] as const;
export type NriMethod = (typeof NRI_METHODS)[number] | 'other';

/** `requests`, `errors` and `deadline_exceeded` are counted by method. */
export type NriCounter =
  | 'connects'
  | 'disconnects'
  | 'requests'
  | 'errors'
  | 'deadline_exceeded'
  | 'malformed_frames';

/** The methods must not throw. */
export interface NriCounters {
  increment(counter: NriCounter, method?: NriMethod): void;
  /** Records the response time. */
  answered?(method: NriMethod, seconds: number): void;
}

/** A method name as a label of bounded cardinality. */
export function nriMethodLabel(method: string): NriMethod {
  return NRI_METHODS.find((known) => known === method) ?? 'other';
}
