import { fileURLToPath } from 'node:url';

export interface BuiltFiles {
  /** The addon over libbpf. */
  readonly addon: string;
  /** The BPF program, and the program that probes kernel features. */
  readonly enforcerObject: string;
  readonly probeObject: string;
  readonly policyParserWorker: URL;
}

/** Locates the build artifacts, in the bundle or the source tree. RUNTIME_ENFORCER_NATIVE overrides the addon. */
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
