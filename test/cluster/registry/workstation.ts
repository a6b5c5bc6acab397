import { execFile } from 'node:child_process';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { kubectlDirectory } from '../../harness/plugin/kubectl-binary.ts';
import { PLUGIN_DIRECTORY } from '../../harness/plugin/package-plugin.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { type Registries, registryTool, startRegistries } from './registry-server.ts';

type Environment = Readonly<Record<string, string>>;

/** A shell with an empty home directory. PATH has only kubectl, helm, the packaged plugin, skopeo and GNU time. */
export interface Workstation {
  readonly home: string;
  readonly registries: Registries;
  readonly write: (name: string, content: string | Uint8Array) => Promise<void>;
  /** Runs a script in the home directory, expects the exit code, and returns both output streams. */
  readonly run: (script: string, code?: number, env?: Environment) => Promise<string>;
}

/** Starts the registries of a test file, and stops them after it. */
export async function useWorkstation(): Promise<Workstation> {
  const home = await createRunDirectory();
  const registries = await startRegistries(home);
  afterAll(async () => {
    await registries.stop();
    await rm(home, { recursive: true });
  });
  const write: Workstation['write'] = async (name, content) => {
    await mkdir(dirname(join(home, name)), { recursive: true });
    await writeFile(join(home, name), content, { mode: 0o755 });
  };
  await write(
    'bin/skopeo',
    `#!/bin/sh\nexec ${(await registryTool('skopeo')).join(' ')} --insecure-policy "$@"`,
  );
  await write(
    'bin/peak-memory',
    `#!/bin/sh\nexec ${(await registryTool('time')).join(' ')} -f '%M KiB' "$@"`,
  );
  await symlink(join(PLUGIN_DIRECTORY, 'kubectl-runtime_enforcer'), join(home, 'bin/wpgen'));
  const tools = [await kubectlDirectory(), dirname(await helmBinary())];
  const environment = {
    HOME: home,
    XDG_RUNTIME_DIR: home,
    PATH: [join(home, 'bin'), PLUGIN_DIRECTORY, ...tools].join(':'),
  };
  return {
    home,
    registries,
    write,
    async run(script, code = 0, env = {}) {
      const { promise, resolve } = Promise.withResolvers<string>();
      const options = { cwd: home, env: { ...environment, ...env } };
      const child = execFile(
        '/bin/bash',
        ['--norc', '-eo', 'pipefail', '-c', script],
        options,
        (_, stdout, stderr) => resolve(stdout + stderr),
      );
      const output = await promise;
      expect(child.exitCode, `${script}\n${output}`).toBe(code);
      return output;
    },
  };
}
