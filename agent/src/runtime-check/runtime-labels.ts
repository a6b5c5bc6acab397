// Provides the metric labels that describe the container runtime. They are read from /proc again each time the agent
// connects to the runtime.

import type { RuntimeLabels } from '../base/metrics.ts';
import { findRuntimeProcesses, type RuntimeProcesses } from './runtime-processes.ts';

export function createRuntimeLabels(find: () => Promise<RuntimeProcesses> = findRuntimeProcesses): {
  /** Records the name and version that the runtime reported, and scans /proc again in the background. */
  connected(runtime: { readonly name: string; readonly version: string }): void;
  readonly labels: RuntimeLabels;
  settled(): Promise<void>;
} {
  let identity = { runtime: '', version: '' };
  let processes: RuntimeProcesses | undefined;
  const scan = async (): Promise<void> => {
    processes = await find();
  };
  // Scanning /proc is expensive, because it reads files of every process. So the first scan does not start here, but
  // when the agent connects to the runtime or when the labels are read. Every connection starts a scan anyway, so an
  // earlier scan would usually be wasted.
  let scanning: Promise<void> | undefined;
  return {
    connected({ name, version }) {
      identity = { runtime: name, version: version.replace(/^v/, '') };
      scanning = scan();
    },
    get labels() {
      scanning ??= scan();
      return {
        runtime: identity.runtime === '' ? (processes?.name ?? '') : identity.runtime,
        version: identity.version,
        oci_runtime: processes?.ociRuntime ?? '',
        cgroup_driver: processes?.cgroupDriver ?? '',
      };
    },
    settled: async () => await (scanning ??= scan()),
  };
}
