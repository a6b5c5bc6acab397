const names = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/**
 * Small tools that start-up scripts often use, and that the analysis never treats as a container's application. Further
 * such tools, like `cat` and `mkdir`, are in {@link PASSIVE}.
 */
export const SCRIPT_TOOLS = names(
  'awk false find gawk hostname locale mawk nawk nproc run-parts seq sleep su true tty uname whoami',
);

/** Programs that change the content or the metadata of the files that their operands name. */
export const MODIFIERS = names('chgrp chmod chown patchelf setcap setfacl setfattr strip touch truncate');

/** Programs that may create the files, or fill the directories, that their operands name. */
export const WRITERS = names('curl dd git gunzip scp tar tee unxz unzip wget');

/**
 * Programs whose arguments are assumed to name no program that will run in the container. The arguments are data, as
 * for `cat`, or a command for another machine, as for `ssh`. So the analysis does not search them for program names.
 */
export const PASSIVE = names(`
  [ adduser apk apt apt-get basename bzip2 cat cksum cmp cp cut date df diff dirname dpkg du echo egrep envsubst expr fgrep
  file getcap getent grep gpg groups gzip head id install jq killall kubectl ldd ln logger ls md5sum mkdir mktemp mv objdump openssl pgrep
  pidof pip pip3 pkill printf ps readelf readlink realpath rm rmdir rsync sed sha1sum sha256sum sha512sum sort ssh stat tail test tr
  uniq update-alternatives useradd usermod wc which xz zip zstd
`)
  .union(MODIFIERS)
  .union(WRITERS);

export const SUPERVISORS = names(`
  circusd cron crond execlineb forego foreman goreman honcho incrond inetd monit my_init openrc overmind pm2
  pm2-runtime runit runit-init runsv runsvdir s6-linux-init s6-overlay-suexec s6-supervise s6-svscan sshd supercronic
  supervisord systemd xinetd
`);

/** Programs that choose and start a language runtime, such as Erlang's, which has helper programs of its own. */
export const MACHINE_LAUNCHERS = names('dyn_erl erl erlexec escript jsvc run_erl');

/** Programs that pass commands to a shell. */
export const COMMAND_RUNNERS = names('entr inotifyd make parallel script sg task watch');

/** Program names that are usually a subcommand when they appear as an argument, such as `install` in `tool install`. */
export const SUBCOMMANDS = names('info init install link login service sync test top unlink users');
