import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { toNodeRules, UNLISTED } from '@runtime-enforcer/api/policy/policy-digest';
import { comparesWithImage, CONDITIONS, toListEntries } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions';
import type { CountFailure } from '../kernel/failures.ts';
import type { FileChecks } from '../kernel/file-checks.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { Native } from '../kernel/native.ts';
import { createAllowLists } from './allow-list.ts';
import { createAllowedTables, type AllowedTables } from './allowed-tables.ts';
import { createInheritance } from './inheritance.ts';
import { createListLoader } from './list-loader.ts';
import { createPacer } from '../base/pacer.ts';
import { createPathInterner } from './path-interner.ts';
import { createPatternHints } from './pattern-hints.ts';
import {
  createPolicyEntries,
  isRetained,
  listsInForce,
  ruleOf,
  type PolicyEntry,
  type PolicyRule,
} from './policy-entry.ts';
import type { PolicyState, PolicyStates } from './policy-state.ts';
import { createPolicyWords } from './policy-words.ts';
import {
  createExceptionClock,
  exceptionRuleName,
  hasExceptions,
  ruleFor,
  subjectsOf,
  takeExceptionRules,
} from './exception-rules.ts';

export type { PolicyState } from './policy-state.ts';

/** The policies in the kernel, by `namespace/name`. */
export interface PolicyTable {
  /**
   * Loads new allow-lists, switches each container's allow-list and mode atomically, then removes the old allow-lists.
   * Calls are serialized per policy. Never rejects. Call {@link ContainerBinder.policyChanged} afterwards.
   */
  apply(policy: WorkloadPolicy): Promise<PolicyState>;
  /** Marks a policy as `failed`. Its previous version stays in force. */
  reject(namespacedName: string, message: string): Promise<PolicyState>;
  /** A policy in use is `retained` until its containers end. Call {@link ContainerBinder.policyChanged} afterwards. */
  remove(namespacedName: string): Promise<void>;
  /** Declares that all policies are known. Until then, new containers can bind to inherited policies. */
  complete(): void;
  isComplete(): boolean;
  state(namespacedName: string): PolicyState | undefined;
  /** The map follows later changes. */
  states(): PolicyStates;
  /** Resolves the rule for a container, and gives it a policy ID until its last reference is released. Never rejects. */
  acquire(namespacedName: string, containerName: string, pod?: PodFacts): Promise<PolicyAnswer>;
  /**
   * Adopts the policy ID that the previous agent gave a container. Returns undefined if the ID is unknown or belongs
   * to another rule, or if the policy does not name the container.
   */
  inherit(
    namespacedName: string,
    containerName: string,
    policyId: number,
    pod?: PodFacts,
  ): RuleReference | undefined;
  /** Duplicates a reference. Each copy needs its own release. */
  retain(use: RuleReference): RuleReference;
  /** Removes the previous agent's policies that no container inherited, except the IDs that its slots still use. */
  dropInherited(kept?: ReadonlySet<number>): Promise<void>;
  /** Loads again the policies that the kernel failed to take, and those in use that lacked capacity. Never rejects. */
  retry(): Promise<void>;
  /** Adjusts the monitor windows if the wall clock was set, and returns whether there are any. Throws a NativeError. */
  followClock(): boolean;
  /** Resolves when background removals have finished. */
  settled(): Promise<void>;
  /** From now on, no exception ends. Call it before the maps are closed. */
  stop(): void;
}

/** What exceptions can name, besides the container. */
type PodFacts = Pick<ExceptionSubject, 'workload' | 'image'>;

export type LoadedPolicies = Pick<
  PolicyTable,
  'apply' | 'reject' | 'remove' | 'complete' | 'state' | 'states' | 'followClock'
>;

/** A container's reference to a rule. It keeps the policy ID valid in the kernel. */
export interface RuleReference {
  readonly policyId: number;
  /** Whether the policy names the container. */
  readonly listed: boolean;
  /** Whether the rule, as it is now, compares files with the image. */
  readonly checksImage: boolean;
  /** Whether the rule, as it is now, depends on the caller. */
  readonly hasConditions: boolean;
  /** Whether a different rule applies to the container now. */
  readonly stale: boolean;
  /** Names the rule if it is one with exceptions. */
  readonly exceptionRule?: string;
  /** Call when the BPF program can no longer look up the container. */
  release(): void;
}

