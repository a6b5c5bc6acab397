// Keeps the policies of this node in the kernel, keyed by `namespace/name`. The policy source (the API server or a
// directory) applies and removes policies. The container binder acquires a reference to each container's rules, and
// those rules stay in force for as long as the reference is held.
import { describeError, toError } from '@runtime-enforcer/api/base/errors';
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { CountFailure } from '../kernel/failures.ts';
import type { FileChecks } from '../kernel/file-checks.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { Native } from '../kernel/native.ts';
import { createAllowLists, type AllowLists } from './allow-list.ts';
import { createAllowedTables, type AllowedTables } from './allowed-tables.ts';
import { ExceptionClock } from './exception-clock.ts';
import { isOutdated, takeExceptionRule } from './exception-rules.ts';
import { createInheritance, type Inheritance } from './inheritance.ts';
import { createListLoader, type ListLoader } from './list-loader.ts';
import { createPathInterner, type PathInterner } from './path-interner.ts';
import { createPatternHints } from './pattern-hints.ts';
import {
  commonInForce,
  findInheritedDefault,
  isRetained,
  listsInForce,
  PolicyEntries,
  type PolicyEntry,
} from './policy-entry.ts';
import {
  modeAt,
  type PolicyRule,
  type RuleVersion,
  toInheritedVersion,
  toPolicyValue,
  withMonitoringOf,
} from './policy-rule.ts';
import type { PolicyState, PolicyStates } from './policy-state.ts';
import { createPolicyValues, isSamePolicyValue, type PolicyValues } from './policy-values.ts';
import {
  CountedReference,
  hasExceptions,
  lacksExceptions,
  type ReferenceTarget,
  type RuleLookup,
  type RuleReference,
} from './rule-reference.ts';
import { WantedRules } from './wanted-rules.ts';

export type { PolicyState } from './policy-state.ts';

/** The workload and image of a container. Exceptions can select containers by these, and by their name. */
type PodSubject = Pick<ExceptionSubject, 'workload' | 'image'>;

export type LoadedPolicies = Pick<
  PolicyTable,
  'apply' | 'reject' | 'remove' | 'complete' | 'state' | 'states' | 'followClock'
>;

interface PolicyTableParts {
  readonly native: Pick<Native, 'waitForReaders'>;
  readonly maps: KernelMaps;
  /** Attaches the BPF programs that check interpreters and libraries. Absent if no program is attached to the maps. */
  readonly fileChecks?: FileChecks;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

/** The components through which the {@link PolicyTable} writes to the BPF maps. */
interface MapWriters {
  readonly paths: PathInterner;
  readonly tables: AllowedTables;
  readonly lists: AllowLists;
  readonly words: PolicyValues;
  readonly entries: PolicyEntries;
  readonly inheritance: Inheritance;
}

/**
 * Creates the policy table, and takes over the policies that the previous agent left in the kernel. Rejects with a
 * NativeError if the BPF maps cannot be read.
 */
export async function createPolicyTable(parts: PolicyTableParts): Promise<PolicyTable> {
  const { maps, fileChecks, log, countFailure } = parts;
  const paths = createPathInterner();
  const tables = createAllowedTables(maps, paths);
  const grace = createGracePeriod(parts.native);
  const hints = createPatternHints(maps.patternHints);
  const lists = createAllowLists(tables, paths, grace, hints);
  const words = createPolicyValues(maps, fileChecks);
  const common = { lists, words, grace, log, countFailure };
  const entries = new PolicyEntries(common);
  const inheritance = await createInheritance({ ...common, maps, writer: tables, hints });
  // Detach the checks of interpreters and libraries that no inherited policy needs. `reconcile` logs its own failures.
  void fileChecks?.reconcile();
  return new PolicyTable(parts, { paths, tables, lists, words, entries, inheritance });
}

export class PolicyTable {
  readonly #wanted: WantedRules;
  readonly #lists: AllowLists;
  readonly #words: PolicyValues;
  readonly #entries: PolicyEntries;
  readonly #inheritance: Inheritance;
  readonly #loader: ListLoader;
  readonly #clock: ExceptionClock;
  readonly #fileChecks: FileChecks | undefined;
  readonly #pace = createBackgroundPacer();
  readonly #targets = new WeakMap<RuleReference, ReferenceTarget>();
  /**
   * One extra reference for each policy ID that the previous agent gave to several containers, by that ID. It keeps the
   * ID in the kernel even if the first of those containers ends before this agent has found the others.
   */
  readonly #forUnclaimed = new Map<number, RuleReference>();
  #isComplete = false;

