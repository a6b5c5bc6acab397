import { fileURLToPath } from 'node:url';

export interface BuiltFiles {
  /** The path of the native Node.js addon through which the agent calls libbpf. */
  readonly addon: string;
  /** The path of the compiled eBPF program that checks execs. `probeObject` is the one that probes the kernel. */
  readonly enforcerObject: string;
  readonly probeObject: string;
  readonly policyParserWorker: URL;
}

/**
 * Returns the paths of the files that the build produces, whether the agent runs as a bundle or from the source tree.
 * The variable `RUNTIME_ENFORCER_NATIVE` overrides the path of the addon.
 */
export function builtFiles(environment: NodeJS.ProcessEnv = process.env): BuiltFiles {
  const bundled = import.meta.url.endsWith('.mjs');
  const at = (beside: string, inSource: string): URL => new URL(bundled ? beside : inSource, import.meta.url);
  return {
    addon:
      environment['RUNTIME_ENFORCER_NATIVE'] ??
      fileURLToPath(at('./enforcer_native.node', '../../native/build/enforcer_native.node')),
    enforcerObject: fileURLToPath(at('./enforcer.bpf.o', '../../../bpf/build/enforcer.bpf.o')),
    probeObject: fileURLToPath(at('./probe.bpf.o', '../../../bpf/build/probe.bpf.o')),
    policyParserWorker: at('./policy-parser-worker.mjs', '../standalone/policy-parser-worker.ts'),
  };
}
