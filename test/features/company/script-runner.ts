// Plays a company whose administrator pastes commands of the README and the guides into scripts, and reads no output.
// Each script stops at its first failed command, as with `set -e`.
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { parse } from 'yaml';
import type { MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import { MINER, shell, type Start } from '../rounds/scene.ts';
import { playInCluster } from './company.ts';
import type { World } from './disturbances.ts';
import type { Story } from './story.ts';

const PROMOTE = 'promote deploy-web --deny-drift -n shop';
const BIND = 'bind deployment/web deploy-web -n shop --yes --wait';
const RECORD = "policy set only-images '*' violationArguments=Record -A";

/** The commands as the manual has them. Those for `web` are also run for the database, with its names. */
export const SCRIPTS = {
  allowLists: [
    [`${PROMOTE} --mode protect`, BIND],
    [PROMOTE, BIND, 'policy protect deploy-web --wait'],
    [PROMOTE, 'policy protect deploy-web --wait', BIND],
    [PROMOTE, BIND, 'protect deploy/web -n shop --mode protect --yes'],
    [PROMOTE, BIND],
  ],
  cluster: [
    ['protect cluster --restrict --mode protect --yes'],
    ['protect cluster --restrict', 'protect cluster --mode protect'],
    ['protect cluster --restrict', RECORD],
    ['protect cluster --restrict', RECORD, 'protect cluster --mode protect --ready-after 7d'],
  ],
  allowances: [
    ['policy allow deploy-web --from-violations -n shop --wait'],
    ['policy allow only-images --from-violations -A --wait'],
    ['policy allow only-images ns/shop --from-violations'],
  ],
  pauses: [
    'unprotect deploy/web -n shop --for 1h --reason "incident 4711"',
    'unprotect namespace shop --for 1h --reason "incident 4711"',
    'unprotect cluster --for 1h --reason "incident 4711"',
    'unprotect deploy/web -n shop --mode monitor --yes',
    'unprotect namespace shop --mode monitor --yes',
    'unprotect cluster --mode monitor --yes',
  ],
} as const;

const WEB_ENTRYPOINT = '/app/server';
const DATABASE_ENTRYPOINT = '/usr/local/bin/docker-entrypoint.sh';
const POSTGRES = '/usr/lib/postgresql/bin/postgres';
/** Calico copies this script at each start. */
const CALICO_SCRIPT: Start = ['/etc/service/enabled/felix/run', { fileState: 'Created', isForked: true }];
const HONEST = shell('date', { isForked: true });
/** No probe or hook names this shell, so it stands for `kubectl exec`, which must not stop a script. */
const DEBUG_SHELL = shell('test -e /tmp/ready', { caller: RUNTIME });
/** What an application may do for the first time after it was learned. The plugin cannot allow all of these unasked. */
const NEW_TASKS: readonly Start[] = [
  ['/usr/bin/gzip', { isForked: true }],
  HONEST,
  DEBUG_SHELL,
  ['/tmp/libnetty_transport_native_epoll_x86_641234567890.so', { fileState: 'Created', loadedAs: 'Library' }],
];
const WGET = '/usr/bin/wget';
const ATTACKS: readonly Start[] = [
  MINER,
  ['/data/miner', { fileState: 'Volume' }],
  ['/tmp/evil.so', { fileState: 'Created', loadedAs: 'Library' }],
  shell('date; curl example.org', { isForked: true }),
];

export async function playScripts(seed: number): Promise<Story> {
  return await playInCluster({ seed, random: new SeededRandom(seed), learning: true }, async (world) => {
    await new ScriptRunner(world, await install(world)).play();
  });
}

interface Site {
  readonly web: MemoryWorkload;
  readonly database: MemoryWorkload;
  readonly calico: MemoryWorkload | undefined;
}

/** Starts the workloads. Learning may miss the database's start, because of its age or because its proposal is deleted. */
async function install({ cluster, random, story }: World): Promise<Site> {
  const history = (['new', 'old', 'relearned'] as const)[random.below(3)];
  story.note(`the database is ${history}`);
  const agents = history === 'old' ? cluster.nodes.map(({ agent }) => agent) : [];
  for (const agent of agents) await agent.stop();
  const containers = [{ name: 'app', image: 'postgres:17', command: [DATABASE_ENTRYPOINT] }];
  const database = await cluster.deploy('db', { kind: 'StatefulSet', containers });
  for (const agent of agents) await agent.start();
  await cluster.advance('1m');
  if (history === 'relearned') {
    const path = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace: 'shop', name: 'sts-db' });
    await cluster.request({ method: 'DELETE', path });
    await cluster.skip('11m');
    await cluster.advance('1m');
  }
  database.exec(POSTGRES);

  const web = await cluster.deploy('web');
  const node = { name: 'node', image: 'calico/node:3', securityContext: { privileged: true } };
  const options = { kind: 'DaemonSet', namespace: 'calico-system', containers: [node] } as const;
  const calico = random.below(2) === 0 ? await cluster.deploy('calico-node', options) : undefined;
  calico?.exec(...CALICO_SCRIPT);
  await cluster.untilQuiet();
  return { web, database, calico };
}

