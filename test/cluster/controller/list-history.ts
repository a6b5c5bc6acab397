// Plays a random history of writes to one policy, and checks the policy's lists in each stored version.
//
// A promotion or an apply creates the policy. Then the plugin and `kubectl edit` add and remove items, a deployment tool
// and a second team apply their files, and a user sometimes runs `policy handover`. The expected lists come from a model
// that knows only what each of them did. The model never reads `managedFields`.
//
// An item is written as `CONTAINER LIST PATH`, such as `app allowed /bin/a`.
import { API_VERSION, PLUGIN_MANAGER, PROMOTE_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect } from 'vitest';
import { findHeldFields } from '../../../kubectl-plugin/src/cluster/second-owners.ts';
import { NAMESPACE, type PluginResult, runPlugin } from '../../../kubectl-plugin/src/testing/run-plugin.ts';
import { watchStoredVersions } from '../../harness/control-plane/stored-versions.ts';
import { SeededRandom } from '../../harness/memory-cluster/seeded-random.ts';
import type { ClusterContents } from '../../harness/plugin/cluster-contents.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { syncLikeFlux } from '../kubectl/flux-sync.ts';

const STEPS = 8;
const FLUX = 'kustomize-controller';
/** Every file has this item, and nobody removes it. */
const ENTRYPOINT = 'app allowed /server';
const OF_APP = ['allowed /bin/a', 'allowed /bin/b', 'allowed /bin/c&d', 'denied /bin/x', 'denied /bin/y'];
const ITEMS = [...OF_APP.map((item) => `app ${item}`), 'proxy allowed /bin/a', 'proxy allowed /bin/b'];

type Rules = Record<string, { executables: Record<string, unknown> }>;

interface Applier {
  readonly manager: string;
  /** A file without a mode only adds to the policy. */
  readonly hasMode: boolean;
  file: ReadonlySet<string>;
  /** The items that it has applied or taken over, and that nobody has removed since. */
  holds: Set<string>;
}

/** Runs the plugin in this process, which is much cheaper than starting its program. */
export async function runPluginWith(client: ApiClient, line: string): Promise<PluginResult> {
  const request: ApiClient['request'] = async (given) => {
    if ((given.method ?? 'GET') === 'GET') return await client.request(given);
    return await client.request({ ...given, query: { fieldManager: PLUGIN_MANAGER, ...given.query } });
  };
  return await runPlugin(line.split(' '), { connect: () => ({ ...client, request }), answer: undefined });
}

export function listItems(policy: KubeObject): Set<string> {
  const items = Object.entries(rulesOf(policy)).flatMap(([container, { executables }]) =>
    Object.entries(executables).flatMap(([list, paths]) =>
      Array.isArray(paths) ? paths.map((path) => `${container} ${list} ${String(path)}`) : [],
    ),
  );
  return new Set(items);
}

function rulesOf(policy: KubeObject): Rules {
  return (policy['spec'] as { readonly rulesByContainer: Rules }).rulesByContainer;
}

function toRules(items: Iterable<string>): Rules {
  const rules: Rules = {};
  for (const item of items) {
    const [container = '', list = '', path] = item.split(' ');
    const { executables } = (rules[container] ??= { executables: {} });
    executables[list] = [...((executables[list] ?? []) as string[]), path];
  }
  return rules;
}

export class ListHistory {
  readonly #client: ApiClient;
  readonly #shop: ClusterContents;
  readonly #random: SeededRandom;
  readonly #name: string;
  readonly #path: string;
  readonly #tool: Applier;
  readonly #team: Applier;
  readonly #log: string[] = [];
  /** The items that the policy must have. */
  #items = new Set<string>();
  /** The items that may or may not have survived the current step. */
  #undecided = new Set<string>();
  /** Who added an item, if no apply did, and nobody has taken the item over. */
  readonly #writers = new Map<string, 'promotion' | 'plugin' | 'edit'>();

