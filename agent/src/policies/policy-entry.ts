// The state of all policies: for each rule the version that is wanted and the one in the kernel, and the policy IDs.
// Every write of a policy word goes through here. Loading allow-lists is the job of list-loader.ts.
import { isDeepStrictEqual } from 'node:util';
import { toError } from '@runtime-enforcer/api/base/errors';
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { rulesDigest, type RuleDigest } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { CountFailure } from '../kernel/failures.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import type { AllowList, AllowLists } from './allow-list.ts';
import { TableFullError } from './allowed-tables.ts';
import {
  commonScopeOf,
  findAgreedVersion,
  RuleSet,
  toDigestName,
  toWord,
  withMonitoringOf,
  type PolicyRule,
  type RuleScope,
  type RuleVersion,
} from './policy-rule.ts';
import { type PolicyState, PolicyStateMap } from './policy-state.ts';
import type { PolicyWords } from './policy-words.ts';

/** What the policy source last reported. A `rejection` is why the latest version is not used. */
type PolicyPhase =
  /** No valid version yet. */
  | { readonly kind: 'new'; readonly rejection?: Error }
  | { readonly kind: 'applied'; readonly rejection?: Error }
  /** Loaded by the previous agent, and not yet reported. */
  | { readonly kind: 'inherited'; readonly rejection?: undefined }
  /** Deleted, and retained for its running containers. With a rejection, it was created again. */
  | { readonly kind: 'removed'; readonly rejection?: Error };

export interface PolicyEntry {
  readonly key: string;
  readonly namespace: string;
  /** It is the copy of a cluster policy. */
  isManaged: boolean;
  readonly rules: RuleSet;
  mode: PolicyMode;
  /** The wanted version. */
  spec?: WorkloadPolicySpec;
  /** Why this kernel can never hold the wanted version. */
  obstacle?: Error | undefined;
  /** Differs from `spec` during an edit, and after one that failed. The maps of a previous agent do not show it. */
  specInForce?: WorkloadPolicySpec | undefined;
  phase: PolicyPhase;
  state: PolicyState | undefined;
  /** Resolves when the last queued action has ended. */
  lastAction: Promise<unknown>;
  queuedActions: number;
}

export interface WantedRule {
  readonly scope: RuleScope;
  readonly version: RuleVersion;
}

interface PolicyEntriesParts {
  readonly lists: AllowLists;
  readonly words: PolicyWords;
  readonly grace: GracePeriod;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

export class CapacityError extends Error {
  override readonly name = 'CapacityError';

  constructor(problem: string) {
    super(`${problem}; start the agent with a higher --capacity`);
  }
}

/** Changes run inside `serialized`, except that containers release rules at any time. */
export class PolicyEntries {
  readonly states = new PolicyStateMap();
  /** The policies that a container of this node uses. */
  readonly inUse = new Set<PolicyEntry>();
  /** The policies that failed to load, and may succeed at another attempt. */
  readonly failed = new Map<PolicyEntry, 'capacity' | 'kernel'>();
  readonly #parts: PolicyEntriesParts;
  readonly #entries = new Map<string, PolicyEntry>();
  /** For each allow-list, the number of rules that have it in force. */
  readonly #listUsers = new Map<AllowList, number>();
  readonly #removals = new Set<Promise<unknown>>();
  #hasRoomAgain = false;

  constructor(parts: PolicyEntriesParts) {
    this.#parts = parts;
  }

  get(key: string): PolicyEntry | undefined {
    return this.#entries.get(key);
  }

  all(): Iterable<PolicyEntry> {
    return this.#entries.values();
  }

  ensure(key: string, mode: PolicyMode): PolicyEntry {
    const known = this.#entries.get(key);
    if (known !== undefined) return known;
    const entry: PolicyEntry = {
      key,
      namespace: parsePolicyKey(key).namespace,
      isManaged: false,
      rules: new RuleSet(),
      mode,
      phase: { kind: 'new' },
      state: undefined,
      lastAction: Promise.resolve(),
      queuedActions: 0,
    };
    this.#entries.set(key, entry);
    return entry;
  }