class ScriptRunner {
  readonly #world: World;
  readonly #site: Site;

  constructor(world: World, site: Site) {
    this.#world = world;
    this.#site = site;
  }

  async play(): Promise<void> {
    const { random } = this.#world;
    const forDatabase = this.#draw(SCRIPTS.allowLists).map((line) =>
      line.replace('deploy-web', 'sts-db').replace(/deploy(?:ment)?\/web/, 'statefulset/db'),
    );
    // Learning has seen the start of `web`, and no rule concerns it yet, so no command may refuse to protect it.
    if (!(await this.#run(this.#draw(SCRIPTS.allowLists))))
      this.#world.story.report('It ends', 'the script for web', 'fails');
    await this.#run(forDatabase);
    await this.#maintain();
    if (random.below(4) > 0) {
      const isDone = await this.#run(this.#draw(SCRIPTS.cluster));
      if (!isDone && this.#site.calico === undefined)
        this.#world.story.report(
          'It ends',
          'the script for the cluster',
          'fails without a privileged DaemonSet',
        );
    }
    await this.#attackAndAllow();
    await this.#pause();
    await this.#runChain(
      this.#site.web,
      ['protect cluster --restrict', RECORD],
      [
        'policy allow only-images --from-violations -A --wait --yes',
        'protect cluster --mode protect --ready-after 0',
      ],
    );
  }

