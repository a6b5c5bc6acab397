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

/** The counters about the NRI connection. `requests`, `errors` and `deadline_exceeded` are counted for each method. */
export type NriCounter =
  | 'connects'
  | 'disconnects'
  | 'requests'
  | 'errors'
  | 'deadline_exceeded'
  | 'malformed_frames';

/** Receives the metrics of the NRI connection. Its methods must not throw. */
export interface NriCounters {
  increment(counter: NriCounter, method?: NriMethod): void;
  /** Records how long the agent took to answer a call of the runtime. */
  answered?(method: NriMethod, seconds: number): void;
}

/** Converts a method name to a metric label. Unknown names become `other`, so that the number of series is bounded. */
export function nriMethodLabel(method: string): NriMethod {
  return NRI_METHODS.find((known) => known === method) ?? 'other';
}