  constructor({ fileChecks, log, countFailure }: PolicyTableParts, writers: MapWriters) {
    this.#lists = writers.lists;
    this.#words = writers.words;
    this.#entries = writers.entries;
    this.#inheritance = writers.inheritance;
    this.#loader = createListLoader(writers.entries, writers.lists, writers.tables, writers.inheritance);
    this.#fileChecks = fileChecks;
    this.#clock = new ExceptionClock({
      update: (entry) => this.#entries.serialized(entry, () => this.#endExceptions(entry)),
      followClock: () => void this.followClock(),
      log,
      countFailure,
    });
    this.#wanted = new WantedRules(writers, this.#clock);
  }

  /**
   * Loads a new version of a policy, switches its containers to it, and removes the old allow-lists. Never rejects.
   * Each container switches atomically, including its exceptions, but the containers do not all switch at the same
   * moment. If the version does not fit into the kernel, the containers keep their previous rules, and only a change to
   * monitor mode is applied. Calls for one policy run in order. Call {@link ContainerBinder.policyChanged} afterwards.
   */
  apply(policy: WorkloadPolicy): Promise<PolicyState> {
    const { metadata, spec } = policy;
    const entry = this.#entries.ensure(`${metadata.namespace}/${metadata.name}`, spec.mode);
    return this.#entries.serialized(entry, async () => {
      await this.#pace();
      await runInSlices(this.#wanted.setPolicy(entry, policy));
      const state = await this.#reconcile(entry);
      for (const rule of entry.rules.values()) this.#dropIfUnused(entry, rule);
      this.#retryWhenRoomIsFreed();
      return state;
    });
  }

  /** Marks a policy as `failed`. Its previous version stays in force. */
  reject(namespacedName: string, message: string): Promise<PolicyState> {
    const entry = this.#entries.ensure(namespacedName, 'monitor');
    return this.#entries.serialized(entry, () => this.#entries.reject(entry, new Error(message)));
  }

  /**
   * Removes a policy. If containers still use the policy, it stays in force with the state `retained` until they end.
   * Call {@link ContainerBinder.policyChanged} afterwards.
   */
  async remove(namespacedName: string): Promise<void> {
    const entry = this.#entries.get(namespacedName);
    if (entry === undefined) return;
    await this.#entries.serialized(entry, () => this.#entries.remove(entry));
    this.#retryWhenRoomIsFreed();
  }

  /**
   * Declares that the policy source has reported all existing policies. Until this call, new containers may be bound to
   * policies that were inherited from the previous agent.
   */
  complete(): void {
    this.#isComplete = true;
  }

  isComplete(): boolean {
    return this.#isComplete;
  }

  state(namespacedName: string): PolicyState | undefined {
    return this.#entries.get(namespacedName)?.state;
  }

  /** Returns the states of all policies. The returned map is live, so it reflects later changes. */
  states(): PolicyStates {
    return this.#entries.states;
  }

  /**
   * Returns a reference to the rules that a policy has for a container, or the reason why there are none. The
   * reference's policy ID stays valid in the kernel until the reference is released. Never rejects.
   */
  async acquire(namespacedName: string, container: string, pod: PodSubject = {}): Promise<RuleLookup> {
    const entry = this.#entries.get(namespacedName);
    if (entry === undefined) return { kind: 'unknown' };
    const subject = { container, workload: pod.workload, image: pod.image };
    // If usable rules are already in force, answer at once instead of waiting for a policy update in progress. Rules
    // are not usable if they lack the exceptions that apply to this container.
    const rule = entry.rules.of(subject) ?? this.#copyCommonRule(entry, subject);
    if (rule?.current !== undefined && !lacksExceptions(entry, rule.current, subject)) {
      const lookup = this.#lookUp(entry, subject, rule);
      if (rule.users === 0) void this.#entries.serialized(entry, () => this.#dropIfUnused(entry, rule));
      return lookup;
    }
    return await this.#entries.serialized(entry, async () => {
      await this.#loadRuleOf(entry, subject);
      const loaded = entry.rules.of(subject);
      const lookup = this.#lookUp(entry, subject, loaded);
      // If the rule could not be loaded, drop it. Otherwise every later load of this policy would fail on it too.
      if (loaded !== undefined) this.#dropIfUnused(entry, loaded);
      return lookup;
    });
  }

  /**
   * Returns a reference to the policy ID that the previous agent gave to a running container. Returns undefined if the
   * ID is unknown, if it belongs to other rules, or if the policy no longer restricts the container.
   * @param slotCount how many entries of the `containers` map use this ID
   */
  inherit(
    namespacedName: string,
    container: string,
    policyId: number,
    pod: PodSubject = {},
    slotCount = 1,
  ): RuleReference | undefined {
    const claim = this.#inheritance.claim(policyId);
    const known = this.#entries.get(namespacedName);
    const isUnrestricted = known?.phase.kind === 'applied' && known.rules.common(container) === undefined;
    if (claim === undefined || isUnrestricted) return undefined;
    const subject = { container, workload: pod.workload, image: pod.image };
    if (claim.kind === 'claimed')
      return known && this.#joinInherited({ entry: known, rule: claim.rule, subject, policyId });

    const entry = known ?? this.#entries.ensure(namespacedName, claim.word.mode);
    const inherited = toInheritedVersion(claim.word, claim.list);
    let target: ReferenceTarget = {
      entry,
      rule: this.#adoptRuleOf(entry, subject, inherited),
      subject,
      policyId,
    };
    // Agents up to 0.7.0 gave one policy ID to all workloads without exceptions. The maps do not show which agent
    // version wrote them, so treat an ID that several containers use as possibly shared between workloads.
    if (slotCount > 1 && claim.word.hasExceptions !== true) {
      const shared = this.#entries.add(entry, { kind: 'shared', policyId, followed: [] }, inherited);
      shared.isWanted = false;
      target = { ...target, shared };
    }
    const owner = target.shared ?? target.rule;
    this.#entries.adoptId(owner, policyId, inherited);
    this.#inheritance.claimed(policyId, owner);
    this.#entries.releaseList(claim.list);
    if (slotCount > 1) this.#forUnclaimed.set(policyId, this.#reference(target));
    return this.#reference(target);
  }

  /** Returns a second reference to the same rules. Each of the two references must be released separately. */
  retain(reference: RuleReference): RuleReference {
    const target = this.#targets.get(reference);
    if (target === undefined) throw new TypeError('the RuleReference belongs to another table');
    return this.#reference(target);
  }

  /**
   * Is used when a container's workload or image becomes known after the container was bound, so that another rule is
   * now meant for it. If both rules decide the same way, this moves the container's reference `inForce` and its policy
   * ID to the rule of `acquired`. The container can then keep its entry in the `containers` map. Does nothing if
   * another container uses either rule.
   */
  redirect(inForce: RuleReference, acquired: RuleReference): void {
    const [from, to] = [this.#targets.get(inForce), this.#targets.get(acquired)];
    if (from === undefined || from.entry !== to?.entry || from.shared !== undefined) return;
    const [left, joined] = [from.rule, to.rule];
    if (left.users > 1 || joined.users > 1 || left.current === undefined || joined.current === undefined)
      return;
    if (!isSamePolicyValue(toPolicyValue(left.current), toPolicyValue(joined.current))) return;
    joined.ids.push(...left.ids.splice(left.ids.indexOf(from.policyId), 1));
    joined.users++;
    this.#release(from);
    from.rule = joined;
    from.subject = to.subject;
  }

  /**
   * Removes the policies of the previous agent that no running container has claimed.
   * @param kept the policy IDs to keep, because entries of the `containers` map still use them
   */
  async dropInherited(kept: ReadonlySet<number> = new Set()): Promise<void> {
    const madeRoom = await this.#inheritance.drop(kept);
    for (const [policyId, reference] of this.#forUnclaimed) {
      if (kept.has(policyId)) continue;
      this.#forUnclaimed.delete(policyId);
      reference.release();
    }
    if (madeRoom) void this.#retry(this.#entries.failed.keys());
  }

  /**
   * Retries the policies that failed to load. A policy that failed for lack of capacity is retried only if a container
   * uses it. Never rejects.
   */
  retry(): Promise<void> {
    const { failed, inUse } = this.#entries;
    return this.#retry(failed.keys().filter((entry) => failed.get(entry) === 'kernel' || inUse.has(entry)));
  }

  /**
   * Corrects the end times of monitor mode in the kernel, if the wall clock has been changed. Returns whether any such
   * end time exists, in which case the caller must keep calling this method. Throws a NativeError.
   */
  followClock(): boolean {
    return this.#words.followClock();
  }

  /** Resolves when the queued changes and the background removals have finished. */
  async settled(): Promise<void> {
    await Promise.all(Array.from(this.#entries.all(), ({ lastAction }) => lastAction));
    await this.#entries.settled();
  }

  /**
   * Stops the timer that ends exceptions. The kernel still ends temporary monitor mode by itself. Call this method
   * before closing the BPF maps.
   */
  stop(): void {
    this.#clock.stop();
  }

  /** Recomputes the rules of the listed containers from the latest version of the policy, and loads them. */
  async #resolveAgain(entry: PolicyEntry, listSubjects: () => readonly ExceptionSubject[]): Promise<void> {
    if (entry.phase.kind !== 'applied') return;
    await runInSlices(this.#wanted.setSubjects(entry, listSubjects));
    await this.#reconcile(entry);
  }

  /**
   * Creates the rule for a container without waiting, by copying the policy's rule for that container name. Returns
   * undefined if a copy would be wrong, for example because the enforced or the latest version of the policy has
   * exceptions for the container.
   */
  #copyCommonRule(entry: PolicyEntry, subject: ExceptionSubject): PolicyRule | undefined {
    const { spec, specInForce, phase } = entry;
    if (phase.kind === 'removed' || (phase.kind === 'inherited' && this.#isComplete)) return undefined;
    const current = commonInForce(entry, subject.container)?.current;
    const wanted = entry.rules.common(subject.container)?.wanted;
    if (current === undefined || wanted === undefined || hasExceptions(spec, subject)) return undefined;
    // The kernel still enforces an older version, whose exceptions may apply to this container. If that version was
    // inherited from the previous agent, its exceptions are unknown, so copying is not safe either.
    if (spec !== specInForce && (specInForce === undefined || hasExceptions(specInForce, subject)))
      return undefined;
    return this.#entries.add(entry, { kind: 'subject', subject }, current, wanted);
  }

  /**
   * Loads the rules that the latest policy has for a container. If they cannot be loaded, falls back to the version of
   * the policy that is still in force. Must be called inside {@link PolicyEntries.serialized}.
   */
  async #loadRuleOf(entry: PolicyEntry, subject: ExceptionSubject): Promise<void> {
    if (entry.phase.kind !== 'applied' || entry.rules.common(subject.container) === undefined) return;
    const known = entry.rules.of(subject) ?? this.#copyCommonRule(entry, subject);
    if (known?.current !== undefined && !lacksExceptions(entry, known.wanted, subject)) return;
    await runInSlices(this.#wanted.setSubjects(entry, () => [subject]));
    await this.#reconcile(entry, 'starting');
    const rule = entry.rules.of(subject);
    if (rule === undefined || rule.current !== undefined) return;
    // The latest version of the policy could not be loaded, so try the previous version. An error here is ignored,
    // because the caller reports why the latest version failed.
    await this.#loadPreviousRule(entry, rule, subject).catch(() => undefined);
    this.#entries.breakGlass(rule);
  }

  /**
   * Gives a new container the rules of the policy version that is still in force, after the latest version failed to
   * load. Rejects if the BPF maps have no room for those rules.
   */
  async #loadPreviousRule(entry: PolicyEntry, rule: PolicyRule, subject: ExceptionSubject): Promise<void> {
    const { specInForce } = entry;
    if (specInForce === undefined || !hasExceptions(specInForce, subject)) {
      const common =
        commonInForce(entry, subject.container)?.current ?? findInheritedDefault(entry, subject.container);
      if (common !== undefined) this.#entries.enforceRule(rule, common);
      return;
    }
    const version = await runInSlices(takeExceptionRule(this.#lists, specInForce, subject));
    if (version === undefined) return;
    const excess = this.#loader.checkShare(entry, [...listsInForce(entry), version.list]);
    if (excess === undefined) await this.#loadAndEnforce(entry, rule, version);
    else this.#entries.releaseList(version.list);
    this.#clock.watch(entry);
  }

  /**
   * Returns the rule for a container that the previous agent bound, and creates the rule if necessary. The container
   * keeps the `inherited` version until this agent has loaded the container's rules from the policy.
   */
  #adoptRuleOf(entry: PolicyEntry, subject: ExceptionSubject, inherited: RuleVersion): PolicyRule {
    const isApplied = entry.phase.kind === 'applied';
    let rule = entry.rules.of(subject);
    if (isApplied) rule ??= this.#copyCommonRule(entry, subject);
    if (rule === undefined) {
      const isCommon = isApplied && !hasExceptions(entry.spec, subject);
      const wanted = isCommon ? entry.rules.common(subject.container)?.wanted : inherited;
      rule = this.#entries.add(entry, { kind: 'subject', subject }, inherited, wanted);
      if (isApplied && !isCommon)
        void this.#entries.serialized(entry, () => this.#resolveAgain(entry, () => [subject]));
    }
    if (rule.current === undefined) this.#entries.enforceRule(rule, inherited);
    this.#entries.adoptPolicy(entry, subject, inherited);
    return rule;
  }

  /**
   * Returns a further reference to an inherited policy ID that another container has already claimed. Returns undefined
   * if the ID has been freed, or if its rule does not cover this container.
   */
  #joinInherited(claimed: ReferenceTarget): RuleReference | undefined {
    const { entry, rule, subject, policyId } = claimed;
    if (!entry.rules.has(rule) || !rule.ids.includes(policyId)) return undefined;
    if (rule.scope.kind === 'shared')
      return this.#reference({
        ...claimed,
        rule: this.#adoptRuleOf(entry, subject, rule.wanted),
        shared: rule,
      });
    return entry.rules.of(subject) === rule ? this.#reference(claimed) : undefined;
  }

  /** Removes the exceptions that have ended from a policy's rules. Rejects if a rule could not be updated. */
  async #endExceptions(entry: PolicyEntry): Promise<void> {
    await this.#resolveAgain(entry, () => entry.rules.subjects());
    // Some rules may still come from an older version of the policy, because the latest version failed to load or the
    // policy was deleted. The exceptions of that older version must end on time too.
    let failure: Error | undefined;
    for (const rule of Array.from(entry.rules.values())) {
      try {
        await this.#updateRuleInForce(entry, rule);
      } catch (error) {
        failure ??= toError(error);
      }
    }
    if (failure !== undefined) throw failure;
  }

  /** Recomputes a rule whose exception has ended, using the same version of the policy as before. */
  async #updateRuleInForce(entry: PolicyEntry, rule: PolicyRule): Promise<void> {
    const { scope, current } = rule;
    if (scope.kind !== 'subject' || current?.resolution === undefined) return;
    if (!isOutdated(current, Date.now())) return;
    const version = await runInSlices(takeExceptionRule(this.#lists, current.resolution.spec, scope.subject));
    if (version === undefined) return;
    // If a newer version of the policy asks for monitor mode but failed to load, `breakGlass` has switched this rule to
    // monitor mode anyway. Recomputing the rule from the older version must not undo that.
    await this.#loadAndEnforce(entry, rule, withMonitoringOf(version, current, Date.now()));
  }

  /**
   * Loads and enforces `version` for one rule, although the latest policy asks for another version. Takes over the
   * caller's reference to the allow-list.
   */
  async #loadAndEnforce(entry: PolicyEntry, rule: PolicyRule, version: RuleVersion): Promise<void> {
    try {
      this.#fileChecks?.require(entry, version.settings.enabled);
      await this.#fileChecks?.reconcile();
      // This is a loop because a failure or eviction of another policy can unload a shared allow-list during the wait.
      while (version.list.id === 0) await this.#loader.loadNeeded(entry, version.list);
      // The rule has been deleted if its last container ended during the wait.
      if (entry.rules.has(rule)) this.#entries.enforceRule(rule, version);
      this.#entries.updateShared(entry, this.#forUnclaimed);
    } finally {
      this.#fileChecks?.require(entry, undefined);
      this.#entries.releaseList(version.list);
    }
  }

  /** Loads and enforces the latest rules of a policy. If that fails, every container keeps its allow-list. */
  async #reconcile(entry: PolicyEntry, need?: 'starting'): Promise<PolicyState> {
    try {
      const failure = entry.obstacle ?? (await this.#attachFileChecks(entry));
      const state = failure ?? (await this.#loader.load(entry, () => this.#entries.enforce(entry), need));
      if (state instanceof Error) return this.#entries.fail(entry, state);
      return entry.phase.rejection ? this.#entries.fail(entry, entry.phase.rejection) : state;
    } finally {
      this.#entries.updateShared(entry, this.#forUnclaimed);
      this.#fileChecks?.require(entry, undefined);
    }
  }

  /**
   * Attaches the BPF programs that check interpreters and libraries, if the policy needs them. This must succeed before
   * the policy is reported as ready. Returns the error instead of throwing it.
   */
  async #attachFileChecks(entry: PolicyEntry): Promise<Error | undefined> {
    const checks = Array.from(entry.rules.values()).flatMap(({ wanted }) => wanted.settings.enabled);
    if (checks.length === 0) return undefined;
    try {
      this.#fileChecks?.require(entry, checks);
      await this.#fileChecks?.reconcile();
      return undefined;
    } catch (cause) {
      const problem = 'the checks of interpreters and libraries could not be attached';
      return new Error(`${problem}: ${describeError(cause)}`, { cause });
    }
  }

  async #retry(failed: Iterable<PolicyEntry>): Promise<void> {
    const attempts = Array.from(failed, (entry) =>
      this.#entries.serialized(entry, async () => {
        if (!this.#entries.failed.has(entry)) return;
        // An exception may have ended since the failed attempt. Recompute the rules, or the retry would bring it back.
        const nowMs = Date.now();
        if (entry.rules.values().some(({ wanted }) => isOutdated(wanted, nowMs)))
          await runInSlices(this.#wanted.setSubjects(entry, () => entry.rules.subjects()));
        await this.#reconcile(entry);
      }),
    );
    await Promise.all(attempts);
  }

  #retryWhenRoomIsFreed(): void {
    void this.#entries.settled().then(async () => {
      if (this.#entries.takeRoom()) await this.#retry(this.#entries.failed.keys());
    });
  }

  #lookUp(entry: PolicyEntry, subject: ExceptionSubject, rule: PolicyRule | undefined): RuleLookup {
    const { kind, rejection } = entry.phase;
    if (kind === 'inherited' && (this.#isComplete || rule === undefined)) return { kind: 'unknown' };
    if (kind === 'removed' && rejection === undefined) return { kind: 'unknown' };
    if (kind === 'applied' && entry.rules.common(subject.container) === undefined)
      return { kind: 'unrestricted' };
    if (kind === 'removed' || rule?.current === undefined)
      return { kind: 'failed', message: entry.state?.message ?? 'it is not in the kernel' };
    if (!this.#entries.inUse.has(entry)) {
      const excess = this.#loader.checkShare(entry, listsInForce(entry));
      if (excess !== undefined) return { kind: 'unavailable', message: excess.message };
    }
    try {
      const policyId = this.#entries.idOf(rule, rule.current);
      const reference = this.#reference({ entry, rule, subject, policyId });
      return { kind: 'enforced', rule: reference, mode: modeAt(rule.current, Date.now()) };
    } catch (error) {
      return { kind: 'unavailable', message: describeError(error) };
    }
  }

  #reference(target: ReferenceTarget): RuleReference {
    target.rule.users++;
    if (target.shared?.scope.kind === 'shared') {
      target.shared.users++;
      target.shared.scope.followed.push(target.rule);
    }
    this.#entries.inUse.add(target.entry);
    const reference = new CountedReference(target, () => this.#release(target));
    this.#targets.set(reference, target);
    return reference;
  }

  #release({ entry, rule, shared }: ReferenceTarget): void {
    if (shared?.scope.kind === 'shared') shared.scope.followed.splice(shared.scope.followed.indexOf(rule), 1);
    for (const each of shared === undefined ? [rule] : [shared, rule]) {
      each.users--;
      if (each.users === 0) this.#onUnused(entry, each);
    }
  }

  #onUnused(entry: PolicyEntry, rule: PolicyRule): void {
    if (entry.rules.values().every(({ users }) => users === 0)) this.#entries.inUse.delete(entry);
    // Keep the inherited rules until all policies have arrived, because a crashed container may restart before then.
    if (entry.phase.kind === 'inherited' && !this.#isComplete) return;
    this.#entries.freeIds(rule);
    if (isRetained(entry) || !rule.isWanted) {
      this.#entries.drop(entry, rule);
      this.#retryWhenRoomIsFreed();
      return;
    }
    void this.#entries.serialized(entry, () => this.#dropIfUnused(entry, rule));
    // The policy has failed to load, possibly only because the allow-list with this rule's exceptions did not fit into
    // the maps. No container needs that allow-list any more, so try again.
    if (rule.wanted.resolution !== undefined && this.#entries.failed.has(entry)) void this.#retry([entry]);
  }

  /**
   * Drops a container's rule if no container uses it. Must be called inside {@link PolicyEntries.serialized}, because
   * otherwise a starting container could be loading that rule at the same time.
   */
  #dropIfUnused(entry: PolicyEntry, rule: PolicyRule): void {
    if (rule.scope.kind === 'subject' && rule.users === 0 && !isRetained(entry))
      this.#entries.drop(entry, rule);
  }
}
