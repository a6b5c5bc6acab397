// Draws a cluster whose workloads have run various programs, and a write that begins to deny some of them. Each exec
// has a path or a shell command of its own, so that a test can find it in any output.
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { type ListedException, listExceptions } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { proposalNameOf } from '@runtime-enforcer/api/policy/binding';
import { expect } from 'vitest';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath, collectionPath } from '@runtime-enforcer/kube/resource-path';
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
  /**
   * What a denial of the exec means. `harm` stops a container, or may break a privileged DaemonSet. An `excused` exec
   * would be such a harm, but it was acknowledged and has not been repeated, or it was forbidden before a pause.
   */
  denial: 'harm' | 'excused' | 'warning';
}

/** The ways to make one write. */
export interface DrawnWrite {
  readonly lines: readonly string[];
  /** A further command and its page action. They make the same write, unless they leave their workload out. */
  readonly ofWorkload?: { readonly line: string; readonly action: Action };
  readonly actions: readonly Action[];
  /** The text of a file with the changed policy, for `policy diff`. */
  readonly file?: string;
  /** Set if the policy in `file` is new, so that `policy create` makes the write too. */
  readonly isCreation?: boolean;
  /** Set if the write takes effect only in the new pods of this workload, which name this policy. */
  readonly binding?: { readonly workload: MemoryWorkload; readonly policy: string };
  /** Set if the write ends a temporary monitor mode. */
  readonly isPause?: boolean;
}

export interface DrawnCluster {
  readonly cluster: MemoryCluster;
  readonly execs: readonly DrawnExec[];
  readonly write: DrawnWrite;
  /** Whether every workload has started under the rules that the write enforces, and none of its violations is hidden. */
  readonly isEvidenceComplete: boolean;
}

const POLICY = 'only-images';
const KINDS = ['Deployment', 'StatefulSet', 'DaemonSet', 'DaemonSet'] as const;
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

/** The seeds take these kinds of write in turn, so that a short run has each of them. */
const WRITES = [
  'switch',
  'ownSwitch',
  'switchAfterPause',
  'binding',
  'endOfException',
  'promotion',
  'switch',
  'promotedSwitch',
  'endOfPause',
  'creation',
  'switchAfterPause',
  'removal',
] as const;
type WriteKind = (typeof WRITES)[number];

export async function drawCluster(seed: number): Promise<DrawnCluster> {
  const random = new SeededRandom(seed);
  const kind = WRITES[seed % WRITES.length] ?? expect.fail('the seed is negative');
  const cluster = await startCluster({ seed, learning: needsProposal(kind) || random.fraction() < 0.7 });
  return await new Drawing(cluster, random).draw(kind);
}

function needsProposal(kind: WriteKind): boolean {
  return kind === 'promotion' || kind === 'promotedSwitch';
}

function toProtectingFile({ status: _status, ...stored }: KubeObject): string {
  return JSON.stringify({ ...stored, spec: { ...(stored['spec'] as object), mode: 'protect' } });
}

/** Returns a policy in protect mode that allows only the files of the images, except those in /opt. */
function toStrictPolicy(binding: object = {}): KubeObject {
  const executables = { imageFiles: 'All', drift: 'Deny', denied: ['/opt/**'] };
  return {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'strict', namespace: 'shop' },
    spec: { mode: 'protect', binding, defaultRules: { executables } },
  };
}

class Drawing {
  readonly #cluster: MemoryCluster;
  readonly #random: SeededRandom;
  readonly #isOfCluster: boolean;
  readonly #workloads: MemoryWorkload[] = [];
  readonly #execs: DrawnExec[] = [];
  readonly #privileged = new Set<MemoryWorkload>();
  #isEvidenceComplete = false;

  constructor(cluster: MemoryCluster, random: SeededRandom) {
    this.#cluster = cluster;
    this.#random = random;
    this.#isOfCluster = random.fraction() < 0.4;
  }

