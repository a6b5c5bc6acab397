// Compiles a policy into the allow-lists and modes that the containers of this node should have. The functions are
// generators, which pause regularly so that they do not block the event loop. Nothing here changes what the kernel
// enforces. policy-table.ts does that afterwards.
import type { Steps } from '@runtime-enforcer/api/base/steps';
import { truncate } from '@runtime-enforcer/api/base/truncate';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { ExceptionSubject } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import { toNodeRules } from '@runtime-enforcer/api/policy/policy-digest';
import { toListEntries } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { AllowList, AllowLists } from './allow-list.ts';
import type { AllowedTables } from './allowed-tables.ts';
import type { ExceptionClock } from './exception-clock.ts';
import { takeExceptionRule } from './exception-rules.ts';
import type { PathInterner } from './path-interner.ts';
import type { PolicyEntries, PolicyEntry, WantedRule } from './policy-entry.ts';
import { commonScopeOf, parseDigestName, type RuleVersion, subjectKey, toDigestName } from './policy-rule.ts';
import { hasExceptions } from './rule-reference.ts';

/** A policy's spec, with a function that returns the compiled rules for a container name, without exceptions. */
interface CompiledPolicy {
  readonly spec: WorkloadPolicySpec;
  readonly commonOf: (container: string) => RuleVersion | undefined;
}

interface WantedRulesParts {
  readonly paths: PathInterner;
  readonly tables: Pick<AllowedTables, 'pathBytesMax'>;
  readonly lists: AllowLists;
  readonly entries: PolicyEntries;
}

export class WantedRules {
  readonly #paths: PathInterner;
  readonly #pathBytesMax: number;
  readonly #lists: AllowLists;
  readonly #entries: PolicyEntries;
  readonly #clock: ExceptionClock;

  constructor({ paths, tables, lists, entries }: WantedRulesParts, clock: ExceptionClock) {
    this.#paths = paths;
    this.#pathBytesMax = tables.pathBytesMax;
    this.#lists = lists;
    this.#entries = entries;
    this.#clock = clock;
  }

  /**
   * Compiles a new version of a policy, and stores the result in `entry`. The generator changes `entry` only after its
   * last pause, so other code never sees a half-compiled policy.
   */
  *setPolicy(entry: PolicyEntry, policy: WorkloadPolicy): Steps {
    const { spec } = policy;
    const { rules, error } = yield* this.#takeCommonRules(spec);
    const byName = new Map(rules.map(({ scope, version }) => [toDigestName(scope), version]));
    const commonOf = (container: string): RuleVersion | undefined => {
      const scope = commonScopeOf(spec, container);
      return scope && byName.get(toDigestName(scope));
    };
    const ofSubjects = yield* this.#takeSubjectRules(entry, { spec, commonOf }, () => entry.rules.subjects());
    entry.isManaged = managerOf(policy) !== undefined;
    entry.spec = spec;
    entry.obstacle = error;
    this.#entries.setWanted(entry, spec.mode, rules.concat(ofSubjects));
  }

  /**
   * Compiles the rules of a policy without its exceptions. Also returns an error if a path is too long for this kernel.
   */
  *#takeCommonRules(spec: WorkloadPolicySpec): Steps<{ rules: WantedRule[]; error: Error | undefined }> {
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
    // Check the paths of the exceptions now, so that a path that is too long is reported before a container needs it.
    for (const [index, { executables = {} }] of (spec.exceptions ?? []).entries()) {
      yield;
      const list = this.#lists.take(toListEntries(executables).paths);
      error ??= this.#checkPathLengths(list, `exceptions[${index}]`);
      this.#entries.releaseList(list);
    }
    return { rules, error };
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

  /**
   * Compiles the allow-list and mode, including exceptions, for each container that `listSubjects` returns. Containers
   * can start and end while this generator is paused. So it calls `listSubjects` repeatedly, and returns rules for
   * exactly the containers of the last call.
   */
  *#takeSubjectRules(
    entry: PolicyEntry,
    { spec, commonOf }: CompiledPolicy,
    listSubjects: () => readonly ExceptionSubject[],
  ): Steps<WantedRule[]> {
    const taken = new Map<string, WantedRule | undefined>();
    const listMissing = () => listSubjects().filter((subject) => !taken.has(subjectKey(subject)));
    for (let missing = listMissing(); missing.length > 0; missing = listMissing()) {
      for (const subject of missing) {
        yield;
        let version = commonOf(subject.container);
        if (hasExceptions(spec, subject)) version = yield* takeExceptionRule(this.#lists, spec, subject);
        else if (version !== undefined) this.#lists.share(version.list);
        taken.set(subjectKey(subject), version && { scope: { kind: 'subject', subject }, version });
      }
    }
    const present = new Set(listSubjects().map(subjectKey));
    const rules: WantedRule[] = [];
    for (const [key, rule] of taken) {
      if (rule === undefined) continue;
      if (present.has(key)) rules.push(rule);
      else this.#entries.releaseList(rule.version.list);
    }
    if (rules.some(({ version }) => version.resolution !== undefined)) this.#clock.watch(entry);
    return rules;
  }

  /** Recomputes the rules that the listed containers should have under the latest version of the policy. */
  *setSubjects(entry: PolicyEntry, listSubjects: () => readonly ExceptionSubject[]): Steps {
    const { spec, rules } = entry;
    if (spec === undefined) return;
    const commonOf = (container: string): RuleVersion | undefined => rules.common(container)?.wanted;
    for (const rule of yield* this.#takeSubjectRules(entry, { spec, commonOf }, listSubjects))
      this.#entries.setWantedRule(entry, rule);
  }
}
