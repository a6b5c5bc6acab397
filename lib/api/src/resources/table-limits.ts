// Checks that the shell commands of each container fit into the kernel's lookup table. The size of that table is known
// only after the commands have been compiled.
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

/** The shell commands of a policy, by where they are written. Each number is an index into `texts`. */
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
 * The exceptions with shell commands. `common` has those that apply to every pod. Each of `groups` has those for one
 * workload or image, which a pod can get in addition.
 */
interface ExceptionGroups {
  readonly common: readonly ShellException[];
  readonly groups: readonly (readonly ShellException[])[];
}

/**
 * The number of cached results. A policy is parsed again for every edit, and several times for one admission request.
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
  // Try the commands of all exceptions together first. They usually fit, and then no subset needs to be compiled.
  const ofAll = yield* findExcessiveList(joinLists(lists, { common: exceptions, groups: [[]] }), texts);
  return ofAll && (yield* findExcessiveList(joinLists(lists, groupBySubject(exceptions)), texts));
}

function* toShellLists({ rulesByContainer, defaultRules, exceptions = [] }: LimitedSpec): Steps<ShellLists> {
  const indexes = new Map<string, number>();
  const entriesOf = (holder: PolicyException | ContainerRules | undefined): number[] =>
    (holder?.executables?.allowedShellCommands ?? []).map((text) => {
      const index = indexes.get(text) ?? indexes.size;
      indexes.set(text, index);
      return index;
    });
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
 * Groups the exceptions that can apply to a container at the same time: those for its workload, and those for its
 * image. Checking every combination of a workload and an image would take quadratic time, so only the workload and the
 * image with the most shell commands are combined.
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

/** Yields the shell commands that each container would have, once for each group of exceptions. */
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
    const own = joined.get(container) ?? new Set();
    for (const entry of entries) own.add(entry);
    joined.set(container, own);
  }
  return joined;
}