export type PolicyAnswer =
  | { readonly kind: 'enforced'; readonly use: RuleReference; readonly mode: PolicyMode }
  /** The policy does not name the container and allows unlisted containers. */
  | { readonly kind: 'unrestricted' }
  | { readonly kind: 'unknown' }
  | { readonly kind: 'failed'; readonly message: string }
  /** The policy is loaded, but the container cannot use it now. */
  | { readonly kind: 'unavailable'; readonly message: string };

export interface PolicyTableParts {
  readonly native: Pick<Native, 'waitForReaders'>;
  readonly maps: KernelMaps;
  /** Absent where the maps have no attached program. */
  readonly fileChecks?: FileChecks;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

/** Adopts the previous agent's map entries. Rejects with a NativeError if the maps cannot be read. */
export async function createPolicyTable(parts: PolicyTableParts): Promise<PolicyTable> {
  const { maps, fileChecks } = parts;
  const paths = createPathInterner();
  const tables = createAllowedTables(maps.allowed, paths);
  const grace = createGracePeriod(parts.native);
  const hints = createPatternHints(maps.patternHints);
  const lists = createAllowLists(tables, paths, grace, hints);
  const words = createPolicyWords(maps, fileChecks);
  const entries = createPolicyEntries({ ...parts, lists, words, grace });
  const inheritance = await createInheritance({
    ...parts,
    tables: maps.allowed,
    writer: tables,
    hints,
    lists,
    words,
    grace,
  });
  // Detaches what no inherited policy needs. Failures are logged and counted.
  void fileChecks?.reconcile();
  const loader = createListLoader(entries, lists, tables);
  const begin = createPacer();
  let isComplete = false;

  /** The programs must be attached before a policy that needs them is reported as ready. */
  const attachChecks = async (entry: PolicyEntry): Promise<Error | undefined> => {
    const checks = Array.from(entry.rules.values()).flatMap(({ wantedSettings }) => wantedSettings.enabled);
    if (checks.length === 0) return undefined;
    try {
      fileChecks?.require(entry, checks);
      await fileChecks?.reconcile();
      return undefined;
    } catch (cause) {
      return new Error(
        `the checks of interpreters and libraries could not be attached: ${describeError(cause)}`,
        { cause },
      );
    }
  };

  /** Loads the desired state. A failure leaves the kernel unchanged. */
  const reconcile = async (entry: PolicyEntry, need?: 'starting'): Promise<PolicyState> => {
    try {
      const state =
        (await attachChecks(entry)) ?? (await loader.load(entry, () => entries.enforce(entry), need));
      if (state instanceof Error) return entries.fail(entry, state);
      return entry.phase.rejection ? entries.fail(entry, entry.phase.rejection) : state;
    } finally {
      fileChecks?.require(entry, undefined);
    }
  };

  const retry = async (failed: Iterable<PolicyEntry>): Promise<void> => {
    const again = (entry: PolicyEntry) =>
      entries.serialized(entry, async () => entries.failed.has(entry) && (await reconcile(entry)));
    await Promise.all(Array.from(failed, again));
  };
  const retryWaiting = (): void => {
    if (entries.takeRoom()) void retry(entries.failed.keys());
  };
  /** Computes the rules with exceptions again. */
  const refresh = (entry: PolicyEntry): void =>
    void entries.serialized(entry, async () => {
      const { spec } = entry;
      if (entry.phase.kind !== 'applied' || spec === undefined) return;
      clock.follow(entry, spec);
      for (const rule of takeExceptionRules(lists, spec, subjectsOf(entry))) entries.setRule(entry, rule);
      await reconcile(entry);
    });
  const clock = createExceptionClock(refresh);

  /** Must run inside `serialized`. */
  const dropIfUnused = (entry: PolicyEntry, rule: PolicyRule | undefined): void => {
    if (rule?.subject === undefined || rule.users > 0 || entry.rules.get(rule.container) !== rule) return;
    if (entry.phase.kind === 'applied' && rule.ids.length === 0) entries.drop(entry, rule);
  };

  /** A slot of the previous agent may use an inherited ID before its container is known. */
  const freeUnusedIds = (entry: PolicyEntry, rule: PolicyRule): void => {
    if (rule.users > 0 || isRetained(entry)) return;
    if (rule.ids.every((id) => inheritance.claim(id) === undefined)) entries.freeIds(rule);
  };

  const repeats = new WeakMap<RuleReference, () => RuleReference>();
  const useOf = (
    entry: PolicyEntry,
    rule: PolicyRule,
    subject: ExceptionSubject,
    policyId: number,
  ): RuleReference => {
    let held = true;
    rule.users++;
    entries.inUse.add(entry);
    const use: RuleReference = {
      policyId,
      ...(rule.subject && { exceptionRule: rule.container }),
      listed: (rule.subject ? ruleOf(entry, subject.container) : rule)?.container !== UNLISTED,
      get checksImage() {
        return rule.current?.settings.enabled.some(comparesWithImage) === true;
      },
      get hasConditions() {
        return CONDITIONS.some((name) => rule.current?.settings.enabled.includes(name) === true);
      },
      get stale() {
        return !isRetained(entry) && ruleFor(entry, subject) !== rule;
      },
      release() {
        if (!held) return;
        held = false;
        rule.users--;
        if (rule.users > 0) return;
        if (entry.rules.values().every(({ users }) => users === 0)) entries.inUse.delete(entry);
        freeUnusedIds(entry, rule);
        // A crashed container may restart before the policies are known.
        const isKept = entry.phase.kind === 'inherited' && !isComplete;
        if (!isKept && (isRetained(entry) || !rule.named)) {
          entries.drop(entry, rule);
          void entries.settled().then(retryWaiting);
        } else if (rule.subject)
          void entries.serialized(entry, () => Promise.resolve().then(() => dropIfUnused(entry, rule)));
      },
    };
    repeats.set(use, () => useOf(entry, rule, subject, policyId));
    return use;
  };

  const answer = (entry: PolicyEntry, subject: ExceptionSubject): PolicyAnswer => {
    const rule = ruleFor(entry, subject);
    const { kind, rejection } = entry.phase;
    if (kind === 'inherited' && (isComplete || rule === undefined)) return { kind: 'unknown' };
    if (kind === 'removed' && rejection === undefined) return { kind: 'unknown' };
    if (kind === 'applied' && ruleOf(entry, subject.container) === undefined) return { kind: 'unrestricted' };
    if (kind === 'removed' || rule?.current === undefined) {
      return { kind: 'failed', message: entry.state?.message ?? 'it is not in the kernel' };
    }
    const mode = rule.current.settings.ownMode ?? rule.current.mode;
    const excess = entries.inUse.has(entry) ? undefined : loader.checkShare(entry, listsInForce(entry));
    if (excess !== undefined) return { kind: 'unavailable', message: excess.message };
    try {
      const id = entries.idOf(rule, rule.current);
      return { kind: 'enforced', use: useOf(entry, rule, subject, id), mode };
    } catch (error) {
      return { kind: 'unavailable', message: describeError(error) };
    }
  };

  return {
    apply(policy) {
      const { namespace, name } = policy.metadata;
      const entry = entries.ensure(`${namespace}/${name}`, policy.spec.mode);
      return entries.serialized(entry, async () => {
        await begin();
        const taken = toNodeRules(policy.spec).map((rule) => ({
          container: rule.container,
          list: lists.take(rule.paths, rule.patterns),
          settings: rule.settings,
        }));
        // The paths of an exception must fit too, before any container needs them.
        const excepted = (policy.spec.exceptions ?? []).map(({ executables = {} }, index) => ({
          container: `exceptions[${index}]`,
          list: lists.take(toListEntries(executables).paths, []),
        }));
        const tooLong = [...taken, ...excepted].find(({ list }) => longPath(list.paths) !== undefined);
        if (tooLong !== undefined) {
          const path = longPath(tooLong.list.paths) ?? 0;
          const message = tooLongMessage(tooLong.container, paths.text(path), paths.byteLength(path), tables);
          for (const { list } of [...taken, ...excepted]) void lists.release(list);
          return entries.reject(entry, new Error(message), policy.spec.mode);
        }
        entry.isManaged = managerOf(policy) !== undefined;
        for (const { list } of excepted) void lists.release(list);
        const subjects = subjectsOf(entry);
        entry.spec = excepted.length + subjects.length > 0 ? policy.spec : undefined;
        clock.follow(entry, entry.spec);
        entries.setDesired(entry, policy.spec.mode, [
          ...taken,
          ...takeExceptionRules(lists, policy.spec, subjects),
        ]);
        const state = await reconcile(entry);
        void entries.settled().then(retryWaiting);
        return state;
      });
    },
    reject(namespacedName, message) {
      const entry = entries.ensure(namespacedName, 'monitor');
      return entries.serialized(entry, () => Promise.resolve(entries.reject(entry, new Error(message))));
    },
    async remove(namespacedName) {
      const entry = entries.get(namespacedName);
      if (entry === undefined) return;
      await entries.serialized(entry, () => {
        clock.follow(entry, undefined);
        entries.remove(entry);
        return Promise.resolve();
      });
      void entries.settled().then(retryWaiting);
    },
    complete() {
      isComplete = true;
    },
    isComplete: () => isComplete,
    state: (namespacedName) => entries.get(namespacedName)?.state,
    states: () => entries.states,
    async acquire(namespacedName, container, { workload, image } = {}) {
      const entry = entries.get(namespacedName);
      if (entry === undefined) return { kind: 'unknown' };
      const subject = { container, workload, image };
      // Waits only if no version of the rule is in force.
      if (ruleFor(entry, subject)?.current !== undefined) return answer(entry, subject);
      return await entries.serialized(entry, async () => {
        if (entry.phase.kind !== 'applied') return answer(entry, subject);
        if (
          entry.spec !== undefined &&
          ruleFor(entry, subject) === undefined &&
          hasExceptions(entry, subject)
        )
          for (const rule of takeExceptionRules(lists, entry.spec, [subject])) entries.setRule(entry, rule);
        if (ruleFor(entry, subject)?.current === undefined) await reconcile(entry, 'starting');
        const result = answer(entry, subject);
        // A rule that did not fit must not keep the others from being loaded.
        dropIfUnused(entry, ruleFor(entry, subject));
        return result;
      });
    },
    inherit(namespacedName, container, policyId, { workload, image } = {}) {
      const claim = inheritance.claim(policyId);
      if (claim === undefined) return undefined;
      const subject = { container, workload, image };
      const known = entries.get(namespacedName);
      const isApplied = known?.phase.kind === 'applied';
      const base = known && ruleOf(known, container);
      const name = exceptionRuleName(subject);
      if (claim.kind === 'claimed') {
        // Containers of different names share the ID of `defaultRules`, which an inherited policy does not show.
        const shared = known?.phase.kind === 'inherited' ? known.rules.get(claim.rule.container) : base;
        const expected = claim.rule.subject ? known?.rules.get(name) : shared;
        return known !== undefined && claim.rule === expected
          ? useOf(known, expected, subject, policyId)
          : undefined;
      }
      if (isApplied && base === undefined) return undefined;
      const entry = known ?? entries.ensure(namespacedName, claim.word.mode);
      // No other workload may get the rules of an exception. If it has ended, the policy's own replace them.
      const isOwn = claim.word.hasExceptions === true && (!isApplied || hasExceptions(entry, subject));
      const rule = isOwn ? entry.rules.get(name) : base;
      const adopted = entries.adopt(entry, rule, isOwn ? name : container, policyId, claim.word, claim.list);
      inheritance.claimed(policyId, adopted);
      if (isOwn) adopted.subject = subject;
      if (isOwn && isApplied && rule === undefined) refresh(entry);
      return useOf(entry, adopted, subject, policyId);
    },
    retain(use) {
      const repeat = repeats.get(use);
      if (repeat === undefined) throw new TypeError('the RuleReference belongs to another table');
      return repeat();
    },
    async dropInherited(kept = new Set()) {
      const madeRoom = await inheritance.drop(kept);
      for (const entry of entries.all()) for (const rule of entry.rules.values()) freeUnusedIds(entry, rule);
      if (madeRoom) void retry(entries.failed.keys());
    },
    retry: () =>
      retry(
        entries.failed
          .keys()
          .filter((each) => entries.failed.get(each) === 'kernel' || entries.inUse.has(each)),
      ),
    followClock: () => words.followClock(),
    settled: () => entries.settled(),
    stop: () => clock.stop(),
  };

  function longPath(list: Uint32Array): number | undefined {
    return list.find((path) => paths.byteLength(path) > tables.pathBytesMax);
  }
}

function tooLongMessage(
  container: string,
  path: string,
  bytes: number,
  { pathBytesMax }: AllowedTables,
): string {
  const shown = path.length > 100 ? `${path.slice(0, 100)}…` : path;
  return (
    `spec.${container.includes('[') ? '' : 'rulesByContainer.'}${container}.executables.allowed: ${JSON.stringify(shown)} has ${bytes} bytes, and this ` +
    `kernel can hold paths of up to ${pathBytesMax}; remove it from the allow-list, or update the kernel to 5.11 or later`
  );
}