  /** Runs the actions of one policy one after the other. */
  async serialized<T>(entry: PolicyEntry, action: () => T | Promise<T>): Promise<T> {
    entry.queuedActions++;
    const result = entry.lastAction.then(action);
    entry.lastAction = result.catch(() => undefined);
    try {
      return await result;
    } finally {
      entry.queuedActions--;
      this.#forgetIfUnused(entry);
    }
  }

  /** Sets the wanted rules of a policy. Takes over the reference to each allow-list. */
  setWanted(entry: PolicyEntry, mode: PolicyMode, wanted: readonly WantedRule[]): void {
    entry.phase = { kind: 'applied' };
    entry.mode = mode;
    for (const rule of entry.rules.values()) rule.isWanted = false;
    for (const rule of wanted) this.setWantedRule(entry, rule);
    for (const rule of Array.from(entry.rules.values())) {
      // Containers that start before the next version is in force still need the previous common rules.
      if (!rule.isWanted && rule.current === undefined) this.#delete(entry, rule);
    }
  }

  /** Sets one wanted rule. Takes over the reference to its allow-list. */
  setWantedRule(entry: PolicyEntry, { scope, version }: WantedRule): PolicyRule {
    const known = entry.rules.get(scope);
    if (known === undefined) {
      const rule = { scope, wanted: version, current: undefined, ids: [], users: 0, isWanted: true };
      entry.rules.add(rule);
      return rule;
    }
    this.releaseList(known.wanted.list);
    known.wanted = version;
    known.isWanted = true;
    return known;
  }

  /** Adds a rule without a policy ID. The allow-list of `current` must be loaded. Takes references of its own. */
  add(entry: PolicyEntry, scope: RuleScope, current: RuleVersion, wanted = current): PolicyRule {
    this.#parts.lists.share(wanted.list);
    const rule = this.setWantedRule(entry, { scope, version: wanted });
    this.enforceRule(rule, current);
    if (this.failed.has(entry)) this.breakGlass(rule);
    return rule;
  }

  /** Puts all wanted rules in force, or none. Their allow-lists must be loaded. Never throws. */
  enforce(entry: PolicyEntry): PolicyState {
    const wanted = Array.from(entry.rules.values()).filter((rule) => rule.isWanted);
    const changed = wanted.filter((rule) => !isSameInKernel(rule.current, rule.wanted));
    try {
      for (const rule of changed) this.#write(rule, rule.wanted);
    } catch (error) {
      for (const rule of changed) this.#restore(rule);
      return this.fail(entry, toError(error));
    }
    for (const rule of changed) {
      this.#parts.lists.share(rule.wanted.list);
      this.#setCurrent(rule, rule.wanted);
    }
    // An unchanged rule can come from another version of the policy, with other ends.
    for (const rule of wanted) rule.current = rule.wanted;
    entry.specInForce = entry.spec;
    this.#deleteUnwanted(entry);
    this.failed.delete(entry);
    return this.#publish(entry, 'ready', entry.mode);
  }

  /** Puts a version of one rule in force, even if another version is wanted. Its allow-list must be loaded. Throws a NativeError. */
  enforceRule(rule: PolicyRule, version: RuleVersion): void {
    this.#write(rule, version);
    this.#parts.lists.share(version.list);
    this.#setCurrent(rule, version);
  }

  /** Gives a subject the monitor mode of a wanted version that is not in force. Never throws. */
  breakGlass(rule: PolicyRule): void {
    const { scope, current, wanted, isWanted } = rule;
    if (scope.kind !== 'subject' || current === undefined || !isWanted) return;
    const opened = withMonitoringOf(current, wanted, Date.now());
    if (opened !== current) this.#logFailure(() => this.enforceRule(rule, opened));
  }

