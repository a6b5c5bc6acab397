// The steps of `npm run demo:kind`, each of which is safe to repeat. The steps start programs only through a shell that
// the caller provides, so that the test suite `kind` can run them in a virtual machine.
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { PrintedFinding } from '@runtime-enforcer/kubectl-plugin/doctor/printed-finding';
import { fileDigest } from '../host/cache.ts';
import { CHART } from '../host/repository.ts';
import { toShellWord } from '../release/command-line.ts';

const PROGRAMS = ['agent', 'controller'] as const;
/** The time limit for each wait. It is long enough to pull public images over a slow connection. */
const TIMEOUT = '--timeout=10m';
const DOCTOR_HAS_FINDINGS = 3;
/**
 * The number of lines from the end of stderr that a failure shows. The last line is often only a remedy, and the cause
 * comes before it.
 */
const ERROR_LINES = 5;
const DROP_AND_START = 'cp /bin/busybox /tmp/miner && /tmp/miner';

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs command lines in the root of the checkout, with the demo's kubeconfig, and with the plugin on PATH. */
export interface DemoShell {
  /** Runs a command line. With `shown`, it also prints the command, and the command's output as it appears. */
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
    // kind also lists a cluster that has stopped or was never completed, so check that the cluster works.
    for (const line of [
      `kind export kubeconfig --name ${this.#clusterName}`,
      // kind creates this namespace after the pod network, so the cluster is complete if it exists. The chart also
      // recognizes kind by this namespace.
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

  /**
   * Runs `doctor --nodes`, and throws if a node cannot run the agent or could not be checked. A node that will be
   * `Degraded` only causes a note.
   */
  async checkNodes(): Promise<void> {
    await this.#run(`kubectl wait nodes --all --for=condition=Ready ${TIMEOUT}`);
    const line = 'kubectl runtime-enforcer doctor --nodes -o json';
    const result = await this.#shell.run(line, 'hidden');
    if (result.code !== 0 && result.code !== DOCTOR_HAS_FINDINGS) throw toFailure(line, result);
    const findings = JSON.parse(result.stdout) as readonly PrintedFinding[];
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
    // A rebuilt image keeps its tag. Put its digest into a pod annotation, so that Helm replaces the pods of an earlier
    // run.
    for (const program of PROGRAMS) {
      const digest = await fileDigest(await this.#findArchive(program));
      values.push(`--set-string ${program}.podAnnotations.image-archive=${digest.slice(0, 12)}`);
    }
    const release = `runtime-enforcer ${toShellWord(CHART)} -n runtime-enforcer --create-namespace`;
    await this.#run(`helm upgrade --install ${release} ${values.join(' ')} --wait ${TIMEOUT}`);
  }

  /**
   * Protects the cluster, and tries to run a program that was copied into a container. Throws unless that is denied.
   */
  async denyDroppedProgram(): Promise<void> {
    await this.#run('kubectl apply -f tools/kind-demo/workload.yaml');
    await this.#run(`kubectl -n demo rollout status deployment/tools ${TIMEOUT}`);
    await this.#run('kubectl runtime-enforcer protect cluster --mode protect --yes');
    const line = `kubectl -n demo exec deployment/tools -- sh -c '${DROP_AND_START}'`;
    const { stderr } = await this.#shell.run(line, 'shown');
    if (!stderr.includes('/tmp/miner: Operation not permitted'))
      throw new Error('/tmp/miner was not denied; `kubectl runtime-enforcer doctor` names the cause');
  }

  /**
   * Returns the architecture of the cluster's node. `process.arch` can differ, because Node.js may run emulated on a
   * Mac.
   */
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
