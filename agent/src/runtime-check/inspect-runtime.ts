import { describeError } from '@runtime-enforcer/api/base/errors';
import { readRuntimeIdentity } from '../nri/runtime-identity.ts';
import { type ConfigurationPaths, DEFAULT_PATHS, readConfiguration } from './configuration-files.ts';
import {
  parseContainerdConfiguration,
  parseCrioConfiguration,
  type RuntimeConfiguration,
} from './runtime-configuration.ts';
import { evaluateRuntime, type RuntimeFacts, type RuntimeFinding } from './runtime-findings.ts';
import { findRuntimeProcesses } from './runtime-processes.ts';

/**
 * Checks whether the container runtime is set up for the agent. It asks the runtime through NRI, looks at its processes
 * in /proc, and reads its configuration files if they are mounted.
 */
export async function inspectRuntime(nriSocketPath: string): Promise<readonly RuntimeFinding[]> {
  let unreachable: RuntimeFacts['unreachable'];
  const [identity, processes] = await Promise.all([
    readRuntimeIdentity(nriSocketPath).catch((error: unknown) => {
      const code =
        error instanceof Error ? (error.cause as { readonly code?: unknown } | undefined)?.code : '';
      unreachable = {
        message: describeError(error),
        hasNoListener: code === 'ENOENT' || code === 'ECONNREFUSED',
      };
      return undefined;
    }),
    findRuntimeProcesses(),
  ]);
  const runtime = {
    name: (identity?.name ?? processes.name ?? '').toLowerCase(),
    version: identity?.version,
  };
  const paths: ConfigurationPaths | undefined =
    processes.configuration ??
    (runtime.name === 'containerd' || runtime.name === 'cri-o' ? DEFAULT_PATHS[runtime.name] : undefined);
  let configuration: RuntimeConfiguration | undefined;
  let problem: string | undefined;
  if (paths !== undefined) {
    problem = `the configuration ${paths.file} is not mounted here; run the check as a Job that mounts its directory`;
    try {
      const file = await readConfiguration(paths, runtime);
      if (file !== undefined) {
        const read = runtime.name === 'cri-o' ? parseCrioConfiguration : parseContainerdConfiguration;
        configuration = read(file, runtime);
        problem = undefined;
      }
    } catch (error) {
      problem = describeError(error);
    }
  }
  return evaluateRuntime({ runtime, processes, paths, configuration, problem, nriSocketPath, unreachable });
}
