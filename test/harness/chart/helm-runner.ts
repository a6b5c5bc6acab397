import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ControlPlane } from '../control-plane/control-plane.ts';
import { adminConfig } from '../plugin/plugin-runner.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';

/** Runs helm as the cluster administrator. */
export interface HelmRunner {
  /** Selects the cluster for helm and kubectl. */
  readonly kubeconfig: string;
  /** Returns standard output, or rejects with a HostCommandError. */
  run(args: readonly string[], values?: object): Promise<string>;
  stop(): Promise<void>;
}

/** @param namespace the release namespace */
export async function createHelmRunner(
  plane: ControlPlane,
  namespace: string,
  major?: 3 | 4,
): Promise<HelmRunner> {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-helm-'));
  const helm = await helmBinary(major);
  const kubeconfig = join(directory, 'kubeconfig');
  await writeFile(kubeconfig, JSON.stringify(adminConfig(plane, namespace)), { mode: 0o600 });
  const env = { HOME: directory, KUBECONFIG: kubeconfig };
  let files = 0;
  return {
    kubeconfig,
    async run(args, values = {}) {
      const file = join(directory, `values-${files++}.json`);
      await writeFile(file, JSON.stringify(values));
      const takesValues = ['install', 'upgrade', 'template'].includes(args[0] ?? '');
      const more = takesValues ? ['--values', file] : [];
      const place = args.includes('-n') ? [] : ['--namespace', namespace];
      return await runHostCommand([helm, ...args, ...more, ...place], { env, cwd: REPOSITORY });
    },
    stop: async () => await rm(directory, { recursive: true, force: true }),
  };
}
