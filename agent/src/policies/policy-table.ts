// The policies in the kernel, by `namespace/name`. A policy source applies and removes policies; the binder acquires a
// reference to a rule for each container. A rule stays in force for as long as a container refers to it.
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
  toWord,
  withMonitoringOf,
} from './policy-rule.ts';
import type { PolicyState, PolicyStates } from './policy-state.ts';
import { createPolicyWords, isSameWord, type PolicyWords } from './policy-words.ts';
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

/** What exceptions can name, besides the container. */
type PodSubject = Pick<ExceptionSubject, 'workload' | 'image'>;

export type LoadedPolicies = Pick<
  PolicyTable,
  'apply' | 'reject' | 'remove' | 'complete' | 'state' | 'states' | 'followClock'
>;

interface PolicyTableParts {
  readonly native: Pick<Native, 'waitForReaders'>;
  readonly maps: KernelMaps;
  /** Absent where the maps have no attached program. */
  readonly fileChecks?: FileChecks;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

/** What writes to the maps. */
interface MapWriters {
  readonly paths: PathInterner;
  readonly tables: AllowedTables;
  readonly lists: AllowLists;
  readonly words: PolicyWords;
  readonly entries: PolicyEntries;
  readonly inheritance: Inheritance;
}

/** Adopts the previous agent's map entries. Rejects with a NativeError if the maps cannot be read. */
export async function createPolicyTable(parts: PolicyTableParts): Promise<PolicyTable> {
  const { maps, fileChecks, log, countFailure } = parts;
  const paths = createPathInterner();
  const tables = createAllowedTables(maps, paths);
  const grace = createGracePeriod(parts.native);
  const hints = createPatternHints(maps.patternHints);
  const lists = createAllowLists(tables, paths, grace, hints);
  const words = createPolicyWords(maps, fileChecks);
  const common = { lists, words, grace, log, countFailure };
  const entries = new PolicyEntries(common);
  const inheritance = await createInheritance({ ...common, maps, writer: tables, hints });
  // Detaches what no inherited policy needs. Failures are logged and counted.
  void fileChecks?.reconcile();
  return new PolicyTable(parts, { paths, tables, lists, words, entries, inheritance });
}

export class PolicyTable {
  readonly #wanted: WantedRules;
  readonly #lists: AllowLists;
  readonly #words: PolicyWords;
  readonly #entries: PolicyEntries;
  readonly #inheritance: Inheritance;
  readonly #loader: ListLoader;
  readonly #clock: ExceptionClock;
  readonly #fileChecks: FileChecks | undefined;
  readonly #pace = createBackgroundPacer();
  readonly #targets = new WeakMap<RuleReference, ReferenceTarget>();
  /** By inherited policy ID, a reference on behalf of the slots whose containers are not known yet. */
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
   * Loads the new allow-lists, switches each container to its next rule in one write, and removes the old allow-lists.
   * At any time a container has its previous or its next rule, with its exceptions; containers do not switch together.
   * If the version does not fit, all keep their previous rule, but those that the version monitors are monitored.
   * Calls are serialized per policy. Never rejects. Call {@link ContainerBinder.policyChanged} afterwards.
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

  /** A policy in use is `retained` until its containers end. Call {@link ContainerBinder.policyChanged} afterwards. */
  async remove(namespacedName: string): Promise<void> {
    const entry = this.#entries.get(namespacedName);
    if (entry === undefined) return;
    await this.#entries.serialized(entry, () => this.#entries.remove(entry));
    this.#retryWhenRoomIsFreed();
  }

  /** Declares that all policies are known. Until then, new containers can bind to inherited policies. */
  complete(): void {
    this.#isComplete = true;
  }

  isComplete(): boolean {
    return this.#isComplete;
  }

  state(namespacedName: string): PolicyState | undefined {
    return this.#entries.get(namespacedName)?.state;
  }

  /** The map follows later changes. */
  states(): PolicyStates {
    return this.#entries.states;
  }

