// The shell of the demo on the user's machine. It has its own kubeconfig, so no command sees the user's clusters.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { cacheDirectory } from '../host/cache.ts';
import { REPOSITORY } from '../host/repository.ts';
import { toShellWord } from '../release/command-line.ts';
import type { CommandResult, DemoShell } from './kind-demo.ts';

const TOOLS = {
  kind: 'https://kind.sigs.k8s.io/docs/user/quick-start/',
  kubectl: 'https://kubernetes.io/docs/tasks/tools/',
  helm: 'https://helm.sh/docs/intro/install/',
};
/** Before 0.27, kind's nodes have containerd 1.7, whose NRI is off. Before 0.33, it cannot list the clusters of Podman 6. */
const OLDEST_KIND_MINOR = { docker: 27, podman: 33 };
/** The line in `docker info`, and that in `podman info`. */
const ROOTLESS = /^ *rootless(: true)?$/m;
const ROOTFUL_ENGINE = `Docker or Podman that runs as root, because a rootless node cannot load BPF programs.
    On Linux, run the demo, and the commands that it prints, in a root shell.
    With a Podman machine, as on macOS:
    podman machine stop && podman machine set --rootful && podman machine start`;
const PROVIDER_VARIABLE = 'KIND_EXPERIMENTAL_PROVIDER';
/** These choose a cluster or a user in place of the kubeconfig. */
const OVERRIDES = /^(HELM_KUBE|KUBERNETES_(MASTER|SERVICE_))/;

interface Engine {
  readonly name: 'docker' | 'podman';
  readonly isRootless: boolean;
}

export class HostShell implements DemoShell {
  /** Has the kubeconfig, the plugin and the images. */
  readonly directory = join(cacheDirectory(), 'kind-demo');
  readonly #variables: Record<string, string> = { KUBECONFIG: join(this.directory, 'kubeconfig') };
  #engine: Engine | undefined;

  /** @throws Error that names every missing or unsuitable tool, before anything is written */
  async prepare(): Promise<void> {
    const missing: string[] = [];
    for (const [name, page] of Object.entries(TOOLS))
      if ((await this.run(`command -v ${name}`, 'hidden')).code !== 0) missing.push(`${name}: ${page}`);
    const { engine, errors } = await this.#findEngine();
    const oldestMinor = OLDEST_KIND_MINOR[engine?.name ?? 'docker'];
    const kindVersion = /^kind v0\.(\d+)/.exec((await this.run('kind version', 'hidden')).stdout);
    if (kindVersion !== null && Number(kindVersion[1]) < oldestMinor)
      missing.push(`kind 0.${oldestMinor} or later: ${TOOLS.kind}`);
    if (engine === undefined)
      missing.push('Docker or Podman, running: `docker info` or `podman info` must succeed', ...errors);
    else if (engine.isRootless) missing.push(ROOTFUL_ENGINE, ...errors);
    if (missing.length > 0) throw new Error(`these tools are missing:\n  ${missing.join('\n  ')}`);
    this.#engine = engine;
    // kind would prefer a Docker that is installed and not running.
    if (engine?.name === 'podman') this.#variables[PROVIDER_VARIABLE] = engine.name;

    await mkdir(this.directory, { recursive: true });
    const plugin = [process.execPath, join(REPOSITORY, 'kubectl-plugin/src/main.ts')]
      .map(toShellWord)
      .join(' ');
    await writeFile(join(this.directory, 'kubectl-runtime_enforcer'), `#!/bin/sh\nexec ${plugin} "$@"\n`, {
      mode: 0o755,
    });
  }

  /** The assignments that point a command at the demo's cluster. */
  get assignments(): string {
    return Object.entries(this.#variables)
      .map(([name, value]) => `${name}=${toShellWord(value)}`)
      .join(' ');
  }

  /** The line that begins each command. It gives the user's shell the same cluster and plugin. */
  get setUp(): string {
    const overrides = Object.keys(process.env).filter((name) => OVERRIDES.test(name));
    const exported = `export ${this.assignments} PATH=${toShellWord(this.directory)}:"$PATH"`;
    return overrides.length === 0 ? exported : `unset ${overrides.map(toShellWord).join(' ')}; ${exported}`;
  }

  /** @throws Error after Ctrl-C, once the command has ended */
  async run(line: string, output: 'shown' | 'hidden'): Promise<CommandResult> {
    if (output === 'shown') this.print(`$ ${line}`);
    const child = spawn('/bin/sh', ['-c', `${this.setUp}; ${line}`], {
      cwd: REPOSITORY,
      // `npm run images` would choose its own engine, or install compilers on the host.
      env: { RUNTIME_ENFORCER_ENGINE: this.#engine?.name, ...process.env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const printed = { stdout: '', stderr: '' };
    for (const stream of ['stdout', 'stderr'] as const) {
      child[stream].setEncoding('utf8').on('data', (text: string) => {
        printed[stream] += text;
        if (output === 'shown') process[stream].write(text);
      });
    }
    // Ctrl-C reaches the command too. If its output closed first, Helm would end with its release still pending.
    const interruption = new AbortController();
    const onInterruption = (): void => interruption.abort(new Error('interrupted'));
    process.on('SIGINT', onInterruption);
    const [code] = (await once(child, 'close')) as [number | null];
    process.off('SIGINT', onInterruption);
    interruption.signal.throwIfAborted();
    return { code, ...printed };
  }

  print(line: string): void {
    console.log(line);
  }

  /** Returns the first engine that responds, and the errors of those that were tried before it. */
  async #findEngine(): Promise<{ engine?: Engine; errors: readonly string[] }> {
    const names: Engine['name'][] =
      process.env[PROVIDER_VARIABLE] === 'podman' ? ['podman'] : ['docker', 'podman'];
    const errors: string[] = [];
    for (const name of names) {
      const { code, stdout, stderr } = await this.run(`${name} info`, 'hidden');
      if (code === 0) return { engine: { name, isRootless: ROOTLESS.test(stdout) }, errors };
      errors.push(`  ${name} info: ${stderr.trim()}`);
    }
    return { errors };
  }
}
