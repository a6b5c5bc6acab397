// Completes a question about an exec with what the pod's violations show of the file and its caller.
import { escapeArgument } from '../../paths/executable-path.ts';
import type { ExecCaller } from '../../resources/exec-origin.ts';
import { isChanged, toFileFacts, type FileFacts } from '../../resources/file-state.ts';
import { isConditionReason, type ViolationRecord } from '../../resources/violation.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import type { EnforcementFacts } from '../nodes/confirmation.ts';
import { recordsOf } from '../../policy/links.ts';
import { listablePath, toCallFacts, toRecordedCall, type RecordedExec } from '../../policy/recorded-exec.ts';
import { mayStandFor } from '../../shell/redaction-mark.ts';
import { withRecordedArguments } from '../violations/violation-rows.ts';
import type { PodWorkload } from '../../resources/workload.ts';
import type { Writable } from '../../base/writable.ts';

/**
 * An exec in a container, and its context. The pod's violations of the path describe the file and the call. `fileState`,
 * `caller` and `command` select among those violations, and describe the exec if none fits.
 */
export interface JudgedExec extends FileFacts, EnforcementFacts {
  readonly podName: string;
  /** With it, the violations of all pods of this workload count as the pod's own. */
  readonly workload?: { readonly kind: string; readonly name: string } | undefined;
  /** Undefined for a pod that no longer exists. */
  readonly podWorkload?: PodWorkload | undefined;
  readonly labels: ReadonlyMap<string, string>;
  readonly isProductPod?: boolean;
  readonly container: string;
  /** As the pod's spec names it. */
  readonly image?: string | undefined;
  /** Another name of that image, which the pod's status shows. */
  readonly otherImage?: string | undefined;
  /** Of the running container, as the pod's status has it. */
  readonly containerId?: string | undefined;
  /** The agent's message, if it reports that it cannot check the container. */
  readonly unchecked?: string | undefined;
  /** As the user typed it, or as a violation shows it. */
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
  /** Set if it is an `emptyDir` that init containers fill. `initFiles` covers only one on disk. */
  readonly initMedium?: 'disk' | 'memory' | undefined;
  /** When one of the pod's init containers last started, by its status. */
  readonly initStartedMs?: number | undefined;
}

/** What is known of a file and its call, and the violations that show it. */
export interface KnownFile {
  readonly file: RecordedExec;
  /** The violations that the question is about, the latest first. */
  readonly records: readonly ViolationRecord[];
  readonly stateRecord: ViolationRecord | undefined;
  readonly callRecord: ViolationRecord | undefined;
  /** A violation of the file as a library, if the question is about its exec. */
  readonly libraryRecord: ViolationRecord | undefined;
}

/** Names of files that are mapped, and never executed. */
const LIBRARY_NAME = /^\/memfd:|\.(?:so(?:\.\d+)*|node)(?: \(deleted\))?$/;
const OTHER_USES = new Set<string | undefined>(['Library', 'Interpreter', 'Script']);

/** A record of another use of the file, such as its load as a library, gives only the file's state. */
export function findKnownFile(exec: JudgedExec, path: string): KnownFile {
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
  // The command of an alert names the caller. An acknowledged call says nothing about the next one.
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
  const reason = toReason(path, record, { isCallGiven });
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

function isOfCall(record: ViolationRecord, { caller, command }: JudgedExec): boolean {
  if (caller !== undefined && record.caller !== caller) return false;
  if (command === undefined) return true;
  const isEqual = JSON.stringify(record.arguments) === JSON.stringify(command.map(escapeArgument));
  return isEqual || mayStandFor(toCallFacts(record).command ?? [], command);
}

/** From a violation, or else from the pod's volumes, or else from the question. */
function toFileState(exec: JudgedExec, stateRecord: ViolationRecord | undefined): FileFacts {
  const { volume } = exec;
  const assumed = isChanged(exec.fileState) ? 'Changed' : 'Left';
  const initFile = volume?.initMedium === 'disk' ? assumed : undefined;
  const mounted = volume && { fileState: 'Volume', readOnlyVolume: volume.isReadOnly, initFile };
  const { loadedAs: _loadedAs, ...state } = toFileFacts(stateRecord ?? mounted ?? exec);
  return state;
}

function toReason(
  path: string,
  record: ViolationRecord | undefined,
  { isCallGiven }: { readonly isCallGiven: boolean },
): RecordedExec['reason'] {
  if (path.startsWith('/memfd:')) return 'Memfd';
  // The reason of a condition describes the recorded call, and the question is about another call.
  if (isCallGiven && isConditionReason(record?.reason)) return undefined;
  return record?.reason;
}

/** Another policy may have recorded the arguments of the same call. */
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

/** The violations of this file in this container, the latest first. */
function findOwnRecords(exec: JudgedExec, path: string): readonly ViolationRecord[] {
  const { podName, workload, container, containerId } = exec;
  const paths = new Set([path, path.replace(/^\/run\//, '/var/run/')]);
  const isOfPath = (record: ViolationRecord): boolean =>
    paths.has(record.executablePath) || listablePath(record) === path;
  const isOwn = (record: ViolationRecord): boolean =>
    record.podName === podName ||
    (workload !== undefined &&
      record.workloadKind === workload.kind &&
      record.workloadName === workload.name);
  // A restart restores the files of the image.
  const isUndone = ({ fileState, containerId: recorded = '' }: ViolationRecord): boolean =>
    (fileState === 'Modified' || fileState === 'Metadata') && containerId?.includes(recorded) === false;
  return exec.policies
    .flatMap(recordsOf)
    .filter((each) => each.containerName === container && isOfPath(each))
    .filter((each) => isOwn(each) && !isUndone(each))
    .sort((one, other) => Date.parse(other.lastObservedTimestamp) - Date.parse(one.lastObservedTimestamp));
}