  /** Resolves the rule for a container, and gives it a policy ID until its last reference is released. Never rejects. */
  async acquire(namespacedName: string, container: string, pod: PodSubject = {}): Promise<RuleLookup> {
    const entry = this.#entries.get(namespacedName);
    if (entry === undefined) return { kind: 'unknown' };
    const subject = { container, workload: pod.workload, image: pod.image };
    // A container waits for a change in progress only if no version of its rule is in force, or none with exceptions
    // while some apply.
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
      // A rule that did not fit must not keep the others from being loaded.
      if (loaded !== undefined) this.#dropIfUnused(entry, loaded);
      return lookup;
    });
  }

  /**
   * Adopts the policy ID that the previous agent gave a container. Returns undefined if the ID is unknown or belongs
   * to another rule, or if the policy does not name the container.
   * @param slotCount the number of slots that the previous agent left with this ID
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
    // Agents up to 0.7.0 gave one ID to all workloads without exceptions, and the maps do not show who wrote them.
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

  /** Duplicates a reference. Each copy needs its own release. */
  retain(reference: RuleReference): RuleReference {
    const target = this.#targets.get(reference);
    if (target === undefined) throw new TypeError('the RuleReference belongs to another table');
    return this.#reference(target);
  }

  /**
   * Lets a container whose workload or image has become known keep its policy ID, and so its slot. Does nothing unless
   * each reference is the only one to its rule, and both rules have the same word.
   */
  redirect(inForce: RuleReference, acquired: RuleReference): void {
    const [from, to] = [this.#targets.get(inForce), this.#targets.get(acquired)];
    if (from === undefined || from.entry !== to?.entry || from.shared !== undefined) return;
    const [left, joined] = [from.rule, to.rule];
    if (left.users > 1 || joined.users > 1 || left.current === undefined || joined.current === undefined)
      return;
    if (!isSameWord(toWord(left.current), toWord(joined.current))) return;
    joined.ids.push(...left.ids.splice(left.ids.indexOf(from.policyId), 1));
    joined.users++;
    this.#release(from);
    from.rule = joined;
    from.subject = to.subject;
  }

  /** Removes the previous agent's policies that no container inherited, except the IDs that its slots still use. */
  async dropInherited(kept: ReadonlySet<number> = new Set()): Promise<void> {
    const madeRoom = await this.#inheritance.drop(kept);
    for (const [policyId, reference] of this.#forUnclaimed) {
      if (kept.has(policyId)) continue;
      this.#forUnclaimed.delete(policyId);
      reference.release();
    }
    if (madeRoom) void this.#retry(this.#entries.failed.keys());
  }

  /** Loads again the policies that the kernel failed to take, and those in use that lacked capacity. Never rejects. */
  retry(): Promise<void> {
    const { failed, inUse } = this.#entries;
    return this.#retry(failed.keys().filter((entry) => failed.get(entry) === 'kernel' || inUse.has(entry)));
  }

  /**
   * Adjusts the ends that the kernel holds if the wall clock was set. Returns whether there are monitor windows, for
   * which the caller must repeat this. Throws a NativeError.
   */
  followClock(): boolean {
    return this.#words.followClock();
  }

  /** Resolves when the queued changes and the background removals have finished. */
  async settled(): Promise<void> {
    await Promise.all(Array.from(this.#entries.all(), ({ lastAction }) => lastAction));
    await this.#entries.settled();
  }

  /** Stops the timers that end exceptions; the kernel still enforces the ends that it holds. Call before closing the maps. */
  stop(): void {
    this.#clock.stop();
  }

  /** Resolves the rules of these containers again under the applied version, and loads them. */
  async #resolveAgain(entry: PolicyEntry, listSubjects: () => readonly ExceptionSubject[]): Promise<void> {
    if (entry.phase.kind !== 'applied') return;
    await runInSlices(this.#wanted.setSubjects(entry, listSubjects));
    await this.#reconcile(entry);
  }

  /** Adds the rule of a new subject at once, if neither the version in force nor the wanted one has exceptions for it. */
  #copyCommonRule(entry: PolicyEntry, subject: ExceptionSubject): PolicyRule | undefined {
    const { spec, specInForce, phase } = entry;
    if (phase.kind === 'removed' || (phase.kind === 'inherited' && this.#isComplete)) return undefined;
    const current = commonInForce(entry, subject.container)?.current;
    const wanted = entry.rules.common(subject.container)?.wanted;
    if (current === undefined || wanted === undefined || hasExceptions(spec, subject)) return undefined;
    // The exceptions of an inherited version are not known.
    if (spec !== specInForce && (specInForce === undefined || hasExceptions(specInForce, subject)))
      return undefined;
    return this.#entries.add(entry, { kind: 'subject', subject }, current, wanted);
  }

  /** Puts the wanted rule of a subject in force, or else its previous one. Must run inside `serialized`. */
  async #loadRuleOf(entry: PolicyEntry, subject: ExceptionSubject): Promise<void> {
    if (entry.phase.kind !== 'applied' || entry.rules.common(subject.container) === undefined) return;
    const known = entry.rules.of(subject) ?? this.#copyCommonRule(entry, subject);
    if (known?.current !== undefined && !lacksExceptions(entry, known.wanted, subject)) return;
    await runInSlices(this.#wanted.setSubjects(entry, () => [subject]));
    await this.#reconcile(entry, 'starting');
    const rule = entry.rules.of(subject);
    if (rule === undefined || rule.current !== undefined) return;
    // If that does not fit either, the lookup reports the failure of the wanted version.
    await this.#loadPreviousRule(entry, rule, subject).catch(() => undefined);
    this.#entries.breakGlass(rule);
  }

  /** Gives a new subject its rule in the version that has stayed in force. Rejects if the tables have no room for it. */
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

  /** The rule of a subject that the previous agent has bound. It has the inherited version until its own is loaded. */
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

  /** Refers to an inherited policy ID that another container has claimed for the rule of `claimed`. */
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

  /** Rejects if a rule keeps an exception that has ended. */
  async #endExceptions(entry: PolicyEntry): Promise<void> {
    await this.#resolveAgain(entry, () => entry.rules.subjects());
    // The exceptions of a previous version end too, if the next one does not fit or the policy is deleted.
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

  /** Resolves an outdated rule again, under the version of the policy that it came from. */
  async #updateRuleInForce(entry: PolicyEntry, rule: PolicyRule): Promise<void> {
    const { scope, current } = rule;
    if (scope.kind !== 'subject' || current?.resolution === undefined) return;
    if (!isOutdated(current, Date.now())) return;
    const version = await runInSlices(takeExceptionRule(this.#lists, current.resolution.spec, scope.subject));
    if (version === undefined) return;
    // Break glass may have opened the rule beyond its own version.
    await this.#loadAndEnforce(entry, rule, withMonitoringOf(version, current, Date.now()));
  }

  /** Puts a version of one rule in force, although another is wanted. Takes over the reference to its allow-list. */
  async #loadAndEnforce(entry: PolicyEntry, rule: PolicyRule, version: RuleVersion): Promise<void> {
    try {
      this.#fileChecks?.require(entry, version.settings.enabled);
      await this.#fileChecks?.reconcile();
      // Another policy's failure or eviction can unload a shared allow-list in the meantime.
      while (version.list.id === 0) await this.#loader.loadNeeded(entry, version.list);
      // The last container may have ended meanwhile.
      if (entry.rules.has(rule)) this.#entries.enforceRule(rule, version);
      this.#entries.updateShared(entry, this.#forUnclaimed);
    } finally {
      this.#fileChecks?.require(entry, undefined);
      this.#entries.releaseList(version.list);
    }
  }

  /** Loads the wanted rules. After a failure, every container keeps its allow-list. */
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

  /** The programs must be attached before a policy that needs them is reported as ready. */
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
        // A version that had to wait must not bring back an exception that has ended.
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
    // A crashed container may restart before the policies are known.
    if (entry.phase.kind === 'inherited' && !this.#isComplete) return;
    this.#entries.freeIds(rule);
    if (isRetained(entry) || !rule.isWanted) {
      this.#entries.drop(entry, rule);
      this.#retryWhenRoomIsFreed();
      return;
    }
    void this.#entries.serialized(entry, () => this.#dropIfUnused(entry, rule));
    // Its exceptions may be all that did not fit.
    if (rule.wanted.resolution !== undefined && this.#entries.failed.has(entry)) void this.#retry([entry]);
  }

  /** Must run inside `serialized`, where a starting container may be loading the rule. */
  #dropIfUnused(entry: PolicyEntry, rule: PolicyRule): void {
    if (rule.scope.kind === 'subject' && rule.users === 0 && !isRetained(entry))
      this.#entries.drop(entry, rule);
  }
}
