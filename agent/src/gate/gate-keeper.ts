// Keeps the gate's list, which says which containers must wait for an agent, equal to the policies.

import { hash } from 'node:crypto';
import type { Steps } from '@runtime-enforcer/api/base/steps';
import { listExemptNamespaces } from '@runtime-enforcer/api/policy/gate-exemptions';
import { changesWithTime, formatGateList, type GatedPolicy, hasSameGateRules } from './gate-list.ts';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import type { NriHandlers } from '../nri/handlers.ts';
import type { GateOptions, OwnPod } from '../options/cluster-options.ts';
import type { GateFiles } from './gate-files.ts';

/** The pause between a change of a policy and the next write of the list, which lets one write cover many changes. */
const DEBOUNCE_MS = 500;
/** How often the list is computed without such a change, if it has exceptions that end by themselves. */
const REFRESH_MS = 60_000;
/** Kubernetes appends this many random characters to the name of a DaemonSet's pod. */
const POD_SUFFIX_CHARACTERS = 5;

/** Whose rules in the list a set of changes can affect. */
type Reach = 'nothing' | 'changed policies' | 'any policy';

interface GateKeeperParts {
  readonly files: GateFiles;
  readonly gate: GateOptions;
  readonly ownPod: OwnPod | undefined;
  readonly failOpen: boolean;
  /** Returns the policies with these keys, or all. Returns undefined if the API server has not listed them yet. */
  readonly listPolicies: (keys?: ReadonlySet<string>) => Steps<readonly GatedPolicy[] | undefined>;
  /** Whether `agent override` has suspended the policies of the node. */
  readonly isOverridden: () => boolean;
  /** Delays the node's first list. The gate connects to the runtime as soon as a list exists. */
  readonly beforeFirstList?: ((signal: AbortSignal) => Promise<void>) | undefined;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}

export class GateKeeper {
  readonly #parts: GateKeeperParts;
  readonly #task: PeriodicTask;
  readonly #stopped = new AbortController();
  /** Whether the runtime starts although one of its plugins fails. It is undefined until the agent has connected. */
  #isRuntimeRobust: boolean | undefined;
  #listDigest = '';
  /** The policies from which the list was made, by key. It is undefined if the next update must compute the whole list. */
  #listed: Map<string, GatedPolicy> | undefined;
  /** The keys of the policies that have changed since the last update. `undefined` stands for any other change. */
  #changes = new Set<string | undefined>();

  constructor(parts: GateKeeperParts) {
    this.#parts = parts;
    this.#task = createPeriodicTask({
      intervalMs: REFRESH_MS,
      run: () => this.#update(),
      onFailure(err) {
        parts.failures('gate');
        parts.log.error(
          { err },
          'failed to tell the gate which containers must wait for the agent; will retry',
        );
      },
    });
  }

  /** Call this when a policy or the override of the node may have changed. Give the key if only one policy is affected. */
  onChange(key?: string): void {
    this.#changes.add(key);
    this.#task.schedule(DEBOUNCE_MS);
  }

  /** Returns handlers that call the given ones, and update the list whenever the agent has connected to the runtime. */
  observe(handlers: NriHandlers): NriHandlers {
    return {
      ...handlers,
      synchronize: (pods, containers, runtime) => {
        this.#isRuntimeRobust = runtime.survivesBrokenPlugin === true;
        return handlers.synchronize(pods, containers, runtime);
      },
      connected: () => {
        this.#changes.add(undefined);
        this.#task.schedule(0);
        handlers.connected?.();
      },
    };
  }

  /** Stops updating the list. The list stays, because the gate needs it while no agent runs. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    await this.#task.stop();
  }

  async #update(): Promise<void> {
    const { files, gate, ownPod, failOpen, isOverridden, listPolicies, beforeFirstList } = this.#parts;
    const [listed, changes] = [this.#listed, this.#changes];
    // If this update fails or ends early, the next one computes the whole list.
    this.#listed = undefined;
    this.#changes = new Set();
    await files.setOverridden(isOverridden());
    const isCurrent = listed !== undefined && files.hasList();
    const reach = isCurrent ? await runInSlices(this.#absorb(changes, listed)) : 'any policy';
    if (reach === 'nothing') {
      this.#listed = listed;
      return;
    }
    // Until the agent knows both the runtime and the policies, the previous agent's list is the better one.
    if (this.#isRuntimeRobust === undefined) return;
    if (!files.hasList()) await beforeFirstList?.(this.#stopped.signal);
    if (this.#stopped.signal.aborted) return;
    const known = reach === 'changed policies' ? listed : undefined;
    const policies = known?.values().toArray() ?? (await runInSlices(listPolicies()));
    if (policies === undefined) return;
    const ownNamespace = ownPod?.namespace ?? 'kube-system';
    const settings = {
      maxWaitMs: gate.maxWaitMs,
      isOnHost: gate.isOnHost && this.#isRuntimeRobust,
      isFailOpen: failOpen,
      gateLogs: toGateLogs(ownPod),
      exemptNamespaces: listExemptNamespaces(ownNamespace, gate.exemptNamespaces),
    };
    // No policy applies to the product's own pods, so the gate must not report their starts as unchecked.
    const others = policies.filter(({ namespace }) => namespace !== ownPod?.namespace);
    const text = await runInSlices(formatGateList(settings, others, Date.now()));
    const digest = hash('sha256', text);
    // If the disk is full, the old list stays. It is right about all policies except the edited ones.
    if (digest !== this.#listDigest) await files.writeList(text);
    this.#listDigest = digest;
    if (known !== undefined) this.#listed = known;
    else if (!policies.some(changesWithTime))
      this.#listed = new Map(policies.map((each) => [toPolicyKey(each), each]));
  }

  /**
   * Replaces the changed policies in `listed`, and returns whose rules may differ now. Asking for all policies would cost
   * several times as much as the edit or the pod that caused the change.
   */
  *#absorb(changes: ReadonlySet<string | undefined>, listed: Map<string, GatedPolicy>): Steps<Reach> {
    const keys = new Set(changes.values().filter((key) => key !== undefined));
    const policies = yield* this.#parts.listPolicies(keys);
    if (policies?.length !== changes.size) return 'any policy';
    let reach: Reach = 'nothing';
    for (const policy of policies) {
      const before = listed.get(toPolicyKey(policy));
      if (before === undefined || changesWithTime(policy)) return 'any policy';
      if (!(yield* hasSameGateRules(before, policy))) {
        // Only one policy of a namespace has each role, so another policy may have gained or lost that role.
        if (before.roles.length > 0 || policy.roles.length > 0) return 'any policy';
        reach = 'changed policies';
      }
      listed.set(toPolicyKey(policy), policy);
    }
    return reach;
  }
}

/** Returns the pattern for the links `POD_NAMESPACE_gate-ID.log` of all pods of this agent's DaemonSet. */
function toGateLogs(pod: OwnPod | undefined): string {
  if (pod === undefined) return '*_gate-*.log';
  const name = pod.name.slice(0, -POD_SUFFIX_CHARACTERS) + '?'.repeat(POD_SUFFIX_CHARACTERS);
  return `${name}_${pod.namespace}_gate-*.log`;
}