  get #scope(): string {
    return this.#isOfCluster ? 'cluster' : 'namespace shop';
  }

  async draw(kind: WriteKind): Promise<DrawnCluster> {
    const [cluster, random] = [this.#cluster, this.#random];
    const hasOwnPolicy = kind === 'ownSwitch' || (!needsProposal(kind) && random.fraction() < 0.3);
    if (hasOwnPolicy) {
      const spec = { mode: 'monitor', defaultRules: { executables: { imageFiles: 'All', drift: 'Deny' } } };
      await cluster.apply({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: 'own' },
        spec,
      });
    }
    const web = await this.#deploy('web', hasOwnPolicy ? 'own' : undefined);
    if (random.fraction() < 0.7) await this.#deploy('cart', undefined);
    // The kernel sees no exec of a sandboxed pod, so this workload runs none of the drawn programs.
    if (random.fraction() < 0.25)
      await cluster.deploy('sandbox', { runtimeClassName: 'gvisor', ...(hasOwnPolicy && { policy: 'own' }) });
    await this.#work();
    const isPromoted = needsProposal(kind) ? kind === 'promotedSwitch' : random.fraction() < 0.4;
    if (!hasOwnPolicy && isPromoted) await cluster.tryRun(`protect ${web.kind}/web --yes --ignore-gaps`);

    const protect = `protect ${this.#scope} ${random.pick(['', '--restrict'])}`;
    await cluster.run(this.#isOfCluster ? `${protect} --deny /opt/**` : protect);
    if (!this.#isOfCluster) await cluster.run(`policy set ${POLICY} '*' denied+=/opt/** --wait`);
    const everywhere = this.#isOfCluster ? '-A' : '';
    if (random.fraction() < 0.7)
      await cluster.run(`policy set ${POLICY} '*' violationArguments=Record ${everywhere} --wait`);
    await cluster.advance('2s');
    if (random.fraction() < 0.5) await random.pick(this.#workloads).rollOut();
    await this.#work();
    if (random.fraction() < 0.6) await this.#acknowledge();
    if (random.fraction() < 0.2) {
      await cluster.run(`policy allow ${POLICY} app /data/** --for 1h ${this.#pickWorkload()}`);
      this.#isEvidenceComplete = false;
    }

    const preparations: Record<WriteKind, () => DrawnWrite | Promise<DrawnWrite>> = {
      switch: () => this.#prepareSwitch('first'),
      switchAfterPause: () => this.#prepareSwitch('afterPause'),
      ownSwitch: () => this.#prepareOwnSwitch('own', web),
      promotedSwitch: () => this.#prepareOwnSwitch(proposalNameOf(web), web),
      endOfException: () => this.#prepareEnd('exception'),
      endOfPause: () => this.#prepareEnd('temporary'),
      removal: () => this.#prepareRemoval(),
      binding: () => this.#prepareBinding(),
      promotion: () => this.#preparePromotion(web),
      creation: () => this.#prepareCreation(),
    };
    const write = await preparations[kind]();
    await cluster.untilQuiet();
    return { cluster, execs: this.#execs, write, isEvidenceComplete: this.#isEvidenceComplete };
  }

  async #deploy(name: string, policy: string | undefined): Promise<MemoryWorkload> {
    const random = this.#random;
    const kind = random.pick(KINDS);
    const privileged = kind === 'DaemonSet' && random.fraction() < 0.8;
    const entrypoint = `${random.pick(['/app', '/app', '/app', '/app', '/opt', '/data'])}/${name}-start`;
    const probe = random.fraction() < 0.3 ? `/data/${name}-probe` : undefined;
    const hook = random.fraction() < 0.3 ? `${random.pick(['/usr/bin', '/opt'])}/${name}-stop` : undefined;
    const container = {
      name: 'app',
      image: `${name}:1`,
      command: [entrypoint],
      securityContext: { privileged },
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
      ...(probe && { livenessProbe: { exec: { command: [probe] } } }),
      ...(hook && { lifecycle: { preStop: { exec: { command: [hook] } } } }),
    };
    const workload = await this.#cluster.deploy(name, {
      kind,
      ...(policy && { policy }),
      containers: [container],
      podSpec: { volumes: [{ name: 'data', emptyDir: {} }] },
    });
    this.#workloads.push(workload);
    if (privileged) this.#privileged.add(workload);
    const declare = (path: string, caller: string, denial: DrawnExec['denial']): void => {
      const facts = path.startsWith('/data/') ? { ...ON_VOLUME, caller } : { caller };
      this.#execs.push({ name: path, workload, path, facts, denial });
    };
    declare(entrypoint, FIRST_PROGRAM, 'harm');
    if (probe !== undefined) declare(probe, RUNTIME, privileged ? 'harm' : 'warning');
    // The hook has never run, and its name could be a symbolic link.
    if (hook !== undefined) declare(hook, RUNTIME, 'warning');
    return workload;
  }

  /** Acknowledges all violations, and then replaces the pods of some workloads, with or without a new image. */
  async #acknowledge(): Promise<void> {
    const [cluster, random] = [this.#cluster, this.#random];
    const reported = this.#listReportedTasks();
    await cluster.tryRun('policy ack --all --reason seen --yes --wait');
    await cluster.advance('2s');
    const replaced = this.#workloads.filter(() => random.fraction() < 0.85);
    for (const workload of replaced) {
      const containers = workload.pod.object.spec.containers.map((each) => ({
        ...each,
        image: `${workload.name}:2`,
      }));
      if (random.fraction() < 0.5) await workload.changeTemplate({ spec: { containers } });
      else await workload.rollOut();
    }
    await cluster.untilQuiet();
    for (const exec of reported)
      if (exec.denial === 'harm' && replaced.includes(exec.workload)) exec.denial = 'excused';
    this.#isEvidenceComplete = replaced.length === this.#workloads.length;
  }

  #listReportedTasks(): DrawnExec[] {
    const statuses = JSON.stringify(
      this.#cluster.api.list(collectionPath(POLICIES)).map((each) => each['status']),
    );
    return this.#execs.filter(({ name }) => name.startsWith('task') && statuses.includes(name));
  }

  /** Lets each workload run some programs that it has not run before. */
  async #work(): Promise<void> {
    for (const workload of this.#workloads) {
      for (let count = this.#random.pick([0, 1, 2, 3]); count > 0; count--) {
        const name = `task${this.#execs.length}x`;
        const [directory, file] = this.#random.pick(FILES);
        const [path, facts] = this.#random.fraction() < 0.25 ? shell(name) : [`${directory}/${name}`, file];
        workload.exec(path, facts);
        const isNeeded = this.#privileged.has(workload) && facts.caller !== RUNTIME;
        this.#execs.push({ name, workload, path, facts, denial: isNeeded ? 'harm' : 'warning' });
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

  async #prepareSwitch(when: 'first' | 'afterPause'): Promise<DrawnWrite> {
    if (this.#random.fraction() < 0.3)
      await this.#cluster.run(`policy monitor ${POLICY} ${this.#pickWorkload()} --wait`);
    if (when === 'afterPause') await this.#pause();
    const file = toProtectingFile(this.#stored());
    const line = `protect ${this.#scope} --mode protect`;
    const mode = 'protect';
    if (this.#isOfCluster) return { lines: [line], actions: [{ kind: 'protectCluster', mode }], file };
    const actions: Action[] = [
      { kind: 'protectNamespace', namespace: 'shop', mode },
      { kind: 'setMode', namespace: 'shop', name: POLICY, mode },
    ];
    return { lines: [line, `policy protect ${POLICY}`], actions, file };
  }

  /** Enforces the rules for a while, and returns to monitor mode. Some programs then run again, and some are new. */
  async #pause(): Promise<void> {
    const cluster = this.#cluster;
    await this.#enforce();
    const forbidden = this.#execs.filter(
      ({ workload, path, facts }) => workload.pod.decide(path, facts).verdict === 'denied',
    );
    await cluster.run(`unprotect ${this.#scope} --mode monitor`);
    await cluster.advance('2s');
    const reported = this.#listReportedTasks();
    for (const exec of forbidden) {
      if (exec.denial === 'harm') exec.denial = 'excused';
      if (reported.includes(exec) && this.#random.fraction() < 0.5) exec.workload.exec(exec.path, exec.facts);
    }
    await this.#work();
  }

  /** Switches a workload's own policy, which was written by hand or promoted. */
  async #prepareOwnSwitch(name: string, workload: MemoryWorkload): Promise<DrawnWrite> {
    // `protect WORKLOAD` leaves out a workload with a violation that is not acknowledged.
    if (this.#random.fraction() < 0.6) await this.#acknowledge();
    const workloads = [{ namespace: 'shop', kind: workload.kind, name: workload.name }];
    const ofWorkload = {
      line: `protect ${workload.kind}/${workload.name} --mode protect`,
      action: { kind: 'protectWorkloads', workloads, mode: 'protect' } satisfies Action,
    };
    const isShared =
      this.#cluster.pods().some(({ object }) => object.metadata.name.startsWith('sandbox')) && name === 'own';
    return {
      lines: [`policy protect ${name}`],
      ...(!isShared && { ofWorkload }),
      actions: [{ kind: 'setMode', namespace: 'shop', name, mode: 'protect' }],
      file: toProtectingFile(this.#cluster.policy(name) ?? expect.fail('no policy')),
    };
  }

  /** Binds a workload to a policy that is already in protect mode. */
  async #prepareBinding(): Promise<DrawnWrite> {
    this.#isEvidenceComplete = false;
    await this.#cluster.apply(toStrictPolicy());
    const workload = this.#random.pick(this.#workloads);
    const operand = `${workload.kind}/${workload.name}`;
    return {
      lines: [`bind ${operand} strict --yes`],
      actions: [{ kind: 'bind', namespace: 'shop', name: 'strict', workload: operand }],
      binding: { workload, policy: 'strict' },
    };
  }

  /** Creates the policy that a workload already names, from its proposal. The proposal may lack the entrypoint. */
  async #preparePromotion(workload: MemoryWorkload): Promise<DrawnWrite> {
    const cluster = this.#cluster;
    this.#isEvidenceComplete = false;
    const name = proposalNameOf(workload);
    const [entrypoint] = workload.pod.object.spec.containers[0]?.command ?? [];
    if (this.#random.fraction() < 0.4) await cluster.run(`proposal deny ${name} app ${entrypoint}`);
    await workload.changeTemplate({ metadata: { labels: { [POLICY_LABEL]: name } } });
    await cluster.untilQuiet();
    const options = '--mode protect --deny-drift';
    const { code, stdout, stderr } = await cluster.tryRun(`export ${name} --proposals ${options}`);
    expect(code, stderr).toBe(0);
    return {
      lines: [`promote ${name} ${options}`],
      actions: [{ kind: 'promote', namespace: 'shop', name, mode: 'protect' }],
      file: stdout,
      isCreation: true,
      binding: { workload, policy: name },
    };
  }

  /** Creates a default policy in protect mode, which at once applies to the pods that name no policy. */
  #prepareCreation(): DrawnWrite {
    this.#isEvidenceComplete = false;
    const file = JSON.stringify(toStrictPolicy({ namespaceDefault: true }));
    return { lines: [], actions: [], file, isCreation: true };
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
      isPause: true,
    };
  }

  /** Allows the files of a directory in protect mode. The write takes that back. */
  async #prepareRemoval(): Promise<DrawnWrite> {
    this.#isEvidenceComplete = false;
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
