import { fileNameOf } from '../paths/executable-path.ts';

/** How a wrapper is called: `WRAPPER [OPTION...] [OPERAND...] [NAME=VALUE...] COMMAND...`. */
interface WrapperSyntax {
  /** The options whose value is the next word, separated by spaces. */
  readonly valued?: string;
  /** How many operands precede the command. */
  readonly operands?: number;
  /** Whether the command can start below another root directory, where its path names another file. */
  readonly changesRoot?: true;
}

type KnownProgram =
  /** `isPosix`: it has the syntax of `sh`, and can be the target of that link. */
  | { readonly kind: 'shell'; readonly isPosix: boolean }
  /** Each of its commands is a link to this one file, which the kernel reports. */
  | { readonly kind: 'multiCall'; readonly hasShell: boolean }
  /** Prepares a process for the command in its arguments. */
  | ({ readonly kind: 'wrapper' } & WrapperSyntax)
  /** Only starts other programs, but takes no plain command from its arguments. */
  | { readonly kind: 'starter' };

const POSIX_SHELL: KnownProgram = { kind: 'shell', isPosix: true };
const OTHER_SHELL: KnownProgram = { kind: 'shell', isPosix: false };
const STARTER: KnownProgram = { kind: 'starter' };
const wrapper = (syntax: WrapperSyntax = {}): KnownProgram => ({ kind: 'wrapper', ...syntax });
const TINI = wrapper({ valued: '-p -e' });
const BUSYBOX: KnownProgram = { kind: 'multiCall', hasShell: true };

/** The names that are part of the digest of a policy with `shells: Deny`, as release 0.3.0 computes it. */
const DIGESTED_PROGRAMS = {
  ash: POSIX_SHELL,
  bash: POSIX_SHELL,
  dash: POSIX_SHELL,
  ksh: POSIX_SHELL,
  ksh93: POSIX_SHELL,
  lksh: POSIX_SHELL,
  mksh: POSIX_SHELL,
  rbash: POSIX_SHELL,
  sh: POSIX_SHELL,
  yash: POSIX_SHELL,
  zsh: POSIX_SHELL,
  'bsd-csh': OTHER_SHELL,
  csh: OTHER_SHELL,
  fish: OTHER_SHELL,
  tcsh: OTHER_SHELL,

  busybox: BUSYBOX,
  toybox: { kind: 'multiCall', hasShell: true },
  coreutils: { kind: 'multiCall', hasShell: false },

  catatonit: wrapper(),
  chpst: wrapper({ valued: '-u -U -b -e -n -l -L -m -d -o -p -f -c' }),
  chroot: wrapper({ valued: '--userspec --groups', operands: 1, changesRoot: true }),
  'docker-init': TINI,
  'dumb-init': wrapper({ valued: '-r --rewrite' }),
  env: wrapper({ valued: '-u --unset -C --chdir' }),
  flock: wrapper({ valued: '-w --timeout -E', operands: 1 }),
  'go-runner': wrapper({ valued: '-log-file --log-file' }),
  gosu: wrapper({ operands: 1 }),
  ionice: wrapper({ valued: '-c --class -n --classdata' }),
  nice: wrapper({ valued: '-n --adjustment' }),
  nohup: wrapper(),
  nsenter: wrapper({ valued: '-t --target -S --setuid -G --setgid', changesRoot: true }),
  numactl: wrapper({ valued: '-i -m -N -C -p' }),
  runuser: wrapper({ valued: '-u --user -g --group -G' }),
  's6-setuidgid': wrapper({ operands: 1 }),
  setpriv: wrapper({
    valued:
      '--reuid --regid --ruid --rgid --euid --egid --groups --inh-caps --ambient-caps --bounding-set --securebits --pdeathsig',
  }),
  setsid: wrapper(),
  stdbuf: wrapper({ valued: '-i -o -e' }),
  'su-exec': wrapper({ operands: 1 }),
  sudo: wrapper({ valued: '-u --user -g --group' }),
  taskset: wrapper({ operands: 1 }),
  time: wrapper({ valued: '-f -o' }),
  timeout: wrapper({ valued: '-s --signal -k --kill-after', operands: 1 }),
  tini: TINI,
  'tini-static': TINI,
  unshare: wrapper({
    valued: '-R --root -w --wd -S --setuid -G --setgid --propagation',
    changesRoot: true,
  }),
  xargs: wrapper({ valued: '-a -d -E -I -L -n -P -s' }),

  runit: STARTER,
  runsv: STARTER,
  runsvdir: STARTER,
  su: STARTER,
} satisfies Record<string, KnownProgram>;

/**
 * The shells and wrappers that `shells: Deny`, learning, remedies, warnings and drafts know, by file name. A new name
 * belongs here, where it changes no digest.
 */
