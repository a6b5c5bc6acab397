// Fills in what a user's question about an exec leaves open, such as the file's state and the caller, from the
// violations of the pod.
import { escapeArgument } from '@runtime-enforcer/api/paths/executable-path';
import type { ExecCaller } from '@runtime-enforcer/api/resources/exec-origin';
import { isChanged, toFileFacts, type FileFacts } from '@runtime-enforcer/api/resources/file-state';
import { isConditionReason, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { EnforcementFacts } from '@runtime-enforcer/api/status/nodes/confirmation';
import { recordsOf } from '../evidence/links.ts';
import {
  listablePath,
  toCallFacts,
  toRecordedCall,
  type RecordedExec,
} from '@runtime-enforcer/api/policy/recorded-exec';
import { mayStandFor } from '@runtime-enforcer/api/shell/redaction-mark';
import { withRecordedArguments } from '@runtime-enforcer/api/status/violations/violation-rows';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { Writable } from '@runtime-enforcer/api/base/writable';

/**
 * An exec that a user asks about, as with `explain`, together with its container and policies. Facts that the user
 * leaves out are taken from the pod's violations of the same path. If `fileState` says that the file has changed, only
 * the violations of a changed file are used. A `caller` or a `command` that the user gives replaces the recorded one,
 * but the file's state can still come from a violation with another caller or command.
 */
export interface ExecQuery extends FileFacts, EnforcementFacts {
  readonly podName: string;
  /** The workload that the user has named instead of a pod. */
  readonly workload?: { readonly kind: string; readonly name: string } | undefined;
  /** Selects the violations of all pods of `workload`, which are used in addition to those of the pod `podName`. */
  readonly isOfWorkload?: ((record: ViolationRecord) => boolean) | undefined;
  /** The workload that owns the pod. It is undefined for a pod that no longer exists. */
  readonly podWorkload?: PodWorkload | undefined;
  readonly labels: ReadonlyMap<string, string>;
  readonly isProductPod?: boolean;
  readonly container: string;
  /** The container's image, as the pod's spec names it. */
  readonly image?: string | undefined;
  /** The name that the pod's status shows for the image, if it differs from the name in the spec. */
  readonly otherImage?: string | undefined;
  /** The ID of the running container, from the pod's status. */
  readonly containerId?: string | undefined;
  /** The agent's message, if it reports that it cannot check the container. */
  readonly unchecked?: string | undefined;
  /** Set if the user may not list Events, so that `unchecked` may be missing. */
  readonly areEventsHidden?: boolean;
  /** The path of the program, as the user typed it or as a violation shows it. */
  readonly path: string;
  readonly caller?: ExecCaller | undefined;
  readonly command?: readonly string[] | undefined;
  /** The volume that the pod's spec mounts at the path. */
  readonly volume?: PodVolume | undefined;
  /** The policies of the pod's namespace. */
  readonly policies: readonly WorkloadPolicy[];
  readonly nowMs: number;
}

export interface PodVolume {
  readonly isReadOnly: boolean;
  /**
   * Whether the volume is on disk or in memory. It is set only for an `emptyDir` that init containers fill. A policy's
   * field `initFiles` can allow the files of such a volume only if the volume is on disk.
   */
  readonly initMedium?: 'disk' | 'memory' | undefined;
  /** The last time that an init container other than a sidecar started, according to the pod's status. */
  readonly initStartedMs?: number | undefined;
}

/** What is known about the file and the caller of an exec, and the violations from which that is known. */
export interface KnownFile {
  readonly file: RecordedExec;
  /** The violations that match the exec which the user asks about, the latest first. */
  readonly records: readonly ViolationRecord[];
  readonly stateRecord: ViolationRecord | undefined;
  readonly callRecord: ViolationRecord | undefined;
  /**
   * A violation in which the same file was loaded as a library. It is set only if the user asks about starting the file
   * as a program.
   */
  readonly libraryRecord: ViolationRecord | undefined;
}

/** Matches the names of files that are loaded as libraries rather than started, such as `libssl.so.3`. */
const LIBRARY_NAME = /^\/memfd:|\.(?:so(?:\.\d+)*|node)(?: \(deleted\))?$/;
const OTHER_USES = new Set<string | undefined>(['Library', 'Interpreter', 'Script']);

/**
 * Returns what is known about the file and the caller of an exec, from the user's input and the pod's violations. If a
 * violation comes from another use of the file, such as loading it as a library, only the file's state is taken from
 * that violation. But if a file is named like a library and has violations as a library and none as a program, the user
 * is assumed to ask about loading it.
 */
export function findKnownFile(exec: ExecQuery, path: string): KnownFile {
  const { caller, command } = exec;
  const records = findOwnRecords(exec, path).filter(
    ({ fileState, initFile }) =>
      exec.fileState === undefined ||
      (isChanged(exec.fileState) && (isChanged(fileState) || initFile === 'Changed')),
  );
  const asProgram = records.find(({ loadedAs }) => !OTHER_USES.has(loadedAs));
  const asLibrary = records.find(({ loadedAs }) => loadedAs === 'Library');
  const isOnlyLibrary = asLibrary !== undefined && asProgram === undefined && LIBRARY_NAME.test(path);
  const isLibrary = exec.loadedAs === 'Library' || isOnlyLibrary;
  const fitting = records.filter(
    (each) =>
      (isLibrary ? each.loadedAs === 'Library' : !OTHER_USES.has(each.loadedAs)) && isOfCall(each, exec),
  );
  // If the user names a caller but no command, take the arguments from that caller's active violation. The `explain`
  // command that an alert suggests has this form. Skip acknowledged violations, because their arguments say nothing
  // about the next exec.
  const active = new Set(exec.policies.flatMap(({ status }) => status?.violations ?? []));
  const selected =
    caller !== undefined && command === undefined ? fitting.find((each) => active.has(each)) : undefined;
  const record = selected ?? (isLibrary ? asLibrary : asProgram);
  const stateRecord = (selected ? [selected, ...records] : records).find(
    ({ fileState }) => fileState !== undefined,
  );
  const isCallGiven = selected === undefined && (caller !== undefined || command !== undefined);
  const callRecord = isCallGiven || record?.origin === 'snapshot' ? undefined : record;

  const file: Writable<RecordedExec> = {
    containerName: exec.container,
    executablePath: (record ?? stateRecord)?.executablePath ?? path,
    ...toFileState(exec, stateRecord),
  };
  const loadedAs = isLibrary ? 'Library' : record?.loadedAs;
  if (loadedAs !== undefined) file.loadedAs = loadedAs;
  // If the user has named a caller or a command, the recorded reason `Caller` or `Command` does not carry over, because
  // it holds only for the caller and the arguments that the violation recorded.
  const recordedReason = isCallGiven && isConditionReason(record?.reason) ? undefined : record?.reason;
  const reason = path.startsWith('/memfd:') ? 'Memfd' : recordedReason;
  if (reason !== undefined) file.reason = reason;
  if (record?.foreignRoot === true) file.foreignRoot = true;
  if (callRecord !== undefined) Object.assign(file, toKnownCall(callRecord, records, exec.policies));
  if (caller !== undefined) file.caller = caller;
  if (command !== undefined) {
    file.arguments = command.map(escapeArgument);
    file.isCommandGiven = true;
  }
  return {
    file,
    records: fitting,
    stateRecord,
    callRecord,
    libraryRecord: isLibrary ? undefined : asLibrary,
  };
}

function isOfCall(record: ViolationRecord, { caller, command }: ExecQuery): boolean {
  if (caller !== undefined && record.caller !== caller) return false;
  if (command === undefined) return true;
  const isEqual = JSON.stringify(record.arguments) === JSON.stringify(command.map(escapeArgument));
  return isEqual || mayStandFor(toCallFacts(record).command ?? [], command);
}

/**
 * Returns the state of the file, such as whether it has drifted or is on a volume. A recorded violation is the best
 * source. Otherwise the state comes from the pod's volumes, and failing that, from what the user specified.
 */
function toFileState(exec: ExecQuery, stateRecord: ViolationRecord | undefined): FileFacts {
  const { volume } = exec;
  const assumed = isChanged(exec.fileState) ? 'Changed' : 'Left';
  const initFile = volume?.initMedium === 'disk' ? assumed : undefined;
  const mounted = volume && { fileState: 'Volume', readOnlyVolume: volume.isReadOnly, initFile };
  const { loadedAs: _loadedAs, ...state } = toFileFacts(stateRecord ?? mounted ?? exec);
  return state;
}

/** Returns the caller and the arguments of a violation. Missing arguments are taken from another policy's record. */
function toKnownCall(
  callRecord: ViolationRecord,
  records: readonly ViolationRecord[],
  policies: readonly WorkloadPolicy[],
) {
  const ofSamePolicy = policies.map(recordsOf).find((own) => own.includes(callRecord)) ?? [];
  const ofOtherPolicies = records.filter(
    (each) => each.caller === callRecord.caller && !ofSamePolicy.includes(each),
  );
  return toRecordedCall(withRecordedArguments(callRecord, ofOtherPolicies));
}

/** Returns the violations of one file in the container that the user asks about, the latest first. */
function findOwnRecords(exec: ExecQuery, path: string): readonly ViolationRecord[] {
  const { podName, isOfWorkload, container, containerId } = exec;
  const paths = new Set([path, path.replace(/^\/run\//, '/var/run/')]);
  const isOfPath = (record: ViolationRecord): boolean =>
    paths.has(record.executablePath) || listablePath(record) === path;
  const isOwn = (record: ViolationRecord): boolean =>
    record.podName === podName || isOfWorkload?.(record) === true;
  // Ignore a violation for a modified file if it comes from an earlier instance of the container. Restarting the
  // container has restored the files of its image, so the file is no longer modified.
  const isUndone = ({ fileState, containerId: recorded = '' }: ViolationRecord): boolean =>
    (fileState === 'Modified' || fileState === 'Metadata') && containerId?.includes(recorded) === false;
  return exec.policies
    .flatMap(recordsOf)
    .filter((each) => each.containerName === container && isOfPath(each))
    .filter((each) => isOwn(each) && !isUndone(each))
    .sort((one, other) => Date.parse(other.lastObservedTimestamp) - Date.parse(one.lastObservedTimestamp));
}
