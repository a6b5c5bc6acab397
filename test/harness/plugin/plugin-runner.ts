import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import type { ControlPlane } from '../control-plane/control-plane.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { kubectlDirectory } from './kubectl-binary.ts';
import { PLUGIN_DIRECTORY } from './package-plugin.ts';
import { logIfFailed } from '../runner/failed-commands.ts';

const TIME_LIMIT_MS = 170_000;
/** From util-linux: runs a program on a pseudo-terminal. */
const SCRIPT = '/usr/bin/script';

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  readonly input?: string;
  /** Holds the input back until the output has this text. */
  readonly inputAfter?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Ends the command by SIGINT when its output has this text. */
  readonly untilOutput?: string;
  /** Receives all output so far, of both streams, whenever it grows. */
  readonly onOutput?: (output: string) => void;
  readonly cwd?: string;
  /** The command is killed after this time. */
  readonly limitMs?: number;
}

/** A shell with only kubectl and the packaged plugin on PATH. */
export interface PluginRunner {
  /** Runs `kubectl ARGS`. */
  kubectl(args: readonly string[], options?: RunOptions): Promise<CommandResult>;
  /** Runs `kubectl runtime-enforcer` with arguments separated by single spaces. */
  plugin(args: string | readonly string[], options?: RunOptions): Promise<CommandResult>;
  /** Like `plugin`, on a pseudo-terminal. Both streams appear in `stdout`. Without `columns`, nothing wraps. */
  pluginOnTerminal(
    args: string,
    options?: RunOptions & { readonly columns?: number },
  ): Promise<CommandResult>;
  /** Runs a kubectl or helm command line in the repository root. */
  command(line: string, options?: RunOptions): Promise<CommandResult>;
  /** Variables of the shell in which {@link command} runs. */
  environment(): Promise<Readonly<Record<string, string>>>;
  /** A directory for files of the test. */
  readonly directory: string;
  /** Writes a kubeconfig and returns its path. */
  writeKubeconfig(name: string, config: Readonly<Record<string, unknown>>): Promise<string>;
  stop(): Promise<void>;
}

/** @param namespace that of the kubeconfig's context */
export async function createPluginRunner(plane: ControlPlane, namespace: string): Promise<PluginRunner> {
  return await createPluginRunnerWith(adminConfig(plane, namespace));
}

/** @param userConfig the kubeconfig, as an object */
export async function createPluginRunnerWith(
  userConfig: Readonly<Record<string, unknown>>,
): Promise<PluginRunner> {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-plugin-'));
  const path = [await kubectlDirectory(), PLUGIN_DIRECTORY].join(delimiter);
  const writeKubeconfig = async (
    name: string,
    config: Readonly<Record<string, unknown>>,
  ): Promise<string> => {
    const file = join(directory, name);
    await writeFile(file, yamlText({ apiVersion: 'v1', kind: 'Config', ...config }));
    return file;
  };
  const kubeconfig = await writeKubeconfig('config', userConfig);

  const environment = { PATH: path, HOME: directory, KUBECONFIG: kubeconfig };
  const kubectlPath = join(await kubectlDirectory(), 'kubectl');
  const shell = async () => ({
    ...environment,
    PATH: [path, dirname(await helmBinary())].join(delimiter),
  });
  const kubectl = async (args: readonly string[], options: RunOptions = {}): Promise<CommandResult> =>
    await run(kubectlPath, args, { ...options, env: { ...environment, ...options.env } });
  return {
    kubectl,
    directory,
    writeKubeconfig,
    plugin: async (args, options) =>
      await kubectl(['runtime-enforcer', ...(typeof args === 'string' ? args.split(' ') : args)], options),
    environment: shell,
    async command(line, options = {}) {
      const env = { ...(await shell()), ...options.env };
      return await run('/bin/sh', ['-c', line], { cwd: REPOSITORY, ...options, env });
    },
    async pluginOnTerminal(args, options = {}) {
      const env = { ...environment, TERM: 'xterm', ...options.env };
      const resize = options.columns === undefined ? '' : `/bin/stty cols ${options.columns}; `;
      const command = `${resize}${kubectlPath} runtime-enforcer ${args}`;
      return await run(SCRIPT, ['--quiet', '--return', '--command', command, '/dev/null'], {
        ...options,
        env,
      });
    },
    stop: async () => await rm(directory, { recursive: true, force: true }),
  };
}

/** The kubeconfig of the cluster's administrator, as an object. */
export function adminConfig({ url, credentials }: ControlPlane, namespace: string) {
  const base64 = (pem: string) => Buffer.from(pem).toString('base64');
  const { authority, admin } = credentials;
  return {
    clusters: [
      {
        name: 'test',
        cluster: { server: url, 'certificate-authority-data': base64(authority.certificate) },
      },
    ],
    users: [
      {
        name: 'admin',
        user: {
          'client-certificate-data': base64(admin.certificate),
          'client-key-data': base64(admin.key),
        },
      },
    ],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'admin', namespace } }],
    'current-context': 'test',
  };
}

async function run(
  program: string,
  args: readonly string[],
  options: RunOptions & { readonly env: Readonly<Record<string, string>> },
): Promise<CommandResult> {
  const child = spawn(program, args, {
    env: options.env,
    ...(options.cwd !== undefined && { cwd: options.cwd }),
  });
  let stdout = '';
  let stderr = '';
  const { input = '', inputAfter, untilOutput } = options;
  const actWhenSeen = (): void => {
    options.onOutput?.(stdout + stderr);
    if (untilOutput !== undefined && !child.killed && stdout.includes(untilOutput)) child.kill('SIGINT');
    if (inputAfter !== undefined && !child.stdin.writableEnded && stdout.includes(inputAfter))
      child.stdin.end(input);
  };
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    stdout += text;
    actWhenSeen();
  });
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    stderr += text;
    actWhenSeen();
  });
  child.stdin.on('error', () => undefined);
  if (inputAfter === undefined) child.stdin.end(input);
  const timer = setTimeout(() => child.kill('SIGKILL'), options.limitMs ?? TIME_LIMIT_MS);
  return await new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => {
      clearTimeout(timer);
      logIfFailed([program, ...args], { code, stdout, stderr });
      resolve({ code, stdout, stderr });
    });
  });
}