export const KNOWN_PROGRAMS: ReadonlyMap<string, KnownProgram> = new Map(
  Object.entries<KnownProgram>({
    ...DIGESTED_PROGRAMS,
    'bash-static': POSIX_SHELL,
    'zsh-static': POSIX_SHELL,
    hush: OTHER_SHELL,
    pwsh: OTHER_SHELL,
    'busybox.static': BUSYBOX,

    // From 25.10 on, Ubuntu installs GNU coreutils under these names.
    gnuchroot: DIGESTED_PROGRAMS.chroot,
    gnuenv: DIGESTED_PROGRAMS.env,
    gnunice: DIGESTED_PROGRAMS.nice,
    gnunohup: DIGESTED_PROGRAMS.nohup,
    gnustdbuf: DIGESTED_PROGRAMS.stdbuf,
    gnutimeout: DIGESTED_PROGRAMS.timeout,
  }),
);

/** The dynamic loaders of glibc and musl, which run the program in their arguments. Up to 2.33, glibc's has its version. */
const LOADERS = [
  ...['linux', 'linux-x86-64'].map((name) => `ld-${name}.so.2`),
  ...['linux-aarch64', 'linux-armhf', 'musl-x86_64', 'musl-aarch64', 'musl-i386'].map(
    (name) => `ld-${name}.so.${name === 'linux-armhf' ? 3 : 1}`,
  ),
  ...Array.from({ length: 22 }, (_, index) => `ld-2.${12 + index}.so`),
  'libc.so',
];

/**
 * Applets that start no program. Every build of coreutils has them, which matters: under a name that it lacks, coreutils
 * takes the applet from its first argument.
 */
const APPLETS =
  `base64 basename cat chgrp chmod chown cksum cp cut date dd df dirname du echo expr false head id ln ls
  md5sum mkdir mkfifo mktemp mv nproc printenv printf pwd readlink realpath rm rmdir seq sha1sum sha256sum sha512sum
  sleep stat stty sync tail tee test touch tr true tty uname uniq wc whoami`.split(/\s+/);
/** The same for busybox alone. It refuses a name that it lacks, and its `sed` and `sort` start nothing. */
const BUSYBOX_APPLETS =
  `bunzip2 bzip2 clear cmp diff egrep fgrep free grep gunzip gzip hostname ifconfig kill netstat
  nslookup pgrep pidof ping ping6 ps sed sort traceroute unzip uptime which zcat`.split(/\s+/);

/**
 * The file names behind `shells: Deny`, with their marks in the allow-list of the kernel: what the application may not
 * start, and what may start those. A program that a loader has started still runs the loader's file, so that is no caller.
 */
export const SHELL_NAMES = {
  restricted: { mark: 'N', names: new Set([...KNOWN_PROGRAMS.keys(), ...LOADERS]) },
  callers: { mark: 'W', names: new Set(KNOWN_PROGRAMS.keys()) },
  // Not toybox, which follows a symbolic link for a name that it lacks.
  busybox: { mark: 'M', names: new Set(['busybox', 'busybox.static']) },
  coreutils: { mark: 'O', names: new Set(['coreutils']) },
  applets: { mark: 'A', names: new Set(APPLETS) },
  busyboxApplets: { mark: 'B', names: new Set(BUSYBOX_APPLETS) },
  // They can start programs, and are no wrappers. UBI has a script for each, which the application may start.
  startingTools: { mark: 'U', names: new Set(['install', 'runcon', 'sort', 'split']) },
} as const;

/** The names in {@link SHELL_NAMES} that a digest covers. */
export const DIGESTED_SHELL_NAMES = [
  { mark: SHELL_NAMES.restricted.mark, names: [...Object.keys(DIGESTED_PROGRAMS), ...LOADERS] },
  { mark: SHELL_NAMES.callers.mark, names: Object.keys(DIGESTED_PROGRAMS) },
] as const;

/** The names of the files that may run a text of `allowedShellCommands`, and those that their `argv[0]` may have. */
export const POSIX_SHELL_NAMES = {
  files: { mark: 'X', names: [...KNOWN_PROGRAMS.keys()].filter(hasPosixShell) },
  started: { mark: 'Y', names: [...KNOWN_PROGRAMS.keys()].filter(namesPosixShell) },
} as const;

/** The kernel looks no further for the last slash of `argv[0]`. */
const MAX_STARTED_NAME_BYTES = 64;

export function hasShellName(path: string, kind: keyof typeof SHELL_NAMES): boolean {
  return SHELL_NAMES[kind].names.has(fileNameOf(path));
}

/** The applet that a multi-call binary runs for this `argv[0]`. That of a login shell starts with a dash. */
function appletOf(startedAs: string): string {
  return fileNameOf(startedAs.replace(/^-/, ''));
}

