// Draws a cluster whose workloads have run various programs, and a write that begins to deny some of them. Each exec
// has a path or a shell command of its own, so that a test can find it in any output.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { type ListedException, listExceptions } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { expect } from 'vitest';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { anyPolicyOf, CLUSTER_POLICIES, POLICIES } from '../../../kubectl-plugin/src/cluster/objects.ts';
import type { Action } from '../../../kubectl-plugin/src/ui/server/actions.ts';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import type { Exec, MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import { shell } from '../rounds/scene.ts';

export interface DrawnExec {
  /** The path or the shell command, which no other exec has. */
  readonly name: string;
  readonly workload: MemoryWorkload;
  readonly path: string;
  readonly facts: Exec;
}

/** The ways to make one write. */
export interface DrawnWrite {
  readonly lines: readonly string[];
  readonly actions: readonly Action[];
  /** The policy as a file with the change, for `policy diff`. */
  readonly file?: object;
}

export interface DrawnCluster {
  readonly cluster: MemoryCluster;
  readonly execs: readonly DrawnExec[];
  readonly write: DrawnWrite;
}

const POLICY = 'only-images';
const KINDS = ['Deployment', 'StatefulSet', 'DaemonSet'] as const;
const ON_VOLUME = { fileState: 'Volume' } as const;
const FILES: readonly (readonly [directory: string, facts: Exec])[] = [
  ['/usr/bin', {}],
  ['/opt', {}],
  ['/data', ON_VOLUME],
  ['/data/plugins', ON_VOLUME],
  ['/config', { ...ON_VOLUME, readOnlyVolume: true }],
  ['/tmp', { fileState: 'Created' }],
  ['/tmp', { fileState: 'Created', caller: RUNTIME }],
  ['/data', { ...ON_VOLUME, loadedAs: 'Library' }],
];

export async function drawCluster(seed: number): Promise<DrawnCluster> {
  const random = new SeededRandom(seed);
  const cluster = await startCluster({ seed, learning: random.fraction() < 0.7 });
  return await new Drawing(cluster, random).draw();
}

class Drawing {
  readonly #cluster: MemoryCluster;
  readonly #random: SeededRandom;
  readonly #isOfCluster: boolean;
  readonly #workloads: MemoryWorkload[] = [];
  readonly #execs: DrawnExec[] = [];

  constructor(cluster: MemoryCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#isOfCluster = random.fraction() < 0.4;
  }

  get #scope(): string {
    return this.#isOfCluster ? 'cluster' : 'namespace shop';
  }

  async draw(): Promise<DrawnCluster> {
    const [cluster, random] = [this.#cluster, this.#random];
    const hasOwnPolicy = random.fraction() < 0.3;
    if (hasOwnPolicy) {
      const spec = { mode: 'monitor', defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } };
      await cluster.apply({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: 'own' },
        spec,
      });
    }
    await this.#deploy('web', hasOwnPolicy ? 'own' : undefined);
    if (random.fraction() < 0.7) await this.#deploy('cart', undefined);
    await this.#work();

    const protect = `protect ${this.#scope} ${random.pick(['', '--restrict'])}`;
    await cluster.run(this.#isOfCluster ? `${protect} --deny /opt/**` : protect);
    if (!this.#isOfCluster) await cluster.run(`policy set ${POLICY} '*' denied+=/opt/** --wait`);
    const everywhere = this.#isOfCluster ? '-A' : '';
    if (random.fraction() < 0.7)
      await cluster.run(`policy set ${POLICY} '*' violationArguments=Record ${everywhere} --wait`);
    if (random.fraction() < 0.5) await random.pick(this.#workloads).rollOut();
    await this.#work();
    if (random.fraction() < 0.3) await cluster.tryRun(`policy ack ${POLICY} --all --reason seen --wait`);
    if (random.fraction() < 0.3)
      await cluster.run(`policy allow ${POLICY} app /data/** --for 1h ${this.#pickWorkload()}`);

    const write = await random.pick([
      () => this.#prepareSwitch(),
      () => this.#prepareSwitch(),
      () => this.#prepareEnd('exception'),
      () => this.#prepareEnd('temporary'),
      () => this.#prepareRemoval(),
    ])();
    await cluster.untilQuiet();
    return { cluster, execs: this.#execs, write };
  }

  async #deploy(name: string, policy: string | undefined): Promise<void> {
    const random = this.#random;
    const entrypoint = `${random.pick(['/app', '/app', '/opt'])}/${name}-start`;
    const probe = random.fraction() < 0.3 ? `/data/${name}-probe` : undefined;
    const container = {
      name: 'app',
      image: `${name}:1`,
      command: [entrypoint],
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
      ...(probe && { livenessProbe: { exec: { command: [probe] } } }),
    };
    const workload = await this.#cluster.deploy(name, {
      kind: random.pick(KINDS),
      ...(policy && { policy }),
      containers: [container],
      podSpec: { volumes: [{ name: 'data', emptyDir: {} }] },
    });
    this.#workloads.push(workload);
    this.#execs.push({ name: entrypoint, workload, path: entrypoint, facts: { caller: FIRST_PROGRAM } });
    if (probe !== undefined)
      this.#execs.push({ name: probe, workload, path: probe, facts: { ...ON_VOLUME, caller: RUNTIME } });
  }

  /** Lets each workload run some programs that it has not run before. */
  async #work(): Promise<void> {
    for (const workload of this.#workloads) {
      for (let count = this.#random.pick([0, 1, 2, 3]); count > 0; count--) {
        const name = `task${this.#execs.length}x`;
        const [directory, file] = this.#random.pick(FILES);
        const [path, facts] = this.#random.fraction() < 0.25 ? shell(name) : [`${directory}/${name}`, file];
        workload.exec(path, facts);
        this.#execs.push({ name, workload, path, facts });
      }
    }
    await this.#cluster.untilQuiet();
  }

  #pickWorkload(): string {
    const { kind, name } = this.#random.pick(this.#workloads);
    return `--workload ${kind}/${name}`;
  }

  #stored(): KubeObject {
    return this.#cluster.clusterPolicy(POLICY) ?? this.#cluster.policy(POLICY) ?? expect.fail('no policy');
  }

  /** Switches the policy to protect mode as a file from git would, which no refusal prevents. */
  async #enforce(): Promise<void> {
    const resource = this.#isOfCluster ? CLUSTER_POLICIES : POLICIES;
    const path = objectPath({ resource, ...this.#stored().metadata });
    const body = { spec: { mode: 'protect' } };
    await this.#cluster.request({ method: 'PATCH', path, patchType: 'application/merge-patch+json', body });
    await this.#cluster.untilQuiet();
  }

  /** Returns the action with which the page removes the exception that `isMeant` selects. */
  #toWithdrawal(isMeant: (exception: ListedException) => boolean): Action {
    const exceptions = listExceptions(anyPolicyOf(this.#stored()), Date.now());
    const { key } = exceptions.find(isMeant) ?? expect.fail('no exception');
    return { kind: 'withdrawException', name: POLICY, key, ...(!this.#isOfCluster && { namespace: 'shop' }) };
  }

  async #prepareSwitch(): Promise<DrawnWrite> {
    if (this.#random.fraction() < 0.3)
      await this.#cluster.run(`policy monitor ${POLICY} ${this.#pickWorkload()} --wait`);
    const { status: _status, ...stored } = this.#stored();
    const file = { ...stored, spec: { ...(stored['spec'] as object), mode: 'protect' } };
    const line = `protect ${this.#scope} --mode protect`;
    const mode = 'protect';
    if (this.#isOfCluster) return { lines: [line], actions: [{ kind: 'protectCluster', mode }], file };
    const actions: Action[] = [
      { kind: 'protectNamespace', namespace: 'shop', mode },
      { kind: 'setMode', namespace: 'shop', name: POLICY, mode },
    ];
    return { lines: [line, `policy protect ${POLICY}`], actions, file };
  }

  /** Keeps one workload in monitor mode while the others are protected. The write ends that. */
  async #prepareEnd(kind: 'exception' | 'temporary'): Promise<DrawnWrite> {
    const { kind: workloadKind, name } = this.#random.pick(this.#workloads);
    const option = `--workload ${workloadKind}/${name}`;
    const monitor = `policy monitor ${POLICY} ${option}`;
    await this.#enforce();
    await this.#cluster.run(`${monitor} ${kind === 'temporary' ? '--for 1h --reason incident' : ''} --wait`);
    await this.#work();
    const withdrawal = this.#toWithdrawal(({ mode }) => mode === 'monitor');
    if (kind === 'exception') return { lines: [`policy protect ${POLICY} ${option}`], actions: [withdrawal] };
    const closing: Action = {
      kind: 'closeOpening',
      namespace: 'shop',
      isManaged: this.#isOfCluster,
      workload: { kind: workloadKind, name },
    };
    return {
      lines: [`${monitor} --for 0`, `unprotect ${workloadKind}/${name} --for 0`],
      actions: [withdrawal, closing],
    };
  }

  /** Allows the files of a directory in protect mode. The write takes that back. */
  async #prepareRemoval(): Promise<DrawnWrite> {
    const set = `policy set ${POLICY} app allowedPatterns+=/data/plugins/** ${this.#pickWorkload()}`;
    await this.#cluster.run(`${set} --reason drawn --wait`);
    await this.#enforce();
    await this.#work();
    return {
      lines: [set.replace('+=', '-=')],
      actions: [this.#toWithdrawal(({ reason }) => reason === 'drawn')],
    };
  }
}
