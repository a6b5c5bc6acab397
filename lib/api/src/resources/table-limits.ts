// Checks that the shell commands of each container fit into the kernel's lookup table. The size of that table is known
// only after the commands have been compiled. Not every combination of exceptions is checked (see `groupBySubject`).
import { hash } from 'node:crypto';
import { setNewest } from '../base/bounded-map.ts';
import type { Steps } from '../base/steps.ts';
import { repositoryOf } from '../schema/image-reference.ts';
import type { ContainerRules, RulesByContainer } from './container-rules.ts';
import type { PolicyException } from './policy-exception.ts';
import { type ExcessiveList, findExcessiveList, type JoinedShellCommands } from './shell-commands.ts';

export interface LimitedSpec {
  readonly rulesByContainer: RulesByContainer;
  readonly defaultRules?: ContainerRules;
  readonly exceptions?: readonly PolicyException[];
}

/**
 * A policy's `allowedShellCommands`, grouped by whether they are in `defaultRules`, a container or an exception.
 * `texts` holds each distinct command once, and the other fields hold indexes into `texts`.
 */
interface ShellLists {
  readonly texts: readonly string[];
  readonly ofDefaults: readonly number[];
  /** The commands of each container, including those that it inherits from `defaultRules`. */
  readonly ofContainers: readonly (readonly [container: string, entries: readonly number[]])[];
  readonly exceptions: readonly ShellException[];
}

interface ShellException {
  readonly workload: string | undefined;
  readonly image: string | undefined;
  readonly container: string | undefined;
  readonly entries: readonly number[];
}

/**
 * A policy's exceptions that list shell commands. `common` holds the exceptions that apply to every pod. Each item of
 * `groups` holds the further exceptions that apply to one workload, to one image, or to a pair of both.
 */
interface ExceptionGroups {
  readonly common: readonly ShellException[];
  readonly groups: readonly (readonly ShellException[])[];
}

/**
 * The most policies for which the result of checking the shell commands' size is cached. The cache helps because the
 * same commands are checked again after every edit of a policy, and several times during one admission request.
 */
const CACHED_VERDICTS = 256;
const verdicts = new Map<string, ExcessiveList | undefined>();

/** Returns the first list of shell commands that exceeds a limit. The returned field path is relative to `spec`. */
export function* findExcessiveTable(spec: LimitedSpec): Steps<ExcessiveList | undefined> {
  const lists = yield* toShellLists(spec);
  if (lists.texts.length === 0) return undefined;
  const key = hash('sha256', JSON.stringify(lists), 'base64');
  const verdict = verdicts.has(key) ? verdicts.get(key) : yield* judgeLists(lists);
  setNewest(verdicts, key, verdict, CACHED_VERDICTS);
  return verdict;
}

function* judgeLists(lists: ShellLists): Steps<ExcessiveList | undefined> {
  const { exceptions, texts } = lists;
  // First check the shell commands of all exceptions together. They usually fit the size limits, and then every smaller
  // combination of exceptions fits too and need not be compiled.
  const ofAll = yield* findExcessiveList(joinLists(lists, { common: exceptions, groups: [[]] }), texts);
  return ofAll && (yield* findExcessiveList(joinLists(lists, groupBySubject(exceptions)), texts));
}

function* toShellLists({ rulesByContainer, defaultRules, exceptions = [] }: LimitedSpec): Steps<ShellLists> {
  const indexes = new Map<string, number>();
  const entriesOf = (holder: PolicyException | ContainerRules | undefined): number[] =>
    (holder?.executables?.allowedShellCommands ?? []).map((text) => indexes.getOrInsert(text, indexes.size));
  const ofDefaults = entriesOf(defaultRules);
  const ofContainers = Array.from(rulesByContainer, ([container, rules]) => {
    const inherited = rules.extendsDefault === true ? ofDefaults : [];
    return [container, [...inherited, ...entriesOf(rules)]] as const;
  });
  const listing: ShellException[] = [];
  for (const exception of exceptions) {
    const { workload, image, container } = exception;
    const entries = entriesOf(exception);
    if (entries.length === 0) continue;
    listing.push({
      workload: workload && `${workload.kind}/${workload.name}`,
      image: image && repositoryOf(image),
      container,
      entries,
    });
    yield;
  }
  return { texts: [...indexes.keys()], ofDefaults, ofContainers, exceptions: listing };
}

/**
 * Returns the combinations of exceptions to check against the size limits: one group for each workload, and one for
 * each image. A container can get both kinds, but checking every pair would take quadratic time. So only one pair is
 * added, namely the workload and the image that have the most shell commands.
 */
function groupBySubject(exceptions: readonly ShellException[]): ExceptionGroups {
  const ofWorkloads = Map.groupBy(exceptions, ({ workload }) => workload);
  const ofImages = Map.groupBy(ofWorkloads.get(undefined) ?? [], ({ image }) => image);
  const common = ofImages.get(undefined) ?? [];
  ofWorkloads.delete(undefined);
  ofImages.delete(undefined);
  const largestPair = [...findLargest(ofWorkloads.values()), ...findLargest(ofImages.values())];
  return { common, groups: [...ofWorkloads.values(), ...ofImages.values(), largestPair] };
}

function findLargest(groups: Iterable<readonly ShellException[]>): readonly ShellException[] {
  const sizeOf = (group: readonly ShellException[]): number =>
    group.reduce((sum, { entries }) => sum + entries.length, 0);
  return [...groups].sort((one, other) => sizeOf(other) - sizeOf(one))[0] ?? [];
}

/**
 * For each group of exceptions and each container, yields all shell commands that the container would be allowed if
 * that group applied to it.
 */
function* joinLists(
  { ofDefaults, ofContainers }: ShellLists,
  { common, groups }: ExceptionGroups,
): Generator<JoinedShellCommands> {
  const written = new Map(ofContainers);
  const ofCommon = joinByContainer(common);
  for (const group of groups) {
    const ofGroup = joinByContainer(group);
    for (const container of new Set([undefined, ...written.keys(), ...ofCommon.keys(), ...ofGroup.keys()])) {
      const own = container === undefined ? undefined : written.get(container);
      const entries = new Set(own ?? ofDefaults);
      const fitting = [ofCommon, ofGroup].flatMap((each) => [each.get(undefined), each.get(container)]);
      for (const added of fitting) for (const entry of added ?? []) entries.add(entry);
      const place = own === undefined ? ['defaultRules'] : ['rulesByContainer', container ?? ''];
      const isExcepted = fitting.some((added) => added !== undefined);
      yield { entries, at: isExcepted ? ['exceptions'] : [...place, 'executables', 'allowedShellCommands'] };
    }
  }
}

/** Collects the exceptions' shell commands by container name. Those for all containers are under `undefined`. */
function joinByContainer(
  exceptions: readonly ShellException[],
): ReadonlyMap<string | undefined, ReadonlySet<number>> {
  const joined = new Map<string | undefined, Set<number>>();
  for (const { container, entries } of exceptions) {
    const own = joined.getOrInsertComputed(container, () => new Set());
    for (const entry of entries) own.add(entry);
  }
  return joined;
}