  constructor(client: ApiClient, shop: ClusterContents, seed: number) {
    this.#client = client;
    this.#shop = shop;
    this.#random = new SeededRandom(seed);
    this.#name = `deploy-history-${seed}`;
    this.#path = objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: this.#name });
    const manager = this.#random.pick([FLUX, 'argocd-controller', 'helm']);
    this.#tool = { manager, hasMode: true, file: this.#draw(), holds: new Set() };
    const hasMode = this.#random.below(3) > 0;
    this.#team = { manager: 'security', hasMode, file: this.#draw(), holds: new Set() };
  }

  async play(): Promise<void> {
    await (this.#random.below(4) > 0 ? this.#promote() : this.#apply(this.#tool));
    let stored = (await this.#client.request({ path: this.#path })) as KubeObject;
    for (let step = 0; step < STEPS; step++) {
      const before = new Set(this.#items);
      const place = { namespace: NAMESPACE, name: this.#name };
      const versions = await watchStoredVersions(this.#client, place, () => this.#step(stored));
      stored = versions.at(-1) ?? stored;
      this.#check(before, versions, stored);
    }
  }

  #check(before: ReadonlySet<string>, versions: readonly KubeObject[], last: KubeObject): void {
    const history = `${this.#name}:\n${this.#log.join('\n')}\n`;
    const untouched = before.intersection(this.#items);
    for (const version of versions)
      expect([...untouched.difference(listItems(version))], `${history}lost`).toEqual([]);
    const stored = listItems(last);
    expect(stored.difference(this.#undecided), `${history}stored`).toEqual(this.#items);
    for (const item of this.#undecided.difference(stored)) this.#forget(item);
    this.#items = stored;
    this.#undecided = new Set();
    if (this.#tool.holds.size === 0) return;
    const reported = findHeldFields(last)?.removed ?? [];
    for (const item of stored.difference(this.#tool.holds)) {
      const [container, list, path] = item.split(' ');
      const place = ` in rulesByContainer.${container}.executables.${list}`;
      expect(reported, `${history}reported`).toContain(`"${path}"${place}`);
    }
  }

  async #step(stored: KubeObject): Promise<void> {
    const kind = this.#random.below(16);
    if (kind < 3) await this.#editWithPlugin();
    else if (kind < 6) await this.#editWithKubectl(stored);
    else if (kind === 6 && this.#tool.holds.size > 0) await this.#handOver();
    else await this.#commit(kind < 13 ? this.#tool : this.#team);
  }

  async #commit(applier: Applier): Promise<void> {
    const change = this.#random.below(4);
    // The file is a new export, or one or two of its items change, or it stays as it is.
    if (change === 0) applier.file = new Set(this.#items);
    for (let count = 1; count < change; count++)
      applier.file = applier.file.symmetricDifference(new Set([this.#random.pick(ITEMS)]));
    await this.#apply(applier);
  }

  #draw(): Set<string> {
    return new Set([ENTRYPOINT, ...ITEMS.filter(() => this.#random.below(2) === 0)]);
  }

  #forget(item: string): void {
    for (const known of [this.#items, this.#writers, this.#tool.holds, this.#team.holds]) known.delete(item);
  }

  async #promote(): Promise<void> {
    this.#items = new Set([...this.#draw()].filter((item) => item.includes(' allowed ')));
    for (const item of this.#items) this.#writers.set(item, 'promotion');
    this.#log.push(`promotion of ${[...this.#items].join(', ')}`);
    const workload = this.#name.replace('deploy-', '');
    const lists = Object.entries(toRules(this.#items)).map(
      ([container, { executables }]) => [container, executables['allowed'] as string[]] as const,
    );
    const ownerReferences = [{ apiVersion: '', kind: 'Deployment', name: workload, uid: '' }];
    const metadata = { ownerReferences, labels: { [PROMOTE_LABEL]: 'protect' } };
    await this.#shop.deployment(workload, { containers: ['app', 'proxy'] });
    await this.#shop.proposal(this.#name, Object.fromEntries(lists), { metadata });
    await eventually(`${this.#name} is promoted`, () => readObject(this.#client, { path: this.#path }));
  }

  async #editWithPlugin(): Promise<void> {
    const item = `app ${this.#random.pick(OF_APP)}`;
    const [, list, path] = item.split(' ');
    const removes = this.#items.has(item);
    await this.#runPlugin(`policy set ${this.#name} app ${list}${removes ? '-' : '+'}=${path}`);
    if (removes) {
      this.#forget(item);
      return;
    }
    this.#items.add(item);
    // The plugin passes its change to the client that applies the policy, and prefers a deployment tool.
    const applier = [this.#tool, this.#team].find(({ holds }) => holds.size > 0);
    if (applier === undefined) this.#writers.set(item, 'plugin');
    else applier.holds.add(item);
  }

  /** Sends the request of `kubectl edit`, which is a merge patch with the whole changed list. */
  async #editWithKubectl(stored: KubeObject): Promise<void> {
    const item = this.#random.pick(ITEMS);
    const [container = '', list = '', path = ''] = item.split(' ');
    const paths = new Set(rulesOf(stored)[container]?.executables[list] as string[] | undefined);
    const executables = { [list]: [...paths.symmetricDifference(new Set([path]))] };
    this.#log.push(`kubectl edit ${paths.has(path) ? 'removes' : 'adds'} ${item}`);
    await this.#client.request({
      method: 'PATCH',
      path: this.#path,
      query: { fieldManager: 'kubectl-edit' },
      patchType: 'application/merge-patch+json',
      body: { spec: { rulesByContainer: { [container]: { executables } } } },
    });
    if (paths.has(path)) {
      this.#forget(item);
      return;
    }
    this.#items.add(item);
    this.#writers.set(item, 'edit');
  }

  async #handOver(): Promise<void> {
    await this.#runPlugin(`policy handover ${this.#name} --yes`);
    this.#tool.holds = new Set(this.#items);
    this.#team.holds.clear();
    this.#writers.clear();
  }

  async #runPlugin(line: string): Promise<void> {
    this.#log.push(line);
    const { code, stderr } = await runPluginWith(this.#client, line);
    expect(code, `${line}: ${stderr}`).toBe(0);
  }

  async #apply(applier: Applier): Promise<void> {
    const { manager, hasMode, file } = applier;
    this.#log.push(`${manager} applies ${hasMode ? 'a mode, ' : ''}${[...file].join(', ')}`);
    const rulesByContainer = toRules(file);
    const spec = hasMode ? { mode: 'protect', rulesByContainer } : { rulesByContainer };
    const body = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: this.#name }, spec };
    const query = { fieldManager: manager, force: true };
    const patchType = 'application/apply-patch+yaml';
    const request =
      manager === FLUX
        ? syncLikeFlux(this.#client, this.#path, body)
        : this.#client.request({ method: 'PATCH', path: this.#path, query, patchType, body });
    for (const [item, writer] of this.#writers) {
      if (manager !== FLUX || writer === 'promotion') continue;
      applier.holds.add(item);
      this.#writers.delete(item);
    }
    try {
      await request;
    } catch (error) {
      // The API server refuses a file if that would empty a list below a container that only another owner keeps in the
      // policy, or a list that a file without a mode has dropped. Nothing may change then.
      const emptied = /rulesByContainer\.(\w+)\.executables\.\w+ in body must be of type array/.exec(
        String(error),
      );
      if (emptied === null || (hasMode && (emptied[1] ?? '') in rulesByContainer)) throw error;
      this.#log.push('the API server refuses that file');
      return;
    }
    const other = applier === this.#tool ? this.#team : this.#tool;
    for (const item of applier.holds.difference(file).difference(other.holds)) {
      const [container = ''] = item.split(' ');
      const writer = this.#writers.get(item);
      if (writer === undefined || (hasMode && container in rulesByContainer)) {
        this.#forget(item);
      } else if (writer === 'plugin') {
        // A later command of the plugin may have passed the item to the applier, which is then its only owner.
        this.#items.delete(item);
        this.#undecided.add(item);
      }
    }
    applier.holds = new Set(file);
    this.#items = this.#items.union(file);
  }
}
