import { describeCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { type FileState, INIT_FILE_WORDS } from '@runtime-enforcer/api/resources/file-state';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { earlier } from '@runtime-enforcer/api/schema/timestamp';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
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

/**
 * Formats what is known about an exec, such as its pods, caller and times, as labelled lines. The caller must escape
 * unprintable characters before printing.
 * @param injections the violations of the exec whose shell commands look like injections
 */
export function formatEvidence(
  { records, nearby }: ViolationEvidence,
  injections: readonly ViolationRecord[],
): Line[] {
  const [latest] = records;
  const distinct = (textOf: (record: ViolationRecord) => readonly string[] | string | undefined): Prose[] => {
    const texts = new Set(records.flatMap((record) => textOf(record) ?? []));
    return texts.size === 0 ? [] : [shortList([...texts], plugin`violations -o wide`)];
  };
  const facts = {
    Pods: distinct(({ podName }) => podName),
    Caller: distinct(({ caller }) => caller && describeCaller(caller)),
    File: distinct(describeFile),
    Count: [describeCounts(records)],
    'First seen': [describeStart(records)],
    'Last seen': [toSeconds(latest.lastObservedTimestamp)],
    Command: describeTexts(records),
    Suspected: describeInjections(injections),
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

function describeTexts(records: ViolationEvidence['records']): string[] {
  const texts = sumOverPods(records.filter((each) => each.arguments !== undefined));
  if (texts.length === 0) return isShell(records[0].executablePath) ? ['not recorded'] : [];
  return limit(texts.map((record) => `${formatArguments(record)} (${describeCounts([record])})`));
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
