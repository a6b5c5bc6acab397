// The steps of `npm run demo:kind`. Each can be repeated. They start programs only through a shell that the caller provides,
// so that the suite `kind` can run kind in a guest.
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { Finding } from '@runtime-enforcer/kubectl-plugin/doctor/facts';
import { fileDigest } from '../host/cache.ts';
import { CHART } from '../host/repository.ts';
import { toShellWord } from '../release/command-line.ts';

const PROGRAMS = ['agent', 'controller'] as const;
/** Includes the pull of public images on a slow line. */
const TIMEOUT = '--timeout=10m';
const DOCTOR_HAS_FINDINGS = 3;
/** The last line of an error is often its remedy, and the cause comes before it. */
const ERROR_LINES = 5;
const DROP_AND_START = 'cp /bin/busybox /tmp/miner && /tmp/miner';

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs command lines in the root of the checkout, with the demo's kubeconfig, and with the plugin on PATH. */
export interface DemoShell {
  /** @param output `shown` also prints the command, and its output as it appears */
  run(line: string, output: 'shown' | 'hidden'): Promise<CommandResult>;
  print(line: string): void;
}

export class KindDemo {
  readonly #shell: DemoShell;
  readonly #clusterName: string;
  readonly #imageDirectory: string;

  constructor(shell: DemoShell, places: { readonly clusterName: string; readonly imageDirectory: string }) {
    this.#shell = shell;
    this.#clusterName = places.clusterName;
    this.#imageDirectory = places.imageDirectory;
  }

  async createOrReuseCluster(): Promise<void> {
    const clusters = (await this.#run('kind get clusters', 'hidden')).split('\n');
    if (!clusters.includes(this.#clusterName)) {
      await this.#run(`kind create cluster --name ${this.#clusterName}`);
      return;
    }
    // kind also lists a cluster that has stopped, or whose creation was interrupted.
    for (const line of [
      `kind export kubeconfig --name ${this.#clusterName}`,
      // kind creates this namespace after the pod network, and the chart recognises kind by it.
      'kubectl get namespace local-path-storage',
    ]) {
      if ((await this.#shell.run(line, 'shown')).code !== 0)
        throw new Error('the existing cluster cannot be used; unless it is still starting, remove it first');
    }
  }

  async buildImages(): Promise<void> {
    const options = `--architecture ${await this.#readArchitecture()} --output ${toShellWord(this.#imageDirectory)}`;
    await this.#run(`npm run images -- ${options} ${PROGRAMS.join(' ')}`);
  }

  async loadImages(): Promise<void> {
    for (const program of PROGRAMS) {
      const archive = toShellWord(await this.#findArchive(program));
      await this.#run(`kind load image-archive ${archive} --name ${this.#clusterName}`);
    }
  }

  /** @throws Error if a node cannot run the agent. One that will be `Degraded` only gets a note. */
  async checkNodes(): Promise<void> {
    await this.#run(`kubectl wait nodes --all --for=condition=Ready ${TIMEOUT}`);
    const line = 'kubectl runtime-enforcer doctor --nodes -o json';
    const result = await this.#shell.run(line, 'hidden');
    if (result.code !== 0 && result.code !== DOCTOR_HAS_FINDINGS) throw toFailure(line, result);
    const findings = JSON.parse(result.stdout) as readonly Finding[];
    for (const { severity, subject, message } of findings)
      this.#shell.print(`${severity}: ${subject}: ${message}`);
    if (findings.some(({ severity }) => severity === 'error'))
      throw new Error('a node cannot run the agent; see the errors above');
    if (findings.some(({ check }) => check === 'node-hook'))
      this.#shell.print(
        'note: The node will be Degraded. The demo continues, and its last step tests a denial.',
      );
  }

  async install(): Promise<void> {
    const values = ['--set certificates.mode=generated'];
    // A rebuilt image keeps its tag, so only this annotation replaces the pods of an earlier run.
    for (const program of PROGRAMS) {
      const digest = await fileDigest(await this.#findArchive(program));
      values.push(`--set-string ${program}.podAnnotations.image-archive=${digest.slice(0, 12)}`);
    }
    const release = `runtime-enforcer ${toShellWord(CHART)} -n runtime-enforcer --create-namespace`;
    await this.#run(`helm upgrade --install ${release} ${values.join(' ')} --wait ${TIMEOUT}`);
  }

  /** @throws Error unless the kernel has denied the program */
  async denyDroppedProgram(): Promise<void> {
    await this.#run('kubectl apply -f tools/kind-demo/workload.yaml');
    await this.#run(`kubectl -n demo rollout status deployment/tools ${TIMEOUT}`);
    await this.#run('kubectl runtime-enforcer protect cluster --restrict --mode protect --yes');
    const line = `kubectl -n demo exec deployment/tools -- sh -c '${DROP_AND_START}'`;
    const { stderr } = await this.#shell.run(line, 'shown');
    if (!stderr.includes('/tmp/miner: Operation not permitted'))
      throw new Error('/tmp/miner was not denied; `kubectl runtime-enforcer doctor` names the cause');
  }

  /** That of the node, because Node.js itself may run emulated on a Mac. */
  async #readArchitecture(): Promise<string> {
    return await this.#run(
      "kubectl get nodes -o 'jsonpath={.items[0].status.nodeInfo.architecture}'",
      'hidden',
    );
  }

  async #findArchive(program: string): Promise<string> {
    return join(
      this.#imageDirectory,
      `${program}_${PRODUCT_VERSION}_linux-${await this.#readArchitecture()}.oci.tar`,
    );
  }

  async #run(line: string, output: 'shown' | 'hidden' = 'shown'): Promise<string> {
    const result = await this.#shell.run(line, output);
    if (result.code !== 0) throw toFailure(line, result);
    return result.stdout;
  }
}

function toFailure(line: string, { stderr }: CommandResult): Error {
  const lastLines = stderr.trim().split('\n').slice(-ERROR_LINES);
  return new Error(`\`${line}\` failed: ${lastLines.join('\n')}`);
}