  /**
   * Gives each shared policy ID the version of its subjects if they agree, so that their containers need no free slot.
   * Never throws.
   * @param unclaimed the IDs that unknown containers may be using
   */
  updateShared(entry: PolicyEntry, unclaimed: Pick<ReadonlySet<number>, 'has'>): void {
    for (const rule of entry.rules.values()) {
      const { scope } = rule;
      if (scope.kind !== 'shared' || unclaimed.has(scope.policyId)) continue;
      const subjects = [...new Set(scope.followed)];
      const version = findAgreedVersion(subjects);
      if (version === undefined || version === rule.current) continue;
      // The next agent takes a word with exceptions for that of one subject.
      if (subjects.length > 1 && version.settings.hasExceptions === true) continue;
      this.#logFailure(() => {
        this.enforceRule(rule, version);
        this.#parts.lists.share(version.list);
        this.setWantedRule(entry, { scope, version }).isWanted = false;
      });
    }
  }

  /** Reports that the latest version is not in force. The monitor mode of the wanted version applies all the same. */
  fail(entry: PolicyEntry, error: Error): PolicyState {
    if (error instanceof TableFullError || error instanceof CapacityError) this.failed.set(entry, 'capacity');
    else if (error === entry.phase.rejection) this.failed.delete(entry);
    else this.failed.set(entry, 'kernel');
    for (const rule of entry.rules.values()) this.breakGlass(rule);
    const modes = Array.from(entry.rules.values()).flatMap(({ current }) => current?.mode ?? []);
    if (modes.length === 0) return this.#publish(entry, 'failed', entry.mode, error.message);
    const message = `${error.message}; the previous version stays in force`;
    return this.#publish(entry, 'failed', modes.includes('monitor') ? 'monitor' : 'protect', message);
  }

  /** Rejects the latest version, and keeps the wanted rules of the previous one. */
  reject(entry: PolicyEntry, error: Error): PolicyState {
    const { kind } = entry.phase;
    entry.phase = { kind: kind === 'inherited' ? 'removed' : kind, rejection: error };
    return this.fail(entry, error);
  }

  remove(entry: PolicyEntry): void {
    entry.phase = { kind: 'removed' };
    this.failed.delete(entry);
    this.#deleteUnused(entry);
    this.#publish(entry, 'retained', entry.state?.mode ?? entry.mode);
  }

  /** Removes a rule that no container uses. */
  drop(entry: PolicyEntry, rule: PolicyRule): void {
    this.#delete(entry, rule);
    if (isRetained(entry)) this.#deleteUnused(entry);
    else if (!rule.isWanted && entry.specInForce === entry.spec) this.#deleteUnwanted(entry);
    else return;
    if (isRetained(entry) && !entry.phase.rejection) this.#publish(entry, 'retained', entry.mode);
    else if (entry.state) this.#publish(entry, entry.state.state, entry.state.mode, entry.state.message);
    this.#forgetIfUnused(entry);
  }

  /** Returns the ID of a rule in force, and assigns one if it has none. Throws if none is free or the write fails. */
  idOf(rule: PolicyRule, current: RuleVersion): number {
    const { words } = this.#parts;
    if (rule.ids[0] !== undefined) return rule.ids[0];
    const id = words.allocate();
    if (id === undefined) throw new CapacityError(`all ${words.capacity} policy IDs are in use`);
    try {
      words.write(id, toWord(current));
    } catch (error) {
      words.free(id);
      throw error;
    }
    rule.ids.push(id);
    return id;
  }

  /** No container may refer to the IDs of the rule. */
  freeIds(rule: PolicyRule): void {
    const { words, grace } = this.#parts;
    const ids = rule.ids.splice(0);
    if (ids.length === 0) return;
    this.#clear(ids);
    const freed = grace.passed().then(() => {
      for (const id of ids) words.free(id);
      return false;
    });
    this.#trackRemoval(freed);
  }

  /** Gives a rule a policy ID of the previous agent, and writes the rule's version if the ID holds another one. */
  adoptId(rule: PolicyRule, id: number, inherited: RuleVersion): void {
    rule.ids.push(id);
    if (rule.current !== inherited) this.#restore(rule);
  }

  /** Records what the previous agent enforced on a subject. Without exceptions, that was also the common rule. */
  adoptPolicy(entry: PolicyEntry, { container }: ExceptionSubject, inherited: RuleVersion): void {
    if (entry.specInForce === undefined && inherited.settings.hasExceptions !== true) {
      const scope = { kind: 'container', name: container } as const;
      const common = entry.rules.get(scope);
      if (common === undefined) this.add(entry, scope, inherited).isWanted = entry.phase.kind !== 'applied';
      else if (common.current === undefined) this.enforceRule(common, inherited);
    }
    if (entry.phase.kind === 'new' && !entry.phase.rejection) entry.phase = { kind: 'inherited' };
    if (isRetained(entry)) this.#publish(entry, 'retained', inherited.mode);
  }

  isInForce(list: AllowList): boolean {
    return this.#listUsers.has(list);
  }

  /** Deactivates an unused allow-list and marks its policies as failed. */
  evict(list: AllowList): void {
    for (const entry of this.#entries.values()) {
      const rules = Array.from(entry.rules.values()).filter(({ current }) => current?.list === list);
      if (rules.length === 0) continue;
      for (const rule of rules) {
        this.#clear(rule.ids);
        this.#setCurrent(rule, undefined);
      }
      const problem = 'its allow-list is evicted from a full table until a container needs it';
      this.fail(entry, new CapacityError(problem));
    }
  }

  /** The last reference unloads the allow-list in the background. */
  releaseList(list: AllowList): void {
    this.#trackRemoval(this.#parts.lists.release(list));
  }

  /** Whether capacity was freed since the previous call. */
  takeRoom(): boolean {
    const hasRoom = this.#hasRoomAgain;
    this.#hasRoomAgain = false;
    return hasRoom;
  }

  /** Whether allow-lists are being unloaded. */
  isUnloading(): boolean {
    return this.#removals.size > 0;
  }

  async settled(): Promise<void> {
    while (this.#removals.size > 0) await Promise.all(this.#removals);
  }

  #delete(entry: PolicyEntry, rule: PolicyRule): void {
    if (!entry.rules.has(rule)) return;
    entry.rules.delete(rule);
    this.freeIds(rule);
    this.#setCurrent(rule, undefined);
    this.releaseList(rule.wanted.list);
  }

  /** The previous common rules stay in the digest while a container has a rule that the policy has dropped. */
  #deleteUnwanted(entry: PolicyEntry): void {
    const unwanted = Array.from(entry.rules.values()).filter(({ isWanted }) => !isWanted);
    if (unwanted.some(({ scope, users }) => scope.kind === 'subject' && users > 0)) return;
    for (const rule of unwanted) if (rule.users === 0) this.#delete(entry, rule);
  }

  /** Keeps the rules that containers use, and their common rules, which the state of the policy describes. */
  #deleteUnused(entry: PolicyEntry): void {
    const described = new Set<PolicyRule | undefined>();
    for (const { scope, users } of entry.rules.values())
      if (scope.kind === 'subject' && users > 0) described.add(commonInForce(entry, scope.subject.container));
    for (const rule of entry.rules.values())
      if (rule.users === 0 && !described.has(rule)) this.#delete(entry, rule);
  }

  /** @param removal resolves with whether it freed capacity */
  #trackRemoval(removal: Promise<boolean>): void {
    const done = removal
      .then((madeRoom) => {
        this.#hasRoomAgain ||= madeRoom;
      })
      .catch((err: unknown) => {
        this.#parts.countFailure('list_removal');
        this.#parts.log.error({ err }, 'failed to remove an unused allow-list from the BPF maps');
      })
      .finally(() => this.#removals.delete(done));
    this.#removals.add(done);
  }

  /** Takes over a reference to the allow-list of `next`, and releases that of the previous version. */
  #setCurrent(rule: PolicyRule, next: RuleVersion | undefined): void {
    const previous = rule.current;
    rule.current = next;
    this.#parts.words.prepare(rule, next?.settings);
    if (next !== undefined) this.#listUsers.set(next.list, (this.#listUsers.get(next.list) ?? 0) + 1);
    if (previous === undefined) return;
    const left = (this.#listUsers.get(previous.list) ?? 1) - 1;
    if (left === 0) this.#listUsers.delete(previous.list);
    else this.#listUsers.set(previous.list, left);
    this.releaseList(previous.list);
  }

  #write(rule: PolicyRule, version: RuleVersion): void {
    for (const id of rule.ids) this.#parts.words.write(id, toWord(version));
  }

  /** Writes the version in force again. */
  #restore({ ids, current }: PolicyRule): void {
    if (current === undefined) return;
    for (const id of ids) this.#logFailure(() => this.#parts.words.write(id, toWord(current)));
  }

  #clear(ids: readonly number[]): void {
    for (const id of ids) this.#logFailure(() => this.#parts.words.clear(id));
  }

  #logFailure(write: () => void): void {
    try {
      write();
    } catch (err) {
      this.#parts.countFailure('policy_word');
      this.#parts.log.error({ err }, 'failed to update the policies map');
    }
  }

  #forgetIfUnused(entry: PolicyEntry): void {
    if (entry.queuedActions > 0 || entry.rules.size > 0) return;
    if (!isRetained(entry) || entry.phase.rejection) return;
    this.#entries.delete(entry.key);
    this.states.delete(entry.key);
  }

  #publish(entry: PolicyEntry, state: PolicyState['state'], mode: PolicyMode, message?: string): PolicyState {
    const digests: RuleDigest[] = [];
    let paths = 0;
    for (const { scope, current } of entry.rules.values()) {
      const name = toDigestName(scope);
      if (name === undefined || current === undefined) continue;
      digests.push([name, current.settings, current.list.digest]);
      paths += current.list.paths.length + current.list.patterns.length;
    }
    entry.state = { state, mode, paths, digest: rulesDigest(digests) };
    if (message !== undefined) entry.state = { ...entry.state, message };
    if (this.#entries.get(entry.key) === entry) this.states.set(entry.key, entry.state);
    return entry.state;
  }
}

