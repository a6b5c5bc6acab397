// Encodes and decodes the reports that an agent sends to the controller. Decoding validates each report and limits its
// size, because an agent may be faulty or compromised.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { EXEC_ORIGINS } from '@runtime-enforcer/api/resources/exec-origin';
import { parsePolicyKey, toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { fieldError, formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { MAX_HOOK_COMMANDS } from '@runtime-enforcer/api/resources/limits';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import {
  isObject,
  parseWith,
  mapped,
  object,
  text,
  type Check,
} from '@runtime-enforcer/api/schema/validators';
import { toExecFacts, violation, type ExecFacts } from '@runtime-enforcer/api/resources/violation';
import { observation, hookCommandList } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type {
  WireNodeState,
  WireObservationEntry,
  WirePolicyPage,
  WireReport,
  WireViolationEntry,
  WireViolationPage,
  WireViolationRecord,
  WireObservation,
} from './gen/messages.ts';
import {
  createMappedCodec,
  type MessageCodec,
  eachField,
  startOfField,
  timestampFromWire,
  timestampToWire,
  wireText,
  type WireLong,
} from './message-codec.ts';
import { toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { cursorFromWire, cursorToWire } from './cursor-codec.ts';
import { policiesFromWire, policiesToWire, summaryFromWire, summaryToWire } from './policy-codec.ts';
import { type PolicyEntryPool, createPolicyEntryPool, type PolicyPageEntries } from './policy-entry-pool.ts';
import {
  type NodeReport,
  type NodeState,
  type ReportedEntry,
  type ReportedPage,
  type ReportedPolicies,
  type ReportedPolicy,
  type ReportedViolation,
} from './reported.ts';

/** The protobuf form of a page of violations, or of a page of learned programs (observations). */
type WirePage<Entry> = Omit<WireViolationPage, 'entries'> & { readonly entries: readonly Entry[] };

/** Each string in the state of a node is truncated to this length. */
const MAX_NODE_TEXT_CHARACTERS = 1024;
/** The length limit for each JSON field of a learned program. {@link parseJsonField} does not parse a longer field. */
const MAX_JSON_CHARACTERS = 32 * 1024;
/** The most validation errors that are kept for one page. Further invalid entries are only counted. */
const MAX_REJECTIONS = 5;

const MESSAGE = 'runtimeenforcer.agent.v1.Report';
/** The protobuf field number of `Report.policies`. `ENTRY_FIELD` is the number of `PolicyPage.policies`. */
const POLICIES_FIELD = 2;
const ENTRY_FIELD = 3;
/** The protobuf field numbers of `violations`, `observations` and `summary` in a Report. */
const OTHER_PAGE_FIELDS: ReadonlySet<number> = new Set([3, 4, 5]);
/**
 * The most protobuf fields that the pages in one report from an agent may have in total. Each entry of a page counts as
 * one field. Without this limit, a small message could use up much memory, because two encoded bytes can decode to an
 * object of hundreds of bytes. A correct agent stays far below the limit.
 */
const MAX_PAGE_FIELDS = 10_000;

const codec = createMappedCodec(MESSAGE, reportToWire, reportFromWire, { isExact: true });
const policiesCodec = createMappedCodec(
  'runtimeenforcer.agent.v1.PolicyPage',
  policyPageToWire,
  policyPageFromWire,
);

/** The codec for the message `Report` of proto/agent.proto. */
export const reportCodec: MessageCodec<NodeReport> = {
  encode: (report) => codec.encode(report),
  decode: (bytes) => readReport(bytes, createPolicyEntryPool()),
};

/**
 * Decodes and validates an agent's report.
 *
 * @param pool the cache of decoded policy states, which avoids decoding equal states again
 * @throws Error if `bytes` are not a valid Report message
 */
export function readReport(bytes: Uint8Array, pool: PolicyEntryPool): NodeReport {
  try {
    const others: Uint8Array[] = [];
    const pages: Uint8Array[] = [];
    eachField(bytes, (number, start, content, end) => {
      if (number === POLICIES_FIELD) pages.push(bytes.subarray(content, end));
      else others.push(bytes.subarray(start, end));
    });
    const rest = joined(others);
    const fields = countOtherPageFields(rest);
    const report = codec.decode(rest);
    if (pages.length === 0) return report;
    return { ...report, policies: readPolicies(joined(pages), pool, fields) };
  } catch (cause) {
    throw new Error(`${bytes.length} bytes are not a valid ${MESSAGE} message`, { cause });
  }
}

function countOtherPageFields(report: Uint8Array): number {
  let fields = 0;
  eachField(report, (number, _start, content, end) => {
    if (OTHER_PAGE_FIELDS.has(number)) fields = countFields(report.subarray(content, end), fields);
  });
  return fields;
}

/** Returns `count` plus the number of protobuf fields in a page. Throws if the sum exceeds `MAX_PAGE_FIELDS`. */
function countFields(page: Uint8Array, count: number): number {
  let fields = count;
  eachField(page, () => {
    if (++fields > MAX_PAGE_FIELDS) throw new Error(`the report has more than ${MAX_PAGE_FIELDS} entries`);
  });
  return fields;
}

function readPolicies(page: Buffer, pool: PolicyEntryPool, before: number): ReportedPolicies {
  // The page of policy states starts with a cursor, which differs between nodes. The rest is often equal on many nodes,
  // so it is split off and looked up in the cache.
  const at = startOfField(page, ENTRY_FIELD);
  const [head, entries] = [page.subarray(0, at), page.subarray(at)];
  const fields = countFields(head, before);
  const { policies, others } = pool.takePage(entries, () => {
    countFields(entries, fields);
    return readEntries(entries, pool);
  });
  return { ...policiesCodec.decode(Buffer.concat([head, others])), policies };
}

/**
 * Decodes one page of the policy states that an agent reports. Each state is decoded separately, so that an equal state
 * can be taken from the cache `pool`. `policiesCodec` is made for whole pages, but can decode a single state too,
 * because the bytes of one protobuf field are themselves a valid message.
 */
function readEntries(page: Buffer, pool: PolicyEntryPool): PolicyPageEntries {
  const others: Uint8Array[] = [];
  const policies = new Map<string, ReportedPolicy>();
  eachField(page, (number, start, _, end) => {
    if (number !== ENTRY_FIELD) {
      others.push(page.subarray(start, end));
      return;
    }
    const entry = pool.take(page.toString('latin1', start, end), () => {
      const [only] = policiesCodec.decode(page.subarray(start, end)).policies;
      return only;
    });
    if (entry !== undefined) policies.set(entry[0], entry[1]);
  });
  return { policies, others: Buffer.concat(others) };
}

function joined(parts: readonly Uint8Array[]): Buffer {
  const [first] = parts;
  if (first === undefined || parts.length > 1) return Buffer.concat(parts);
  return Buffer.from(first.buffer, first.byteOffset, first.byteLength);
}

function reportToWire({ node, policies, summary, violations, observations }: NodeReport): WireReport {
  return {
    node: node === undefined ? null : nodeToWire(node),
    policies: policies === undefined ? null : policyPageToWire(policies),
    summary: summary === undefined ? null : summaryToWire(summary),
    violations:
      violations === undefined
        ? null
        : pageToWire(violations, ({ sequence, value, previousCount }) => ({
            sequence,
            violation: violationToWire(value),
            previousOccurrences: previousCount,
          })),
    observations:
      observations === undefined
        ? null
        : pageToWire(observations, ({ sequence, value, previousCount }) => ({
            sequence,
            observation: observationToWire(value),
            previousCount,
          })),
  };
}

/** Converts a decoded report, except for its page of policies, which `readPolicies` decodes separately. */
function reportFromWire({ node, summary, violations, observations }: WireReport): NodeReport {
  const report: Writable<NodeReport> = {};
  if (node) report.node = nodeFromWire(node);
  if (summary) report.summary = summaryFromWire(summary);
  if (violations) report.violations = pageFromWire(violations, violationEntryFromWire);
  if (observations) report.observations = pageFromWire(observations, observationEntryFromWire);
  return report;
}

function nodeToWire(node: NodeState): WireNodeState {
  return { ...boundedTexts(node), startedAt: timestampToWire(node.startedAt) };
}

function nodeFromWire(node: WireNodeState): NodeState {
  return boundedTexts({ ...node, startedAt: timestampFromWire(node.startedAt) });
}

function boundedTexts<T extends NodeState>(node: T): T {
  const bounded = Object.entries(node).map(([key, value]: [string, unknown]) => [
    key,
    typeof value === 'string' ? wireText(value.slice(0, MAX_NODE_TEXT_CHARACTERS)) : value,
  ]);
  return Object.fromEntries(bounded) as T;
}

function policyPageToWire({ cursor, resync, policies, removed, more }: ReportedPolicies): WirePolicyPage {
  return {
    cursor: cursorToWire(cursor),
    resync,
    policies: policiesToWire(policies),
    removed: removed.map(wireText),
    more,
  };
}

function policyPageFromWire({ cursor, resync, policies, removed, more }: WirePolicyPage): ReportedPolicies {
  return { cursor: cursorFromWire(cursor), resync, policies: policiesFromWire(policies), removed, more };
}

function pageToWire<T, E>(
  { cursor, resync, entries, more }: ReportedPage<T>,
  entryToWire: (entry: ReportedEntry<T>) => E,
): WirePage<E> {
  return { cursor: cursorToWire(cursor), resync, entries: entries.map(entryToWire), more };
}

function pageFromWire<T, E>(
  { cursor, resync, entries, more }: WirePage<E>,
  entryFromWire: (entry: E) => Parsed<ReportedEntry<T>>,
): ReportedPage<T> {
  const accepted: ReportedEntry<T>[] = [];
  const rejections: string[] = [];
  let rejected = 0;
  for (const entry of entries) {
    const parsed = entryFromWire(entry);
    if (parsed.ok) accepted.push(parsed.value);
    else if (++rejected <= MAX_REJECTIONS) rejections.push(parsed.errors.map(formatFieldError).join('; '));
  }
  return { cursor: cursorFromWire(cursor), resync, entries: accepted, more, rejected, rejections };
}

function violationEntryFromWire(entry: WireViolationEntry): Parsed<ReportedEntry<ReportedViolation>> {
  if (entry.violation === null) return invalid('violation', 'it is missing', 'the violation');
  const parsed = violationFromWire(entry.violation);
  return entryOf(parsed, ({ occurrences }) => occurrences, entry.sequence, entry.previousOccurrences);
}

function observationEntryFromWire(entry: WireObservationEntry): Parsed<ReportedEntry<NodeObservation>> {
  if (entry.observation === null) return invalid('observation', 'it is missing', 'the observation');
  const { sequence, previousCount } = entry;
  return entryOf(observationFromWire(entry.observation), ({ count }) => count, sequence, previousCount);
}

function entryOf<T>(
  parsed: Parsed<T>,
  countOf: (value: T) => number,
  sequence: WireLong,
  previous: WireLong,
): Parsed<ReportedEntry<T>> {
  if (!parsed.ok) return parsed;
  const { value } = parsed;
  const previousCount = Number(previous);
  if (previousCount > countOf(value)) {
    const message = `the previous entry counted ${previousCount}, and this one counts ${countOf(value)}`;
    return invalid('previous', message, 'a count that does not decrease');
  }
  const number = Number(sequence);
  // The sequence number is stored in a policy's status. If it is out of range, the API server could reject that status,
  // and with it the violations of all other agents.
  if (!Number.isSafeInteger(number))
    return invalid('sequence', `${sequence} is out of range`, 'a sequence number');
  return { ok: true, value: { sequence: number, value, previousCount } };
}

function invalid(field: string, message: string, expected: string): Parsed<never> {
  return { ok: false, errors: [fieldError([field], { message, expected })] };
}

function violationToWire(reported: ReportedViolation): WireViolationRecord {
  const { namespace, policyName, uid } = reported;
  const wire: WireViolationRecord = {
    timestamp: timestampToWire(reported.lastObservedTimestamp),
    podName: wireText(reported.podName),
    containerName: wireText(reported.containerName),
    executablePath: wireText(reported.executablePath),
    nodeName: wireText(reported.nodeName),
    action: reported.action,
    policyName: wireText(toPolicyKey({ namespace, name: policyName })),
    workloadName: wireText(reported.workloadName ?? ''),
    workloadKind: wireText(reported.workloadKind ?? ''),
    occurrences: reported.occurrences,
    firstObserved: timestampToWire(reported.firstObservedTimestamp),
    pid: reported.pid ?? 0,
    parentName: wireText(reported.parentName ?? ''),
    containerId: wireText(reported.containerId ?? ''),
    image: wireText(reported.image ?? ''),
    overflow: reported.overflow ?? false,
    arguments: [],
    ...(toExecFacts(reported) satisfies Partial<Pick<WireViolationRecord, keyof ExecFacts>>),
  };
  return uid === undefined ? wire : { ...wire, uid };
}

/**
 * Converts a received violation and validates it against the limits in lib/api. If a newer agent sends a `reason` or an
 * `origin` that this version does not know, that field is dropped and the violation still counts.
 */
function violationFromWire(wire: WireViolationRecord): Parsed<ReportedViolation> {
  const { namespace, name: policyName } = parsePolicyKey(wire.policyName);
  const fields: Record<string, unknown> = {
    namespace,
    policyName,
    podName: wire.podName,
    containerName: wire.containerName,
    executablePath: wire.executablePath,
    nodeName: wire.nodeName,
    action: wire.action,
    occurrences: Number(wire.occurrences),
    firstObservedTimestamp: timestampFromWire(wire.firstObserved),
    lastObservedTimestamp: timestampFromWire(wire.timestamp),
    ...toExecFacts(wire),
  };
  // In the protobuf message, an empty string or the pid 0 means that the field is absent.
  for (const name of ['workloadName', 'workloadKind', 'parentName', 'containerId', 'image'] as const) {
    if (wire[name] !== '') fields[name] = wire[name];
  }
  if (wire.pid !== 0) fields['pid'] = wire.pid;
  if (wire.uid !== undefined) fields['uid'] = wire.uid;
  const checked = parseWith(violation, fields);
  if (!checked.ok || !wire.overflow) return checked;
  return { ok: true, value: { ...checked.value, overflow: true } };
}

function ifSet(key: string, value: string): Record<string, string> {
  return value === '' ? {} : { [key]: value };
}

const objectName = text({ max: 253 });

const nodeObservation: Check<NodeObservation> = mapped(
  object(
    { namespace: objectName, proposal: objectName, observation },
    { proposalUid: objectName, hookCommands: hookCommandList },
  ),
  ({ observation: observed, ...rest }) => ({ ...rest, ...observed }),
);

function observationToWire(observed: NodeObservation): WireObservation {
  return {
    namespace: wireText(observed.namespace),
    proposal: wireText(observed.proposal),
    proposalUid: wireText(observed.proposalUid ?? ''),
    containerName: wireText(observed.containerName),
    executablePath: observed.executablePath,
    count: observed.count,
    firstSeen: timestampToWire(observed.firstSeen),
    lastSeen: timestampToWire(observed.lastSeen),
    origins: observed.origins,
    pods: observed.pods.map(wireText),
    nodes: observed.nodes.map(wireText),
    images: (observed.images ?? []).map(wireText),
    firstProcess: observed.firstProcess ?? false,
    foreignRoot: observed.foreignRoot ?? false,
    hookCommands: (observed.hookCommands ?? []).map(({ command }) => wireText(command)),
    hookPaths: (observed.hookCommands ?? []).map(({ executablePath = '' }) => executablePath),
    callers: observed.callers
      ? JSON.stringify(observed.callers.map(({ scripts: _own, ...call }) => call))
      : '',
    scripts: observed.callers?.some(({ scripts }) => scripts)
      ? JSON.stringify(observed.callers.map(({ scripts }) => scripts))
      : '',
    shellStarts: observed.shellStarts ? JSON.stringify(observed.shellStarts) : '',
    ...loadsToWire(observed.loads),
    fileState: observed.fileState ?? '',
    readOnlyVolume: observed.readOnlyVolume ?? false,
    initFile: observed.initFile ?? '',
    processes: observed.processes ? JSON.stringify(observed.processes) : '',
  };
}

function loadsToWire(loads: NodeObservation['loads']): Pick<WireObservation, 'loads' | 'loadFacts'> {
  if (loads === undefined) return { loads: '', loadFacts: '' };
  const files = loads.files?.map(({ initFile: _initFile, sharedMapping: _shared, ...file }) => file);
  const facts = loads.files?.map(({ initFile, sharedMapping }) => ({ initFile, sharedMapping }));
  return { loads: JSON.stringify({ ...loads, files }), loadFacts: facts ? JSON.stringify(facts) : '' };
}

/** Converts a received record of a learned program, and validates it against the limits in lib/api. */
function observationFromWire(wire: WireObservation): Parsed<NodeObservation> {
  const {
    namespace,
    proposal,
    containerName,
    executablePath,
    pods,
    nodes,
    images,
    firstProcess,
    foreignRoot,
  } = wire;
  const hookCommands = wire.hookCommands
    .slice(0, MAX_HOOK_COMMANDS)
    .map((command, index) => ({ command, ...ifSet('executablePath', wire.hookPaths[index] ?? '') }));
  const observation: Record<string, unknown> = {
    containerName,
    executablePath,
    count: Number(wire.count),
    firstSeen: timestampFromWire(wire.firstSeen),
    lastSeen: timestampFromWire(wire.lastSeen),
    origins: wire.origins.filter((origin) => EXEC_ORIGINS.some((known) => known === origin)),
    pods,
    nodes,
    callers: withScripts(parseJsonField(wire.callers), parseJsonField(wire.scripts)),
    shellStarts: parseJsonField(wire.shellStarts),
    loads: withLoadFacts(parseJsonField(wire.loads), parseJsonField(wire.loadFacts)),
    ...toFileFacts({
      fileState: wire.fileState,
      readOnlyVolume: wire.readOnlyVolume,
      initFile: wire.initFile,
    }),
    processes: parseJsonField(wire.processes),
  };
  if (images.length > 0) observation['images'] = images;
  if (firstProcess) observation['firstProcess'] = true;
  if (foreignRoot) observation['foreignRoot'] = true;
  const fields = { namespace, proposal, ...ifSet('proposalUid', wire.proposalUid), observation };
  return parseWith(nodeObservation, hookCommands.length > 0 ? { ...fields, hookCommands } : fields);
}

function withScripts(callers: unknown, scripts: unknown): unknown {
  if (!Array.isArray(callers) || !Array.isArray(scripts)) return callers;
  return callers.map((call: object, index) =>
    scripts[index] ? { ...call, scripts: scripts[index] as unknown } : call,
  );
}

function withLoadFacts(loads: unknown, facts: unknown): unknown {
  if (!isObject(loads) || !Array.isArray(loads['files']) || !Array.isArray(facts)) return loads;
  const files = loads['files'].map((file: object, index) => ({
    ...file,
    ...toFileFacts(Object(facts[index]) as object),
  }));
  return { ...loads, files };
}

/**
 * Parses a field that holds JSON. Returns undefined if the field is empty, and null if the JSON is invalid or too long.
 * Null makes the later validation reject the entry, except in `scripts` and `loadFacts`, which are then ignored.
 */
function parseJsonField(json: string): unknown {
  if (json === '') return undefined;
  try {
    return json.length > MAX_JSON_CHARACTERS ? null : JSON.parse(json);
  } catch {
    return null;
  }
}
