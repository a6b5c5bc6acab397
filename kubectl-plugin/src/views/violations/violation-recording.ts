import { type CountedExec, toRecordScope } from '@runtime-enforcer/api/learning/simulation';
import { MAX_PATH_TEXT_CHARACTERS } from '@runtime-enforcer/api/paths/executable-path';
import {
  fileUseOf,
  recordedFacts,
  violationVariant,
  type Violation,
} from '@runtime-enforcer/api/resources/violation';
import { formatFieldError, quote } from '@runtime-enforcer/api/schema/field-error';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { decodeText } from '@runtime-enforcer/api/schema/text-file';
import { isObject, parseWith } from '@runtime-enforcer/api/schema/validators';
import { textOf, unchecked, type Unchecked } from '../../base/kube-types.ts';
import { PluginError } from '../../base/plugin-error.ts';

const SOURCES =
  'Set --recorded to the word "violations" or "proposal", or to a file that holds the violation log of an agent or the output of "violations -o json".';

interface Entry {
  /** The position of the entry for error messages: `FILE:LINE`, or `FILE[INDEX]` in a JSON array. */
  readonly place: string;
  readonly json: unknown;
}

/**
 * Parses a file of violations: either the agent's log in JSON lines, or the array that `violations -o json` prints.
 * Entries without an `executablePath` are skipped. The agent's counts are cumulative, so its last line for each
 * violation wins. An exec that violates several policies counts once.
 * @param policy if given, the entries of other policies are skipped. An empty namespace matches any namespace.
 */
export function readRecording(
  file: string,
  content: Buffer,
  policy?: { readonly namespace: string; readonly name: string },
  note?: (line: string) => void,
): readonly CountedExec[] {
  const execs = new Map<string, RecordedLine>();
  const entries = readEntries(escapeUnprintable(file), content);
  let violations = 0;
  for (const { place, json } of entries) {
    const entry = unchecked<Violation & { policy: string }>(json);
    const executablePath = textOf(entry.executablePath);
    if (executablePath === '') continue;
    violations++;
    const containerName = textOf(entry.containerName).trim();
    if (containerName === '') throw new PluginError(`${place}: containerName is missing`);
    if (executablePath.length > 2 * MAX_PATH_TEXT_CHARACTERS)
      throw new PluginError(`${place}: executablePath is too long`);
    if (!isDnsLabel(containerName))
      note?.(`warning: ${place}: containerName ${quote(containerName)} is not a container's name`);
    const policyName = textOf(entry.policyName ?? entry.policy);
    if (isOther(policy?.name, policyName) || isOther(policy?.namespace, textOf(entry.namespace))) continue;
    const occurrences = readOccurrences(entry, place, note);
    const known = readFacts(entry, place);
    const container =
      textOf(entry.containerId) || (entry.podName ? [entry.namespace, entry.podName, containerName] : place);
    const fileKey = JSON.stringify([container, executablePath, fileUseOf(known)]);
    const exec = {
      containerName,
      executablePath,
      occurrences,
      ...known,
      ...toRecordScope({
        podName: textOf(entry.podName),
        workloadKind: textOf(entry.workloadKind),
        workloadName: textOf(entry.workloadName),
        image: textOf(entry.image),
      }),
    };
    // The agent logs a violation again when its count grows, so a later line must replace the earlier one. An entry
    // without a container ID cannot be matched with an earlier one, and is kept separately.
    const key = entry.containerId
      ? JSON.stringify([fileKey, policyName, entry.action, ...violationVariant(known)])
      : place;
    execs.set(key, { fileKey, policyName, exec });
  }
  if (entries.length === 0) note?.(`warning: ${escapeUnprintable(file)} is empty`);
  else if (violations === 0) note?.(`warning: no entry of ${escapeUnprintable(file)} has an executablePath`);
  return onePolicyPerFile([...execs.values()]);
}

type Line = Unchecked<Violation & { policy: string }>;

interface RecordedLine {
  /** Identifies the container, the path, and how the file was used, for example as a program or as a library. */
  readonly fileKey: string;
  readonly policyName: string;
  readonly exec: CountedExec;
}

function readOccurrences(
  { occurrences }: Line,
  place: string,
  note: ((line: string) => void) | undefined,
): number {
  if (occurrences === undefined) return 1;
  const count = Number(textOf(occurrences));
  if (Number.isSafeInteger(count) && count > 0) return count;
  note?.(`warning: ${place}: occurrences is not a positive whole number; the line counts once`);
  return 1;
}

/**
 * Parses the optional fields of an entry, treating an empty field as absent. Throws a PluginError if one is invalid.
 */
function readFacts(line: Line, place: string) {
  const fields = Object.entries(line).filter(([, value]) => Boolean(value));
  const facts = parseWith(recordedFacts, Object.fromEntries(fields));
  if (!facts.ok) throw new PluginError(`${place}: ${facts.errors.map(formatFieldError).join('; ')}`);
  return facts.value;
}

/**
 * Keeps only one policy's log lines for each use of a file in a container. The agent logs an exec once for each
 * policy that it violates, so the exec would otherwise count several times. The policy whose line has a
 * `fileState` is preferred, and then the policy with the highest count.
 */
function onePolicyPerFile(lines: readonly RecordedLine[]): CountedExec[] {
  const bestLast = lines.toSorted(
    ({ exec: one }, { exec: other }) =>
      Number('fileState' in one) - Number('fileState' in other) || one.occurrences - other.occurrences,
  );
  const chosen = new Map(bestLast.map(({ fileKey, policyName }) => [fileKey, policyName]));
  return lines
    .filter(({ fileKey, policyName }) => chosen.get(fileKey) === policyName)
    .map(({ exec }) => exec);
}

function readEntries(file: string, content: Buffer): readonly Entry[] {
  const { text, error } = decodeText(content);
  if (error) throw new PluginError(`${file}:${error.line}: ${error.message}`, 'save it as UTF-8');
  const entries = text.trimStart().startsWith('[')
    ? [parseJson(text, `${file}: the file is not a JSON array`)]
        .flat()
        .map((json, index) => ({ place: `${file}[${index}]`, json }))
    : text.split('\n').flatMap((line, index) => {
        const place = `${file}:${index + 1}`;
        const problem = `${place}: the line is not JSON; expected one object per line`;
        return line.trim() === ''
          ? []
          : [{ place, json: parseJson(withoutCellQuotes(line.trim()), problem) }];
      });
  const odd = entries.find(({ json }) => !isObject(json));
  if (odd !== undefined) throw new PluginError(`${odd.place}: the entry is not a JSON object`, SOURCES);
  return entries;
}

function parseJson(text: string, problem: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new PluginError(problem, SOURCES, { cause });
  }
}

function isOther(wanted: string | undefined, given: string): boolean {
  return wanted !== undefined && wanted !== '' && given !== '' && given !== wanted;
}

/**
 * Undoes the quoting that a spreadsheet adds when it saves a line as a CSV cell: outer quotes, and doubled inner ones.
 */
function withoutCellQuotes(line: string): string {
  return /^"(\{"".*\})"[,;]*$/.exec(line)?.[1]?.replaceAll('""', '"') ?? line;
}
