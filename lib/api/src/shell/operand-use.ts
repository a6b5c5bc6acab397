// What a program does with its operands and its input, as far as its file name shows.
import { fileNameOf } from '../paths/executable-path.ts';
import { hasShellName, isLauncher, isMultiCall, namesShell } from './known-programs.ts';

/**
 * - `data`: no operand and no input chooses a program.
 * - `applet`: the first operand names one of its applets.
 * - `wrapper`: it starts its command once, and passes the arguments on unchanged.
 * - `script`: it runs the script in its first operand, and passes the other operands to that script.
 * - `code`: it takes code or a command from its operands or its input.
 */
export type OperandUse = 'data' | 'applet' | 'wrapper' | 'script' | 'code' | 'unknown';

/**
 * - `starter`: its operands are a command, after options that are not known.
 * - `language`: it takes code, with which it can start a command.
 * - `runner`: some of its operands can name a command.
 */
type CodeUse = 'starter' | 'language' | 'runner';

/** Besides the harmless applets of coreutils. */
const DATA_PROGRAMS = toSet(
  `b2sum base32 bunzip2 bzcat bzip2 cmp comm diff dig egrep fgrep fold getconf getent grep gunzip gzip host hostname kill
   link lz4 nl nslookup od paste pgrep pidof pigz ping ping6 pkill ps rev sha224sum sha384sum shred tac tracepath
   traceroute truncate unlink unxz unzstd xz xzcat zcat zstd`,
);
const PLAIN_WRAPPERS = toSet(
  `catatonit chpst dumb-init env envdir envuidgid flock gosu ionice nice nohup s6-envdir s6-setuidgid setpriv setsid
   setuidgid stdbuf su-exec sudo taskset timeout tini`,
);
/** Besides the shells of known-programs.ts. */
const INTERPRETERS = toSet(
  `dotnet elixir elvish escript groovy guile ipython jruby loksh lua luajit mono node nodejs nu oksh osh pdksh perl php
   php-cgi posh pypy python qjs racket rksh ruby sash tclsh ts-node tsx wish xonsh`,
);
/** Besides the wrappers of known-programs.ts. */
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
  // They start commands in a container or on another host, or have an option that names a command.
  `autossh buildah crictl crun ctr dbclient docker ftp git kubectl lftp man mosh nc ncat nerdctl netcat podman rsh rsync
   runc scp sftp smbclient socat ssh sshpass systemd-nspawn tar`,
  // They run the tasks of a project, or the scripts of a package.
  `ansible ansible-playbook ant apk apt apt-get bundle bunx cargo cmake composer conda dnf dpkg gem go gradle make mamba
   microdnf micromamba mvn ninja npm npx pacman pip pipenv pipx pnpm poetry rake rpm snap tdnf tox uv uvx yarn yum zypper`,
);

/** As in `gsed`, `gnuenv`, `bsdtar` and `uu-timeout`. */
const VENDOR_PREFIX =
  /^(?:g|gnu|bsd|uu[-_])(?=(?:chroot|env|find|m4|make|nice|nohup|runcon|sed|stdbuf|tar|timeout|xargs)$)/;
/** As in `vim.basic`, `nc.openbsd` and `tini-amd64`. */
const BUILD_SUFFIX =
  /[-_.](?:aarch64|amd64|arm64|basic|distrib|nox|openbsd|real|static|tiny|traditional|x86_64)$/;
/** As in `python3.13` and `zsh-5.9`. */
const VERSION = /[-_.\d]+$/;
/** Dynamic loaders and emulators. */
const LOADER_NAME = /^(?:ld-|ld(?:64)?\.so|qemu-(?:aarch64|arm|i386|x86_64))/;
/** A file in another directory, such as `/app/ping`, is the application's own. */
const SYSTEM_PROGRAM = /^(?:(?:\/usr(?:\/local)?)?\/s?bin\/)?[^/]+$/;

/** The file name of a program, without what a distribution adds to it. */
export function toUsualName(program: string): string {
  const name = fileNameOf(program);
  return name.replace(BUILD_SUFFIX, '').replace(VENDOR_PREFIX, '');
}

/** @param program the first word of a command */
export function operandUseOf(program: string): OperandUse {
  const name = toUsualName(program);
  const names = [name, name.replace(VERSION, '')];
  // busybox takes an applet under every name that begins with its own.
  if (isMultiCall(name) || name.startsWith('busybox')) return 'applet';
  if (PLAIN_WRAPPERS.has(name)) return 'wrapper';
  if (names.some((each) => namesShell(each) || INTERPRETERS.has(each))) return 'script';
  if (codeUseOf(name) !== undefined) return 'code';
  const takesData = hasShellName(name, 'applets') || DATA_PROGRAMS.has(name);
  return takesData && SYSTEM_PROGRAM.test(program) ? 'data' : 'unknown';
}

/** @param name from {@link toUsualName} */
export function codeUseOf(name: string): CodeUse | undefined {
  const names = [name, name.replace(VERSION, '')];
  if (names.some(isStarter)) return 'starter';
  if (names.some((each) => LANGUAGES.has(each))) return 'language';
  return names.some((each) => RUNNERS.has(each)) ? 'runner' : undefined;
}

function isStarter(name: string): boolean {
  // isLauncher counts every shell script, but a script need not run its operands.
  if (name.endsWith('.sh')) return false;
  return isLauncher(name) || STARTERS.has(name) || LOADER_NAME.test(name);
}

/** The words of some texts. */
export function toSet(...texts: readonly string[]): ReadonlySet<string> {
  return new Set(texts.flatMap((text) => text.split(/\s+/)));
}