/** Whether the entry only serves containers that are already bound. */
export function isRetained({ phase }: PolicyEntry): boolean {
  return phase.kind === 'removed' || phase.kind === 'inherited';
}

/** The common rule of a container in the version that is in force. */
export function commonInForce(
  { rules, specInForce }: PolicyEntry,
  container: string,
): PolicyRule | undefined {
  if (specInForce === undefined) return rules.get({ kind: 'container', name: container });
  const scope = commonScopeOf(specInForce, container);
  return scope && rules.get(scope);
}

/**
 * The default rule of the previous agent, for a container that has the default rule in the wanted version. The maps do not
 * show that rule, so the result is what all inherited containers without an entry in the wanted version have.
 */
export function findInheritedDefault(
  { rules, specInForce }: PolicyEntry,
  container: string,
): RuleVersion | undefined {
  if (specInForce !== undefined || rules.common(container)?.scope.kind !== 'default') return undefined;
  const withoutEntry = rules
    .values()
    .filter(({ scope, isWanted }) => scope.kind === 'container' && !isWanted);
  return findAgreedVersion(withoutEntry.toArray());
}

export function listsInForce({ rules }: PolicyEntry): readonly AllowList[] {
  const lists = new Set<AllowList>();
  for (const { current } of rules.values()) if (current !== undefined) lists.add(current.list);
  return [...lists];
}

function isSameInKernel(current: RuleVersion | undefined, wanted: RuleVersion): boolean {
  if (current?.list !== wanted.list) return false;
  return current.mode === wanted.mode && isDeepStrictEqual(current.settings, wanted.settings);
}
