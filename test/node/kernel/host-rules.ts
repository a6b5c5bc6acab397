import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import {
  Caller,
  FileState,
  FileUse,
  Mode,
  POLICIES_PER_CONTAINER,
  PolicyFlag,
  Reason,
} from '@runtime-enforcer/agent/kernel/gen/abi';
import { withoutDatedDirectory } from '@runtime-enforcer/api/paths/dated-directory';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { findPattern, type PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import type { ExecAttempt } from '@runtime-enforcer/api/policy/matcher';
import { POSIX_SHELL_NAMES, SHELL_NAMES } from '@runtime-enforcer/api/shell/known-programs';
import { toNodeEntries } from '@runtime-enforcer/api/policy/policy-digest';
import { COMMAND_MARKS, toCommandEntries } from '@runtime-enforcer/api/resources/allowed-command';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { FILE_STATES, FILE_USES, INIT_FILES } from '@runtime-enforcer/api/resources/file-state';
import {
  allowsSharedMappings,
  FLAG_SETTINGS,
  isEnabled,
  LISTS,
  SETTINGS,
  type Settings,
} from '@runtime-enforcer/api/resources/rule-settings';
import { fitsShellTable, type ShellTable } from '@runtime-enforcer/api/shell/shell-table';
import { REPOSITORY } from '../../../tools/host/repository.ts';

/** Every subject is this wrapper, started with this command. Its caller is the shell or the server. */
export const PATH = '/app/env';
export const COMMAND = ['tool', 'run'];
export const SHELL = '/bin/sh';
export const SERVER = '/app/server';

/** The entries that fit a command: the whole one, and each of its beginnings. */
function listFittingEntries(command: readonly string[]): string[] {
  return [
    { command },
    ...command.map((_, last) => ({ command: command.slice(0, last + 1), moreArguments: true })),
  ].flatMap((entry) => toCommandEntries({ ...entry, startedBy: 'Anyone' }));
}

/** See host-rules.c. */
export const BY_SHORTCUT = 16;
export const RESULTS: Readonly<Record<string, number>> = {
  allowed: 14,
  unchecked: 15,
  Unlisted: Reason.REASON_UNLISTED,
  Unresolved: Reason.REASON_UNRESOLVED,
  TooLong: Reason.REASON_TOO_LONG,
  Unlinked: Reason.REASON_UNLINKED,
  Memfd: Reason.REASON_MEMFD,
  ForeignMount: Reason.REASON_FOREIGN_MOUNT,
  OtherMountNamespace: Reason.REASON_OTHER_MOUNT_NAMESPACE,
  Changed: Reason.REASON_CHANGED,
  Denied: Reason.REASON_DENIED,
  Caller: Reason.REASON_CALLER,
  Command: Reason.REASON_COMMAND,
};

/** The same facts for the matcher, and as the words of a `struct subject` before its policies. */
export interface Subject {
  readonly attempt: ExecAttempt;
  readonly maxPathBytes: number | undefined;
  /** The root is no overlay. The matcher takes such a file for the image's, and the kernel counts it as unchecked. */
  readonly isUnknown: boolean;
  readonly words: readonly number[];
}

const PLACES: readonly (readonly [number, Partial<ExecAttempt>])[] = [
  [Reason.REASON_NONE, {}],
  [Reason.REASON_NONE, { shortened: true }],
  [Reason.REASON_UNLINKED, { kind: 'deleted' }],
  [Reason.REASON_MEMFD, { kind: 'memfd' }],
  [Reason.REASON_FOREIGN_MOUNT, { kind: 'foreignMount' }],
  [Reason.REASON_UNRESOLVED, { path: new Uint8Array() }],
  [Reason.REASON_TOO_LONG, {}],
];
const ALL_PLACES: typeof PLACES = [
  ...PLACES,
  [Reason.REASON_FOREIGN_MOUNT, { kind: 'foreignMount', foreignRoot: true }],
  ...PLACES.map(([problem, facts]) => [problem, { ...facts, mountNamespace: 'other' }] as const),
  [Reason.REASON_NONE, { mountNamespace: 'other', foreignRoot: true }],
];
const STATES: readonly Partial<ExecAttempt>[] = [
  {},
  ...FILE_STATES.map((fileState) => ({ fileState })),
  { fileState: 'Volume', readOnlyVolume: true },
  { fileState: 'Volume', readOnlyVolume: true, initFile: 'Left' },
  ...INIT_FILES.map((initFile) => ({ fileState: 'Volume' as const, initFile })),
  { fileState: 'Volume', sharedMapping: true },
];
const CALLS: readonly Partial<ExecAttempt>[] = [
  { caller: RUNTIME },
  { caller: FIRST_PROGRAM },
  { caller: SHELL },
  { caller: SHELL, callerChanged: true },
  { caller: SERVER },
];

/** Every combination of facts that the kernel can find. Only a program has a caller. */
export function allSubjects(): Subject[] {
  return FILE_USES.flatMap((loadedAs) =>
    ALL_PLACES.flatMap(([problem, place]) =>
      STATES.filter((state) => canOccur({ loadedAs, ...place, ...state })).flatMap((state) =>
        (loadedAs === 'Program' ? CALLS : [{}]).map((call) =>
          toSubject(problem, { loadedAs, ...place, ...state, ...call }),
        ),
      ),
    ),
  );
}

function canOccur({ mountNamespace, kind, loadedAs, ...file }: Partial<ExecAttempt>): boolean {
  if (file.sharedMapping === true) return loadedAs === 'Library';
  if (file.initFile !== undefined && kind === 'memfd') return false;
  return mountNamespace === undefined || (file.readOnlyVolume ?? file.initFile) === undefined;
}

export function toSubject(problem: number, facts: Partial<ExecAttempt>): Subject {
  const { loadedAs = 'Program', fileState, caller } = facts;
  const base = { container: 'app', kind: 'file', mountNamespace: 'own', fileState: 'Image' } as const;
  const callers = { [RUNTIME]: Caller.CALLER_RUNTIME, [FIRST_PROGRAM]: Caller.CALLER_FIRST_PROGRAM };
  return {
    attempt: { ...base, path: Buffer.from(PATH), command: COMMAND, ...facts },
    maxPathBytes: problem === Reason.REASON_TOO_LONG ? PATH.length - 1 : undefined,
    isUnknown: fileState === undefined,
    words: [
      FileUse.USE_PROGRAM + FILE_USES.indexOf(loadedAs),
      problem,
      facts.shortened === true,
      facts.mountNamespace === 'other',
      facts.foreignRoot === true,
      fileState === undefined
        ? FileState.FILE_UNKNOWN
        : FileState.FILE_IMAGE + FILE_STATES.indexOf(fileState),
      facts.readOnlyVolume === true,
      facts.initFile === undefined ? 0 : 1 + INIT_FILES.indexOf(facts.initFile),
      facts.sharedMapping === true,
      caller === RUNTIME || caller === FIRST_PROGRAM ? callers[caller] : Caller.CALLER_PROGRAM,
      caller === SHELL,
      facts.callerChanged === true,
      facts.descendsFromRuntime === true,
      facts.isStartedAsShell === true,
    ].map(Number),
  };
}

/** The lookups of a `struct policy`, in the entries that the agent writes for the lists. */
export function toEntryWords(
  settings: Settings,
  file = PATH,
  command: readonly string[] = COMMAND,
): { hasPatterns: boolean; words: number[] } {
  const { paths, patterns, shellTable } = toNodeEntries(settings);
  const has = (text: string): boolean => paths.includes(text as ExecutablePath);
  const matches = (mark: string, path: string): boolean => {
    const marked = patterns.filter((each) => each.startsWith(`${mark}/`));
    const plain = marked.map((each) => each.slice(mark.length) as PathPattern);
    return findPattern(plain, path as ExecutablePath) !== undefined;
  };
  const isMarked = ({ mark }: { mark: string }, path = file): boolean =>
    has(mark + path) || matches(mark, path);
  const hasName = ({ mark }: { mark: string }, path: string): boolean => has(`${mark}/${basename(path)}`);
  const [startedAs = ''] = command;
  const applet = startedAs.replace(/^-/, '');
  const isBusybox = hasName(SHELL_NAMES.busybox, file);
  const found = [
    has(file),
    paths.some((each) => withoutDatedDirectory(each) === file),
    matches('', file),
    isMarked(LISTS.denied),
    isMarked(LISTS.allowedInScripts),
    isMarked(LISTS.allowedLibraries),
    isMarked(LISTS.allowedDrift),
    hasName(SHELL_NAMES.restricted, file),
    isMarked(LISTS.allowedInScripts, SHELL),
    isMarked(LISTS.allowedInScripts, SERVER),
    isMarked(SHELL_NAMES.callers, '/sh'),
    isMarked(LISTS.shellCallers, SERVER),
    ...[COMMAND_MARKS.runtime, COMMAND_MARKS.program].map((mark) =>
      listFittingEntries(command).some((entry) => entry.startsWith(mark) && has(entry)),
    ),
    ((isBusybox || hasName(SHELL_NAMES.coreutils, file)) && hasName(SHELL_NAMES.applets, applet)) ||
      (isBusybox && hasName(SHELL_NAMES.busyboxApplets, applet)),
    hasName(POSIX_SHELL_NAMES.files, file) &&
      hasName(POSIX_SHELL_NAMES.started, startedAs) &&
      walksToEnd(shellTable, command),
  ];
  return { hasPatterns: patterns.length > 0, words: found.map(Number) };
}

/** As `find_text` and `walk_text` in bpf/shell_command.h. */
function walksToEnd(
  table: ShellTable | undefined,
  [startedAs = '', option, ...rest]: readonly string[],
): boolean {
  const hasText = option === '-c' && (rest.length === 1 || (rest.length === 2 && rest[0] === '--'));
  if (!hasText || startedAs.startsWith('-')) return false;
  return table !== undefined && fitsShellTable(table, rest.at(-1) ?? '');
}

/** A `struct policy`. */
export function toPolicyWords(
  settings: Settings,
  mode: PolicyMode,
  entries = toEntryWords(settings),
): number[] {
  const flags = FLAG_SETTINGS.reduce(
    (all, name) => (isEnabled(settings, name) ? all | PolicyFlag[SETTINGS[name].flag] : all),
    entries.hasPatterns ? PolicyFlag.POLICY_HAS_PATTERNS : 0,
  );
  const shared = allowsSharedMappings(settings) ? PolicyFlag.POLICY_ALLOWS_SHARED_MAPPINGS : 0;
  return [flags | shared, mode === 'monitor' ? Mode.MODE_MONITOR : Mode.MODE_PROTECT, ...entries.words];
}

/** Encodes policies once for many runs. */
export function encodePolicies(policies: readonly (readonly number[])[]): Uint8Array {
  const size = policies[0]?.length ?? 0;
  const words = new Uint32Array(1 + policies.length * size);
  words[0] = policies.length;
  for (const [index, policy] of policies.entries()) words.set(policy, 1 + index * size);
  return new Uint8Array(words.buffer);
}

/** Asks about subjects, each with the indexes of its policies or with none. Returns the bytes of the answers. */
export type HostRules = (
  policies: Uint8Array,
  questions: readonly (readonly [Subject, (readonly number[])?])[],
) => Uint8Array;

/** Compiles host-rules.c into `directory`, with the headers of bpf/ as `edit` returns them. */
export function compileRules(directory: string, edit = (text: string): string => text): HostRules {
  for (const header of ['abi.h', 'rules.h', 'enforce.h'])
    writeFileSync(join(directory, header), edit(readFileSync(join(REPOSITORY, 'bpf', header), 'utf8')));
  const program = join(directory, 'host-rules');
  const source = join(import.meta.dirname, 'host-rules.c');
  execFileSync('clang', ['-O2', '-Wall', '-Werror', '-I', directory, '-o', program, source]);
  return (policies, questions) => {
    const words = questions.flatMap(([subject, indexes = []]) => [
      ...subject.words,
      indexes.length,
      ...Array.from({ length: POLICIES_PER_CONTAINER }, (_, at) => indexes[at] ?? 0),
    ]);
    const input = Buffer.concat([policies, new Uint8Array(Uint32Array.from(words).buffer)]);
    return execFileSync(program, { input, maxBuffer: Infinity });
  };
}