  /** Takes another workload through a new task, a path that is removed in git, and a change of its containers. */
  async #maintain(): Promise<void> {
    const { cluster, random, story } = this.#world;
    const reports = await cluster.deploy('reports');
    reports.exec(WGET);
    await cluster.untilQuiet();
    const protect = 'policy protect deploy-reports --wait';
    await this.#runChain(
      reports,
      ['protect deploy/reports --yes'],
      ['policy allow deploy-reports --from-violations', protect],
    );
    await cluster.run(protect);

    const file = await cluster.run('export deploy-reports');
    const path = objectPath({ resource: WORKLOAD_POLICIES, namespace: 'shop', name: 'deploy-reports' });
    const sync = {
      method: 'PATCH',
      path,
      patchType: 'application/apply-patch+yaml',
      query: { fieldManager: 'git' },
    } as const;
    const edited = file.replace(new RegExp(`^ *- ${WGET}\n`, 'm'), '');
    const first = random.below(2) === 0 ? file : edited;
    await cluster.request({ ...sync, body: parse(first) as unknown });
    // A path that the first file already lacks stays until the policy is handed over.
    if (first === edited) await cluster.run('policy handover deploy-reports --yes');
    await cluster.request({ ...sync, body: parse(edited) as unknown });
    await cluster.untilQuiet();
    if (reports.pod.decide(WGET).verdict !== 'denied')
      story.report('No gain', WGET, 'stays allowed after git has removed it');

    const names = random.below(2) === 0 ? ['storefront'] : ['app', 'proxy'];
    await reports.changeTemplate({
      spec: { containers: names.map((name) => ({ name, image: `shop/${name}:2` })) },
    });
    for (const container of names) {
      const decide = (...[program, facts]: Start) =>
        reports.pod.decide(program, { ...facts, container }).verdict;
      if (decide(...MINER) !== 'denied') story.report('No gain', container, 'can run a dropped program');
      if (decide(WEB_ENTRYPOINT, { caller: FIRST_PROGRAM }) === 'denied')
        story.report('Available', container, 'cannot start');
    }
  }

  /** Lets a monitored workload run new tasks. A chain that succeeds must not make a policy deny one of them. */
  async #runChain(
    workload: MemoryWorkload,
    monitoring: readonly string[],
    chain: readonly string[],
  ): Promise<void> {
    const { cluster, random, story } = this.#world;
    await this.#run(monitoring);
    const tasks = NEW_TASKS.filter(() => random.below(2) === 0).filter(
      (task) => workload.exec(...task) !== 'denied',
    );
    await cluster.untilQuiet();
    if (!(await this.#run(chain))) return;
    for (const task of tasks) {
      if (task !== DEBUG_SHELL && workload.pod.decide(...task).verdict === 'denied')
        story.report('Safe', task[0], `is denied after: ${chain.join(' && ')}`);
    }
  }

  #draw(scripts: readonly (readonly string[])[]): readonly string[] {
    return scripts[this.#world.random.below(scripts.length)] ?? [];
  }

  /** Runs a script without a terminal, and returns whether all of its commands have succeeded. */
  async #run(script: readonly string[]): Promise<boolean> {
    const { cluster, story } = this.#world;
    let isDone = true;
    for (const line of script) {
      const { code, stdout, stderr } = await cluster.tryRun(line);
      story.note(`$ ${line}\n${stderr}${stdout}exit code ${code}`);
      isDone = code === 0;
      if (!isDone) break;
    }
    await cluster.untilQuiet();
    this.#checkStarts(script);
    return isDone;
  }

  #checkStarts(script: readonly string[]): void {
    const { web, database, calico } = this.#site;
    const starts: readonly (readonly [MemoryWorkload | undefined, Start])[] = [
      [web, [WEB_ENTRYPOINT, { caller: FIRST_PROGRAM }]],
      [database, [DATABASE_ENTRYPOINT, { caller: FIRST_PROGRAM }]],
      [calico, CALICO_SCRIPT],
    ];
    for (const [workload, start] of starts) {
      if (workload === undefined) continue;
      const { pod, name } = workload;
      if (!pod.isRunning || pod.decide(...start).verdict === 'denied')
        this.#world.story.report('Available', name, `cannot start after: ${script.join('; ')}`);
    }
  }

  async #attackAndAllow(): Promise<void> {
    const { cluster, random, story } = this.#world;
    const { web } = this.#site;
    const attacks = ATTACKS.filter(() => random.below(2) === 0);
    for (const start of [HONEST, HONEST, ...attacks]) web.exec(...start);
    await cluster.untilQuiet();
    const forbidding = (start: Start) =>
      [...web.pod.decide(...start).byRole].filter(([, verdict]) => verdict !== 'allowed').length;
    const before = attacks.map(forbidding);
    // `--yes` only answers the question of `-A` and `ns/NAME`.
    for (const script of SCRIPTS.allowances) await this.#run(script.map((line) => `${line} --yes`));
    for (const [index, start] of attacks.entries()) {
      if (forbidding(start) < (before[index] ?? 0))
        story.report('No gain', start[1].command?.at(-1) ?? start[0], 'is allowed by --from-violations');
    }
  }

  /** Tries the pauses in a random order. Each one that succeeds must have stopped the denials of all policies. */
  async #pause(): Promise<void> {
    const { cluster, random, story } = this.#world;
    const { web } = this.#site;
    const untried = [...SCRIPTS.pauses];
    while (untried.length > 0) {
      const [line = ''] = untried.splice(random.below(untried.length), 1);
      const { code, stdout, stderr } = await cluster.tryRun(line);
      story.note(`$ ${line}\n${stderr}${stdout}exit code ${code}`);
      if (code === 0 && web.pod.decide(...MINER).verdict === 'denied')
        story.report('Paused', line, 'exits with 0, but the program is still denied');
    }
    if (web.pod.decide(...MINER).verdict === 'denied')
      story.report('It ends', 'the denials of web', 'go on after all pauses');
  }
}
