// The policies in the kernel, by `namespace/name`. A policy source applies and removes policies; the binder acquires a
// reference to a rule for each container. A rule stays in force for as long as a container refers to it.
import { describeError, toError } from '@runtime-enforcer/api/base/errors';
import type { Steps } from '@runtime-enforcer/api/base/steps';
import { truncate } from '@runtime-enforcer/api/base/truncate';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { toNodeRules } from '@runtime-enforcer/api/policy/policy-digest';
import { toListEntries } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { runInSlices } from '@runtime-enforcer/kube/slices';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { CountFailure } from '../kernel/failures.ts';
import type { FileChecks } from '../kernel/file-checks.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { Native } from '../kernel/native.ts';
import { createAllowLists, type AllowList, type AllowLists } from './allow-list.ts';
import { createAllowedTables, type AllowedTables } from './allowed-tables.ts';
import { ExceptionClock } from './exception-clock.ts';
import { isOutdated, takeExceptionRule } from './exception-rules.ts';
import { createInheritance, type Inheritance } from './inheritance.ts';
import { createListLoader, type ListLoader } from './list-loader.ts';
import { createPathInterner, type PathInterner } from './path-interner.ts';
import { createPatternHints } from './pattern-hints.ts';
import {
  isRetained,
  listsInForce,
  PolicyEntries,
  type PolicyEntry,
  type WantedRule,
} from './policy-entry.ts';
import { modeAt, parseDigestName, type PolicyRule, type RuleScope, subjectKey } from './policy-rule.ts';
import type { PolicyState, PolicyStates } from './policy-state.ts';
import { createPolicyWords, type PolicyWords } from './policy-words.ts';
import {
  CountedReference,
  findRule,
  hasExceptions,
  maySharePolicyId,
  type ReferenceTarget,
  type RuleLookup,
  type RuleReference,
} from './rule-reference.ts';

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
  readonly #paths: PathInterner;
  readonly #pathBytesMax: number;
  readonly #lists: AllowLists;
  readonly #words: PolicyWords;
  readonly #entries: PolicyEntries;
  readonly #inheritance: Inheritance;
  readonly #loader: ListLoader;
  readonly #clock: ExceptionClock;
  readonly #fileChecks: FileChecks | undefined;
  readonly #pace = createBackgroundPacer();
  readonly #targets = new WeakMap<RuleReference, ReferenceTarget>();
  #isComplete = false;

  constructor({ fileChecks, log, countFailure }: PolicyTableParts, writers: MapWriters) {
    this.#paths = writers.paths;
    this.#pathBytesMax = writers.tables.pathBytesMax;
    this.#lists = writers.lists;
    this.#words = writers.words;
    this.#entries = writers.entries;
    this.#inheritance = writers.inheritance;
    this.#loader = createListLoader(writers.entries, writers.lists, writers.tables);
    this.#fileChecks = fileChecks;
    this.#clock = new ExceptionClock({
      update: (entry) => this.#entries.serialized(entry, () => this.#endExceptions(entry)),
      followClock: () => void this.followClock(),
      log,
      countFailure,
    });
  }

  /**
   * Loads new allow-lists, switches each container's allow-list and mode atomically, then removes the old allow-lists.
   * Calls are serialized per policy. Never rejects. Call {@link ContainerBinder.policyChanged} afterwards.
   */
  apply(policy: WorkloadPolicy): Promise<PolicyState> {
    const { metadata, spec } = policy;
    const entry = this.#entries.ensure(`${metadata.namespace}/${metadata.name}`, spec.mode);
    return this.#entries.serialized(entry, async () => {
      await this.#pace();
      const error = await runInSlices(this.#want(entry, policy));
      if (error !== undefined) return this.#entries.reject(entry, error, spec.mode);
      const state = await this.#reconcile(entry);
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
    // A container waits for a change in progress only if no version of its rule is in force.
    if (findRule(entry, subject)?.current !== undefined) return this.#lookUp(entry, subject);
    return await this.#entries.serialized(entry, async () => {
      if (entry.phase.kind !== 'applied') return this.#lookUp(entry, subject);
      if (findRule(entry, subject) === undefined && hasExceptions(entry, subject))
        await runInSlices(this.#wantExceptionRules(entry, () => [subject]));
      if (findRule(entry, subject)?.current === undefined) await this.#reconcile(entry, 'starting');
      const lookup = this.#lookUp(entry, subject);
      // A rule that did not fit must not keep the others from being loaded.
      this.#dropUnusedExceptionRule(entry, findRule(entry, subject));
      return lookup;
    });
  }

  /**
   * Adopts the policy ID that the previous agent gave a container. Returns undefined if the ID is unknown or belongs
   * to another rule, or if the policy does not name the container.
   */
  inherit(
    namespacedName: string,
    container: string,
    policyId: number,
    pod: PodSubject = {},
  ): RuleReference | undefined {
    const claim = this.#inheritance.claim(policyId);
    if (claim === undefined) return undefined;
    const subject = { container, workload: pod.workload, image: pod.image };
    const known = this.#entries.get(namespacedName);
    if (claim.kind === 'claimed') {
      if (known === undefined || !maySharePolicyId(known, claim.rule, subject)) return undefined;
      return this.#reference({ entry: known, rule: claim.rule, subject, policyId });
    }

    const entry = known ?? this.#entries.ensure(namespacedName, claim.word.mode);
    const isApplied = entry.phase.kind === 'applied';
    const common = entry.rules.common(container);
    if (isApplied && common === undefined) return undefined;
    let scope: RuleScope = common?.scope ?? { kind: 'container', name: container };
    // An inherited rule with exceptions is adopted for this workload alone, so that no other workload gets them. If no
    // exception applies any more, its ID joins the common rule instead.
    const isReplaced = isApplied && common?.current !== undefined && !hasExceptions(entry, subject);
    if (claim.word.hasExceptions === true && !isReplaced) scope = { kind: 'excepted', subject };
    const isNew = entry.rules.get(scope) === undefined;
    const rule = this.#entries.adopt(entry, scope, policyId, claim.word, claim.list);
    this.#inheritance.claimed(policyId, rule);
    if (isNew && isApplied) void this.#entries.serialized(entry, () => this.#resolveAgain(entry));
    return this.#reference({ entry, rule, subject, policyId });
  }

  /** Duplicates a reference. Each copy needs its own release. */
  retain(reference: RuleReference): RuleReference {
    const target = this.#targets.get(reference);
    if (target === undefined) throw new TypeError('the RuleReference belongs to another table');
    return this.#reference(target);
  }

  /** Removes the previous agent's policies that no container inherited, except the IDs that its slots still use. */
  async dropInherited(kept: ReadonlySet<number> = new Set()): Promise<void> {
    const madeRoom = await this.#inheritance.drop(kept);
    for (const entry of this.#entries.all())
      for (const rule of entry.rules.values()) this.#freeUnusedIds(entry, rule);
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

  /** Resolves when background removals have finished. */
  settled(): Promise<void> {
    return this.#entries.settled();
  }

  /** Stops the timers that end exceptions; the kernel still enforces the ends that it holds. Call before closing the maps. */
  stop(): void {
    this.#clock.stop();
  }

  /** Makes a version the wanted one, in its last step. Returns an error instead if this kernel cannot hold it. */
  *#want(entry: PolicyEntry, policy: WorkloadPolicy): Steps<Error | undefined> {
    const { spec } = policy;
    const common = yield* this.#takeCommonRules(spec);
    if (common instanceof Error) return common;
    const excepted = yield* this.#takeExceptionRules(entry, spec, () => entry.rules.subjects());
    entry.isManaged = managerOf(policy) !== undefined;
    const needsSpec = (spec.exceptions ?? []).length > 0 || entry.rules.subjects().length > 0;
    entry.spec = needsSpec ? spec : undefined;
    this.#entries.setWanted(entry, spec.mode, common.concat(excepted));
    return undefined;
  }

  /** The rules of the containers without exceptions, or an error if a path of the policy is too long for this kernel. */
  *#takeCommonRules(spec: WorkloadPolicySpec): Steps<WantedRule[] | Error> {
    const rules: WantedRule[] = [];
    let error: Error | undefined;
    for (const rule of yield* toNodeRules(spec)) {
      const { container, settings } = rule;
      const scope = parseDigestName(container);
      const list = yield* this.#lists.takeInSteps(rule);
      const field = scope.kind === 'container' ? `rulesByContainer.${scope.name}` : 'defaultRules';
      error ??= this.#checkPathLengths(list, field);
      rules.push({ scope, version: { list, mode: spec.mode, settings } });
    }
    // The paths of an exception must fit too, before any container needs them.
    for (const [index, { executables = {} }] of (spec.exceptions ?? []).entries()) {
      yield;
      const list = this.#lists.take(toListEntries(executables).paths);
      error ??= this.#checkPathLengths(list, `exceptions[${index}]`);
      this.#entries.releaseList(list);
    }
    if (error === undefined) return rules;
    for (const { version } of rules) this.#entries.releaseList(version.list);
    return error;
  }

  #checkPathLengths(list: AllowList, field: string): Error | undefined {
    const tooLong = list.paths.find((path) => this.#paths.byteLength(path) > this.#pathBytesMax);
    if (tooLong === undefined) return undefined;
    const text = this.#paths.text(tooLong);
    const shown = JSON.stringify(truncate(text, 100));
    return new Error(
      `spec.${field}.executables.allowed: ${shown} has ${this.#paths.byteLength(tooLong)} bytes, and this kernel can ` +
        `hold paths of up to ${this.#pathBytesMax}; remove it from the allow-list, or update the kernel to 5.11 or later`,
    );
  }

  /** @param listSubjects containers are inherited and released between the steps, so the result is for its last answer */
  *#takeExceptionRules(
    entry: PolicyEntry,
    spec: WorkloadPolicySpec,
    listSubjects: () => readonly ExceptionSubject[],
  ): Steps<WantedRule[]> {
    const taken = new Map<string, WantedRule | undefined>();
    const listMissing = () => listSubjects().filter((subject) => !taken.has(subjectKey(subject)));
    for (let missing = listMissing(); missing.length > 0; missing = listMissing()) {
      for (const subject of missing) {
        const version = yield* takeExceptionRule(this.#lists, spec, subject);
        taken.set(subjectKey(subject), version && { scope: { kind: 'excepted', subject }, version });
      }
    }
    const present = new Set(listSubjects().map(subjectKey));
    const rules: WantedRule[] = [];
    for (const [key, rule] of taken) {
      if (rule === undefined) continue;
      if (present.has(key)) rules.push(rule);
      else this.#entries.releaseList(rule.version.list);
    }
    if (rules.length > 0) this.#clock.watch(entry);
    return rules;
  }

  /** Resolves the rules of these containers under the applied version. */
  *#wantExceptionRules(entry: PolicyEntry, listSubjects: () => readonly ExceptionSubject[]): Steps {
    if (entry.spec === undefined) return;
    for (const rule of yield* this.#takeExceptionRules(entry, entry.spec, listSubjects))
      this.#entries.setWantedRule(entry, rule);
  }

  /** Resolves the rules with exceptions again, under the applied version. */
  async #resolveAgain(entry: PolicyEntry): Promise<void> {
    if (entry.phase.kind !== 'applied' || entry.spec === undefined) return;
    await runInSlices(this.#wantExceptionRules(entry, () => entry.rules.subjects()));
    await this.#reconcile(entry);
  }

  /** Rejects if a rule keeps an exception that has ended. */
  async #endExceptions(entry: PolicyEntry): Promise<void> {
    await this.#resolveAgain(entry);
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
    if (scope.kind !== 'excepted' || current?.resolution === undefined) return;
    if (!isOutdated(current, Date.now())) return;
    const version = await runInSlices(takeExceptionRule(this.#lists, current.resolution.spec, scope.subject));
    if (version === undefined) return;
    try {
      this.#fileChecks?.require(entry, version.settings.enabled);
      await this.#fileChecks?.reconcile();
      // Another policy's failure or eviction can unload a shared allow-list in the meantime.
      while (version.list.id === 0) await this.#loader.loadNeeded(entry, version.list);
      // The last container may have ended meanwhile.
      if (rule.current === current) this.#entries.enforceRule(rule, version);
    } finally {
      this.#fileChecks?.require(entry, undefined);
      this.#entries.releaseList(version.list);
    }
  }

  /** Loads the wanted rules. A failure leaves the kernel unchanged. */
  async #reconcile(entry: PolicyEntry, need?: 'starting'): Promise<PolicyState> {
    try {
      const failure = await this.#attachFileChecks(entry);
      const state = failure ?? (await this.#loader.load(entry, () => this.#entries.enforce(entry), need));
      if (state instanceof Error) return this.#entries.fail(entry, state);
      return entry.phase.rejection ? this.#entries.fail(entry, entry.phase.rejection) : state;
    } finally {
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
          await runInSlices(this.#wantExceptionRules(entry, () => entry.rules.subjects()));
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

  #lookUp(entry: PolicyEntry, subject: ExceptionSubject): RuleLookup {
    const rule = findRule(entry, subject);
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
    this.#entries.inUse.add(target.entry);
    const reference = new CountedReference(target, () => this.#release(target));
    this.#targets.set(reference, target);
    return reference;
  }

  #release({ entry, rule }: ReferenceTarget): void {
    rule.users--;
    if (rule.users > 0) return;
    if (entry.rules.values().every(({ users }) => users === 0)) this.#entries.inUse.delete(entry);
    this.#freeUnusedIds(entry, rule);
    // A crashed container may restart before the policies are known.
    const isKept = entry.phase.kind === 'inherited' && !this.#isComplete;
    if (!isKept && (isRetained(entry) || !rule.isWanted)) {
      this.#entries.drop(entry, rule);
      this.#retryWhenRoomIsFreed();
    } else if (rule.scope.kind === 'excepted') {
      void this.#entries.serialized(entry, () => this.#dropUnusedExceptionRule(entry, rule));
    }
  }

  /** Must run inside `serialized`. */
  #dropUnusedExceptionRule(entry: PolicyEntry, rule: PolicyRule | undefined): void {
    if (rule?.scope.kind !== 'excepted' || rule.users > 0 || !entry.rules.has(rule)) return;
    if (entry.phase.kind === 'applied' && rule.ids.length === 0) this.#entries.drop(entry, rule);
  }

  /** A slot of the previous agent may use an inherited ID before its container is known. */
  #freeUnusedIds(entry: PolicyEntry, rule: PolicyRule): void {
    if (rule.users > 0 || isRetained(entry)) return;
    if (rule.ids.every((id) => this.#inheritance.claim(id) === undefined)) this.#entries.freeIds(rule);
  }
}