/** Whether the file is a multi-call binary that starts no program under this `argv[0]`. */
export function isHarmlessApplet(path: string, startedAs: string): boolean {
  const applet = appletOf(startedAs);
  if (hasShellName(path, 'coreutils')) return hasShellName(applet, 'applets');
  if (!hasShellName(path, 'busybox')) return false;
  return hasShellName(applet, 'applets') || hasShellName(applet, 'busyboxApplets');
}

/** Whether a hard link of a multi-call binary may act as a shell or a wrapper under this `argv[0]`. */
export function mayStartAsShell(startedAs: string): boolean {
  const applet = appletOf(startedAs);
  if (new TextEncoder().encode(applet).length > MAX_STARTED_NAME_BYTES) return true;
  return hasShellName(applet, 'restricted') || applet.startsWith('busybox');
}

/** @param program a path, or the first word of a command. That of a login shell starts with a dash. */
function lookUp(program: string): KnownProgram | undefined {
  const name = program.slice(program.lastIndexOf('/') + 1 || Number(program.startsWith('-')));
  // The s6 suite has more than a hundred small programs that start the next one.
  return KNOWN_PROGRAMS.get(name) ?? (/^s6-[\w-]+$/.test(name) ? STARTER : undefined);
}

/** Whether a path or a command word names a shell. A multi-call binary is none under its own name. */
export function namesShell(program: string): boolean {
  return lookUp(program)?.kind === 'shell';
}

/** Whether it names a shell whose scripts have the syntax of `sh`. */
export function namesPosixShell(program: string): boolean {
  return lookUp(program) === POSIX_SHELL;
}

export function isMultiCall(path: string): boolean {
  return lookUp(path)?.kind === 'multiCall';
}

/** Whether the file is a shell, or contains one. */
export function isShell(path: string): boolean {
  const known = lookUp(path);
  return known?.kind === 'shell' || (known?.kind === 'multiCall' && known.hasShell);
}

/** Whether the file is a POSIX shell, or contains one. */
export function hasPosixShell(path: string): boolean {
  return namesPosixShell(path) || (isMultiCall(path) && isShell(path));
}

export function isWrapper(program: string): boolean {
  return lookUp(program)?.kind === 'wrapper';
}

/** Whether the file only serves to start other programs. */
export function isLauncher(path: string): boolean {
  return isShell(path) || isWrapper(path) || lookUp(path) === STARTER || path.endsWith('.sh');
}

/** The command line of a wrapper, taken apart. */
export interface WrapperCall {
  /** An option without a value has the empty text. */
  readonly options: ReadonlyMap<string, string>;
  readonly operands: readonly string[];
  readonly variables: readonly (readonly [name: string, value: string])[];
  /** What the wrapper starts. Empty if the arguments name nothing. */
  readonly command: readonly string[];
  readonly changesRoot: boolean;
}

/** Returns undefined if the first word is no wrapper. */
export function parseWrapperCall([program = '', ...words]: readonly string[]): WrapperCall | undefined {
  const known = lookUp(program);
  if (known?.kind !== 'wrapper') return undefined;
  const is = (name: string): boolean => known === KNOWN_PROGRAMS.get(name);
  const valued = known.valued?.split(' ') ?? [];
  const options = new Map<string, string>();
  while (words[0]?.startsWith('-')) {
    const option = words.shift() ?? '';
    if (option === '--') break;
    // `env -S` splits its value into further arguments.
    if (is('env') && option.startsWith('-S'))
      words.unshift(...(option.slice(2) || (words.shift() ?? '')).trim().split(/\s+/));
    else options.set(option, valued.includes(option) ? (words.shift() ?? '') : '');
  }
  const operands = words.splice(0, known.operands ?? 0);
  if (is('flock') && words[0] === '-c') words.unshift('/bin/sh');
  const variables: [string, string][] = [];
  while (/^\w+=/.test(words[0] ?? '')) {
    const [name = '', ...value] = (words.shift() ?? '').split('=');
    variables.push([name, value.join('=')]);
  }
  return { options, operands, variables, command: words, changesRoot: known.changesRoot === true };
}

const BEFORE_PROGRAM = new Set('! { do elif else exec if then time until while'.split(' '));

/** Whether a word of the shell's grammar, or a builtin, is followed by a command. */
export function precedesProgram(word: string): boolean {
  return BEFORE_PROGRAM.has(word);
}

/** Which words of a simple command name a program: the first after its variables, and those that wrappers start. */
export function findProgramWords(words: readonly string[]): number[] {
  const indexes: number[] = [];
  for (let at = 0; at < words.length; at++) {
    const word = words[at] ?? '';
    if (/^\w+=/.test(word)) continue;
    indexes.push(at);
    if (precedesProgram(word) || isMultiCall(word)) continue;
    const wrapped = parseWrapperCall(words.slice(at))?.command.length ?? 0;
    if (wrapped === 0 || wrapped >= words.length - at) break;
    at = words.length - wrapped - 1;
  }
  return indexes;
}
