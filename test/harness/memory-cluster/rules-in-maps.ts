// Reads from the maps of a node what its kernel program would enforce. Nothing here sees a policy or the agent's state.

import { readSlot, slotsOf, type PolicySlot } from '@runtime-enforcer/agent/containers/slot-entry';
import { readU64, u32, viewOf } from '@runtime-enforcer/agent/kernel/bytes';
import {
  AllowedFlag,
  COMMAND_END_BYTE,
  COMMAND_PREFIX_END_BYTE,
  PolicyFlag,
  POLICY_FLAGS_SHIFT,
  PROGRAM_COMMAND_MARK_BYTE,
  RUNTIME_COMMAND_MARK_BYTE,
  SHELL_NAME_MARK_BYTE,
} from '@runtime-enforcer/agent/kernel/gen/abi';
import { entryText, type KernelMaps } from '@runtime-enforcer/agent/kernel/maps';
import type { MapEntries } from '@runtime-enforcer/agent/kernel/native';
import { createNodeSettings } from '@runtime-enforcer/agent/kernel/node-settings';
import { fromBlockEntries } from '@runtime-enforcer/agent/kernel/shell-tables';
import { parsePatternEntry } from '@runtime-enforcer/agent/policies/pattern-entries';
import type { PolicyValue } from '@runtime-enforcer/agent/policies/policy-values';
import { containerOf } from '@runtime-enforcer/agent/testing/kernel-answer-example';
import { entriesNow } from '@runtime-enforcer/agent/testing/memory-maps';
import { policyValueOf } from '@runtime-enforcer/agent/testing/policy-example';
import { executablePathFromBytes } from '@runtime-enforcer/api/paths/executable-path';
import { type ExecAttempt, findShellCommand } from '@runtime-enforcer/api/policy/matcher';
import type { AllowedCommand } from '@runtime-enforcer/api/resources/allowed-command';
import type { ExecutableRules, PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { LIST_NAMES, LISTS, SWITCH_NAMES, SWITCHES } from '@runtime-enforcer/api/resources/rule-settings';
import { fitsShellTable } from '@runtime-enforcer/api/shell/shell-table';
import { uptime } from 'node:os';

const LIST_BY_MARK = new Map(LIST_NAMES.map((name) => [LISTS[name].mark.charCodeAt(0), name]));
const SLASH = 0x2f;

/** One policy of a container. */
export interface Binding extends PolicySlot {
  /** Undefined if the policy ID has no word, which denies every exec. */
  readonly word: PolicyValue | undefined;
  readonly mode: PolicyMode;
}

/** The entries of one allow-list, without their list id. */
type Entries = readonly { readonly text: Buffer; readonly value: number }[];

const listsByTable = new WeakMap<MapEntries, ReadonlyMap<number, Entries>>();

/** The first slot of a cgroup, and its policies as bpf/policies.h finds them. Undefined for an unknown cgroup. */
export function findBindings(maps: KernelMaps, cgroupId: bigint) {
  const found = containerOf(maps, cgroupId);
  return found && readBindings(maps, found.slot);
}

/** As {@link findBindings}, for a program that has already found the slot. */
export function readBindings(maps: KernelMaps, slotNumber: number) {
  const first = readSlot(maps, slotNumber);
  if (first === undefined) return undefined;
  const override = createNodeSettings(maps.settings).override();
  const slots = first.policyId === 0 || override === 'off' ? [] : slotsOf(first);
  const bindings = slots.map((slot): Binding => {
    const word = policyValueOf(maps, slot.policyId);
    const isMonitored = override === 'monitor' || slot.role === 'trial' || word?.mode === 'monitor';
    return { ...slot, word, mode: isMonitored || isInWindow(maps, slot) ? 'monitor' : 'protect' };
  });
  return { first, bindings };
}

function isInWindow(maps: KernelMaps, { policyId, canary }: PolicySlot): boolean {
  const [word, end] = [maps.policies, maps.monitorWindows].map((map) => map.lookup(u32(policyId)));
  if (word === undefined || end === undefined) return false;
  const flags = Number(readU64(word) >> BigInt(POLICY_FLAGS_SHIFT));
  const windows =
    PolicyFlag.POLICY_HAS_OPENING | (canary === true ? PolicyFlag.POLICY_HAS_MONITOR_WINDOW : 0);
  return (flags & windows) !== 0 && uptime() * 1e9 < Number(readU64(end));
}

/**
 * The rules of a word, for the matcher. The table of `allowedShellCommands` cannot be turned back into entries. So it is
 * asked about the attempt, and a text that fits becomes a listed command, which has the same effect in bpf/rules.h.
 */
export function readRules(maps: KernelMaps, word: PolicyValue, attempt: ExecAttempt): ExecutableRules {
  const entries = entriesOf(maps, word.list);
  const lists = new Map(LIST_NAMES.map((name) => [name, [] as string[]]));
  const allowedCommands: AllowedCommand[] = [];
  const commandMark = attempt.caller === RUNTIME ? RUNTIME_COMMAND_MARK_BYTE : PROGRAM_COMMAND_MARK_BYTE;
  for (const { text, value } of entries) {
    const [mark = 0] = text;
    if (mark === commandMark) allowedCommands.push(toCommand(text));
    const list = mark === SLASH ? 'allowed' : LIST_BY_MARK.get(mark);
    if (list === undefined || value === AllowedFlag.ALLOWED_IF_SHORTENED) continue;
    const bytes = mark === SLASH ? text : text.subarray(1);
    const path = executablePathFromBytes(bytes);
    const pattern = path.ok || word.hasPatterns !== true ? undefined : parsePatternEntry(bytes);
    if (path.ok) lists.get(list)?.push(path.value);
    else if (pattern !== undefined) lists.get(list === 'allowed' ? 'allowedPatterns' : list)?.push(pattern);
  }
  const { command = [], caller, path } = attempt;
  const text = caller === RUNTIME ? undefined : findShellCommand(Buffer.from(path).toString(), command);
  if (text !== undefined && fitsTable(maps, word.list, text))
    allowedCommands.push({ command, startedBy: 'Anyone' });

  // The program looks up these entries only with their flag, and finds a shell only by an entry for its name.
  for (const name of ['denied', 'allowedInScripts'] as const)
    if (!word.enabled.includes(name)) lists.delete(name);
  const knowsShells = entries.some((entry) => entry.text[0] === SHELL_NAME_MARK_BYTE);
  const switches = SWITCH_NAMES.map((name) => {
    const isOn = word.enabled.includes(name) && (name !== 'shells' || knowsShells);
    return [name, SWITCHES[name][isOn ? 'on' : 'off']] as const;
  });
  const rules: object = { ...Object.fromEntries(lists), ...Object.fromEntries(switches), allowedCommands };
  return rules as ExecutableRules;
}

function entriesOf(maps: KernelMaps, list: number): Entries {
  return maps.allowed.flatMap(({ map, keyBytes }) => {
    const table = entriesNow(map);
    const lists = listsByTable.get(table) ?? groupByList(table, keyBytes);
    listsByTable.set(table, lists);
    return lists.get(list) ?? [];
  });
}

function groupByList({ keys, values, count }: MapEntries, keyBytes: number): ReadonlyMap<number, Entries> {
  const [keyView, valueView] = [viewOf(keys), viewOf(values)];
  const entries = Array.from({ length: count }, (_, index) => ({
    list: keyView.getUint32(index * keyBytes, true),
    text: entryText(keys.subarray(index * keyBytes, (index + 1) * keyBytes)),
    value: valueView.getUint32(index * Uint32Array.BYTES_PER_ELEMENT, true),
  }));
  return Map.groupBy(entries, ({ list }) => list);
}

/** A mark, each argument with a zero byte after it, and a byte that says whether more may follow. */
function toCommand(text: Buffer): AllowedCommand {
  const end = text.at(-1);
  if (end !== COMMAND_END_BYTE && end !== COMMAND_PREFIX_END_BYTE)
    throw new Error(`the maps hold a command without an end: ${JSON.stringify(text.toString())}`);
  const command = text.toString('utf8', 1, text.length - 2).split('\0');
  return { command, startedBy: 'Anyone', moreArguments: end === COMMAND_PREFIX_END_BYTE };
}

/** As bpf/shell_command.h. */
function fitsTable(maps: KernelMaps, list: number, text: string): boolean {
  const table = fromBlockEntries(entriesNow(maps.shellTables)).get(list);
  return table !== undefined && fitsShellTable(table, text);
}
