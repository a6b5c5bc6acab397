// Classifies programs, by file name, by what they do with their arguments and input. That decides whether it is safe to
// pass a placeholder's value to them.
import { fileNameOf } from '../paths/executable-path.ts';
import { hasShellName, isLauncher, isMultiCall, namesShell } from './known-programs.ts';

/**
 * What a program does with its arguments:
 * - `data`: neither its arguments nor its input choose a program.
 * - `applet`: its first argument names one of its tools, as with busybox.
 * - `wrapper`: it starts its command once, and passes the arguments on unchanged.
 * - `script`: it runs the script in its first operand, and passes the other operands to that script.
 * - `code`: it takes code or a command from its arguments or its input.
 */
export type OperandUse = 'data' | 'applet' | 'wrapper' | 'script' | 'code' | 'unknown';

/**
 * How a program can run code from its arguments:
 * - `starter`: its arguments are a command, which follows options that this code does not know, as with `strace`.
 * - `language`: it takes code that can start a command, as `awk` does.
 * - `runner`: some of its arguments can name a command, as with `find` or `ssh`.
 */
type CodeUse = 'starter' | 'language' | 'runner';

/** Programs that treat all arguments as data, in addition to the harmless coreutils tools in known-programs.ts. */
const DATA_PROGRAMS = toSet(
  `b2sum base32 bunzip2 bzcat bzip2 cmp comm diff dig egrep fgrep fold getconf getent grep gunzip gzip host hostname kill
   link lz4 nl nslookup od paste pgrep pidof pigz ping ping6 pkill ps rev sha224sum sha384sum shred tac tracepath
   traceroute truncate unlink unxz unzstd xz xzcat zcat zstd`,
);
const PLAIN_WRAPPERS = toSet(
  `catatonit chpst dumb-init env envdir envuidgid flock gosu ionice nice nohup s6-envdir s6-setuidgid setpriv setsid
   setuidgid stdbuf su-exec sudo taskset timeout tini`,
);
/** Programs that run a script file, in addition to the shells in known-programs.ts. */
const INTERPRETERS = toSet(
  `dotnet elixir elvish escript groovy guile ipython jruby loksh lua luajit mono node nodejs nu oksh osh pdksh perl php
   php-cgi posh pypy python qjs racket rksh ruby sash tclsh ts-node tsx wish xonsh`,
);
/** Programs that start the command in their arguments, in addition to the wrappers in known-programs.ts. */
const STARTERS = toSet(
  `bwrap capsh catchsegv cgexec choom chronic chrt cpulimit cttyhack daemon daemonize dbus-launch
   dbus-run-session doas eatmydata entr envdir envuidgid execlineb fakeroot faketime firejail getty ifne inotifyd
   ksu ldd libc.so linux32 linux64 ltrace nocache openvt parallel pee perf pkexec prlimit proot proxychains rlwrap
   run-init run-parts run0 runcon schedtool schroot screen script setarch setlock setuidgid sg softlimit ssh-agent
   start-stop-daemon strace switch_root systemd-cat systemd-inhibit systemd-run tcpsvd telnetd tmux torsocks uclampset
   udpsvd uevent unbuffer valgrind watch wine with-contenv xvfb-run`,
);
const LANGUAGES = toSet(
  `awk bpftrace bun clojure dc deno duckdb ed emacs erl ex expect gawk gdb gnuplot irb java jrunscript jshell julia lldb
   m4 mariadb mawk mongo mongosh mysql nawk nvim octave original-awk psql R Rscript rvim scala sed sqlite sqlplus vi view
   vim`,
);
const RUNNERS = toSet(
  'at batch crontab find',
  // These programs start commands in a container or on another host, or have an option that names a command.
  `autossh buildah crictl crun ctr dbclient docker ftp git kubectl lftp man mosh nc ncat nerdctl netcat podman rsh rsync
   runc scp sftp smbclient socat ssh sshpass systemd-nspawn tar`,
  // These programs run the tasks of a project, or the scripts of a package.
  `ansible ansible-playbook ant apk apt apt-get bundle bunx cargo cmake composer conda dnf dpkg gem go gradle make mamba
   microdnf micromamba mvn ninja npm npx pacman pip pipenv pipx pnpm poetry rake rpm snap tdnf tox uv uvx yarn yum zypper`,
);

/** Matches a vendor's prefix before a standard tool's name, as in `gsed`, `gnuenv`, `bsdtar` and `uu-timeout`. */
const VENDOR_PREFIX =
  /^(?:g|gnu|bsd|uu[-_])(?=(?:chroot|env|find|m4|make|nice|nohup|runcon|sed|stdbuf|tar|timeout|xargs)$)/;
/** Matches a suffix that names the build of a program, as in `vim.basic`, `nc.openbsd` and `tini-amd64`. */
const BUILD_SUFFIX =
  /[-_.](?:aarch64|amd64|arm64|basic|distrib|nox|openbsd|real|static|tiny|traditional|x86_64)$/;
/** Matches the version at the end of a program's name, as in `python3.13` and `zsh-5.9`. */
const VERSION = /[-_.\d]+$/;
/** Matches the names of dynamic loaders and emulators, which run the program in their arguments. */
const LOADER_NAME = /^(?:ld-|ld(?:64)?\.so|qemu-(?:aarch64|arm|i386|x86_64))/;
/** Matches a bare name, or a path in a system directory. A file such as `/app/ping` may be an unrelated program. */
const SYSTEM_PROGRAM = /^(?:(?:\/usr(?:\/local)?)?\/s?bin\/)?[^/]+$/;

/** Returns a program's file name without a distribution's prefix or suffix, so `/usr/bin/bsdtar` becomes `tar`. */
export function toUsualName(program: string): string {
  const name = fileNameOf(program);
  return name.replace(BUILD_SUFFIX, '').replace(VENDOR_PREFIX, '');
}

/** Returns what a program does with its arguments. `program` is the first word of a command. */
export function operandUseOf(program: string): OperandUse {
  const name = toUsualName(program);
  const names = [name, name.replace(VERSION, '')];
  // busybox treats its first argument as a tool under any name that begins with `busybox`.
  if (isMultiCall(name) || name.startsWith('busybox')) return 'applet';
  if (PLAIN_WRAPPERS.has(name)) return 'wrapper';
  if (names.some((each) => namesShell(each) || INTERPRETERS.has(each))) return 'script';
  if (codeUseOf(name) !== undefined) return 'code';
  const takesData = hasShellName(name, 'applets') || DATA_PROGRAMS.has(name);
  return takesData && SYSTEM_PROGRAM.test(program) ? 'data' : 'unknown';
}

/**
 * Returns how a program can run code from its arguments, if that is known. `name` must come from {@link toUsualName}.
 */
export function codeUseOf(name: string): CodeUse | undefined {
  const names = [name, name.replace(VERSION, '')];
  if (names.some(isStarter)) return 'starter';
  if (names.some((each) => LANGUAGES.has(each))) return 'language';
  return names.some((each) => RUNNERS.has(each)) ? 'runner' : undefined;
}

function isStarter(name: string): boolean {
  // Exclude shell scripts first. `isLauncher` below accepts every `.sh` file, but a script need not run its arguments.
  if (name.endsWith('.sh')) return false;
  return isLauncher(name) || STARTERS.has(name) || LOADER_NAME.test(name);
}

/** Builds a set from strings of whitespace-separated words. */
export function toSet(...texts: readonly string[]): ReadonlySet<string> {
  return new Set(texts.flatMap((text) => text.split(/\s+/)));
}
