import { describeCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { type FileState, INIT_FILE_WORDS } from '@runtime-enforcer/api/resources/file-state';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { earlier } from '@runtime-enforcer/api/schema/timestamp';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { structureOf, toShellCommand } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import { firstMsOf } from '@runtime-enforcer/api/status/violations/violation-rows';
import { formatAge, toTimestamp } from '../../base/duration.ts';
import { groupsOf } from '../../base/groups.ts';
import type { ImageHistory } from '../../model/release-history.ts';
import { plugin } from '../../base/command.ts';
import { type Prose, prose } from '../../base/prose.ts';
import { sumOverPods, type ViolationEvidence } from '../../evidence/violation-evidence.ts';
import type { Line } from '../../base/line.ts';
import { counted, shortList } from '../../output/named.ts';
import { formatArguments } from '../../base/shell-word.ts';
import { describeExecutable } from './violation-table.ts';

/** The most shell commands, and the most nearby violations, that are shown. A further line counts the rest. */
const SHOWN_LINES = 5;
const WITH_ARGUMENTS = new Set(['Command', 'Also tried']);

const FILE_STATES: ReadonlyMap<string, string> = new Map<FileState, string>([
  ['Image', 'an unchanged file of the image'],
  ['Volume', 'on a volume'],
  ['Created', 'created in the container'],
  ['Modified', 'changed in the container'],
  ['Metadata', 'its mode, owner or name was changed in the container'],
]);

/** What `explain` knows about an exec in addition to its violations. */
export interface Circumstances {
  /** The violations of the exec whose shell commands look like injections. */
  readonly injections: readonly ViolationRecord[];
  readonly imageHistory: ImageHistory | undefined;
  /** Says how to pause the denials. It is empty if a pause would not help. */
  readonly pause: readonly Prose[];
}

/**
 * Formats what is known about an exec, such as its pods, caller and times, as labelled lines. What a person on call
 * needs comes first. The caller must escape unprintable characters before printing.
 */
export function formatEvidence({ records, nearby }: ViolationEvidence, circumstances: Circumstances): Line[] {
  const { injections, imageHistory, pause } = circumstances;
  const [latest] = records;
  const distinct = (textOf: (record: ViolationRecord) => readonly string[] | string | undefined): Prose[] => {
    const texts = new Set(records.flatMap((record) => textOf(record) ?? []));
    return texts.size === 0 ? [] : [shortList([...texts], plugin`violations -o wide`)];
  };
  const facts = {
    Image: imageHistory === undefined ? [] : [describeImage(imageHistory, records)],
    Command: describeTexts(records, circumstances),
    Suspected: describeInjections(injections),
    Pause: pause,
    Pods: distinct(({ podName }) => podName),
    Caller: distinct(({ caller }) => caller && describeCaller(caller)),
    File: distinct(describeFile),
    Count: [describeCounts(records)],
    'First seen': [describeStart(records)],
    'Last seen': [toSeconds(latest.lastObservedTimestamp)],
    'Likely user': distinct(({ matchedUsers }) => matchedUsers),
    'Also tried': nearby.length === 0 ? ['no other violation at that time'] : describeNearby(nearby),
  };
  const width = Math.max(...Object.keys(facts).map((name) => name.length)) + 2;
  return Object.entries(facts).flatMap(([name, lines]) =>
    lines.map((text, index) => {
      const label = (index === 0 ? `${name}:` : '').padEnd(width);
      return WITH_ARGUMENTS.has(name) ? { verbatim: prose`${label}${text}` } : { label, text };
    }),
  );
}

/**
 * Formats the other violations that the same containers had around that time, one per line. The caller must escape
 * unprintable characters before printing.
 */
export function describeNearby(nearby: readonly ViolationRecord[]): string[] {
  return limit(
    nearby.map((record) => {
      const { caller, firstObservedTimestamp } = record;
      const text = record.arguments === undefined ? '' : ` (${formatArguments(record)})`;
      const by = caller === undefined ? '' : ` by ${describeCaller(caller)}`;
      return `${toSeconds(firstObservedTimestamp)} ${describeExecutable(record)}${text}${by}: ${describeCounts([record])}`;
    }),
  );
}

function describeStart(records: readonly ViolationRecord[]): string {
  return toSeconds(
    records.map((each) => each.firstObservedTimestamp).reduce((one, other) => earlier(one, other)),
  );
}

/** Says when and where a suspected injection began. The usual commands of the same shell can be much older. */
function describeInjections(injections: readonly ViolationRecord[]): Prose[] {
  if (injections.length === 0) return [];
  const pods = shortList([...new Set(injections.map(({ podName }) => podName))], plugin`violations -o wide`);
  return [prose`an injection, first seen at ${describeStart(injections)}, in ${pods}`];
}

function describeFile(record: ViolationRecord): string | undefined {
  const { fileState, readOnlyVolume, initFile, sharedMapping } = record;
  if (fileState === undefined) return undefined;
  if (sharedMapping === true) return 'a memory file, mapped shared';
  const words = readOnlyVolume === true ? 'on a read-only volume' : FILE_STATES.get(fileState);
  if (words === undefined) return fileState;
  return `${[words, initFile && INIT_FILE_WORDS[initFile]].filter(Boolean).join(', ')} (${fileState})`;
}

/** Counts the execs of these violations by outcome, such as "denied 3 times, ran 1 time". */
function describeCounts(records: readonly ViolationRecord[]): string {
  const counts = Array.from(Map.groupBy(records, outcomeOf), ([outcome, some]) => {
    const count = some.reduce((sum, { occurrences }) => sum + occurrences, 0);
    return `${outcome} ${counted(count, 'time')}`;
  });
  return counts.join(', ');
}

/** Says when the container got its image, and how long after that the exec was first a violation with that image. */
function describeImage(
  { image, sinceMs, previous }: ImageHistory,
  records: readonly ViolationRecord[],
): string {
  const since = toTimestamp(new Date(sinceMs));
  if (previous === undefined) return `${image}, since ${since} or longer. No earlier image is known.`;
  const change = `${image}, which replaced ${previous} at ${since}.`;
  const times = records.map(firstMsOf).filter((firstMs) => firstMs >= sinceMs);
  if (times.length === 0) return `${change} All of these violations began before that.`;
  const which = times.length === records.length ? 'The first violation' : 'The first new violation';
  return `${change} ${which} came ${formatAge(Math.min(...times) - sinceMs)} later.`;
}

/**
 * Lists the recorded commands. Suspected injections have their own limit, so that other commands cannot hide them.
 * Commands that differ from an earlier line only in their values come last.
 */
function describeTexts(
  records: ViolationEvidence['records'],
  { injections, imageHistory }: Circumstances,
): string[] {
  const texts = sumOverPods(records.filter((each) => each.arguments !== undefined));
  if (texts.length === 0) return isShell(records[0].executablePath) ? ['not recorded'] : [];
  const injected = new Set(injections.map(formatArguments));
  const describe = (record: ViolationRecord): string => {
    const remarks = [describeCounts([record])];
    if (injected.has(formatArguments(record))) remarks.push('may be an injection');
    else if (imageHistory?.previous !== undefined && firstMsOf(record) >= imageHistory.sinceMs)
      remarks.push('new since this image');
    return `${formatArguments(record)} (${remarks.join(', ')})`;
  };
  const { suspected = [], others = [] } = Object.groupBy(texts, (each) =>
    injected.has(formatArguments(each)) ? 'suspected' : 'others',
  );
  const byShape = groupsOf(others, (each) => {
    const command = toShellCommand(each);
    return command === undefined ? '' : structureOf(command).shape;
  });
  const ordered = [...byShape.map(([first]) => first), ...byShape.flatMap((similar) => similar.slice(1))];
  return [...limit(suspected.map(describe)), ...limit(ordered.map(describe))];
}

function limit(lines: readonly string[]): string[] {
  const more = lines.length - SHOWN_LINES;
  return more > 0
    ? [...lines.slice(0, SHOWN_LINES), `and ${more} more, which the command "violations" lists`]
    : [...lines];
}

function toSeconds(time: string): string {
  return time.replace(/\.\d+/, '');
}
