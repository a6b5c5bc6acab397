import { escapeArgument } from '../paths/executable-path.ts';
import type { ExecCaller } from '../resources/exec-origin.ts';
import { toFileFacts, type FileFacts } from '../resources/file-state.ts';
import { isConditionReason, type ViolationRecord } from '../resources/violation.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import type { EnforcementFacts } from './confirmation.ts';
import { recordsOf } from '../policy/links.ts';
import { listablePath, toRecordedCall, type RecordedExec } from '../policy/recorded-exec.ts';
import { withRecordedArguments } from './violation-rows.ts';
import type { PodWorkload } from '../resources/workload.ts';

/**
 * An exec in a container, and its context. Without `fileState`, the pod's violations of the path describe the file, and
 * without `caller` and `command` also the call.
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
  readonly volume?: { readonly isReadOnly: boolean } | undefined;
  /** Those of the pod's namespace. */
  readonly policies: readonly WorkloadPolicy[];
  readonly nowMs: number;
}

/** What is known of a file and its call, and the violations that show it. */
export interface KnownFile {
  readonly file: RecordedExec;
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
  const { container: containerName, volume, caller, command } = exec;
  const records = exec.fileState === undefined ? findOwnRecords(exec, path) : [];
  const asProgram = records.find(({ loadedAs }) => !OTHER_USES.has(loadedAs));
  const asLibrary = records.find(({ loadedAs }) => loadedAs === 'Library');
  const isLibrary = exec.loadedAs === 'Library' || (asLibrary && !asProgram && LIBRARY_NAME.test(path));
  const record = isLibrary ? asLibrary : asProgram;
  const stateRecord = records.find(({ fileState }) => fileState !== undefined);
  const isCallGiven = caller !== undefined || command !== undefined;
  const callRecord = isCallGiven || record?.origin === 'snapshot' ? undefined : record;
  const mounted: FileFacts | undefined = volume && { fileState: 'Volume', readOnlyVolume: volume.isReadOnly };
  const { loadedAs: _recorded, ...state } = toFileFacts(stateRecord ?? mounted ?? exec);
  const loadedAs = isLibrary ? 'Library' : record?.loadedAs;
  // These two reasons describe the call, which may be another one.
  const recordedReason = isCallGiven && isConditionReason(record?.reason) ? undefined : record?.reason;
  const reason = path.startsWith('/memfd:') ? 'Memfd' : recordedReason;
  const source = exec.policies.find((policy) => recordsOf(policy).some((each) => each === callRecord));
  const isOfSamePolicy = (each: ViolationRecord) => source !== undefined && recordsOf(source).includes(each);
  const ofOtherPolicies = records.filter(
    (each) => each.caller === callRecord?.caller && !isOfSamePolicy(each),
  );
  const file: RecordedExec = {
    containerName,
    executablePath: (record ?? stateRecord)?.executablePath ?? path,
    ...state,
    ...(loadedAs && { loadedAs }),
    ...(reason && { reason }),
    ...(record?.foreignRoot === true && { foreignRoot: true }),
    ...(callRecord && toRecordedCall(withRecordedArguments(callRecord, ofOtherPolicies))),
    ...(caller !== undefined && { caller }),
    ...(command !== undefined && { arguments: command.map(escapeArgument) }),
  };
  return { file, stateRecord, callRecord, libraryRecord: isLibrary ? undefined : asLibrary };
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
