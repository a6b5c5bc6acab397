import { describe, expect, it } from 'vitest';
import {
  describeUnknownPrograms,
  findMismatch,
  findEntryProblem,
  fitsShellEntry,
  MAX_SHELL_ENTRY_BYTES,
  reviewEntry,
  shellCommandIn,
} from './shell-entry.ts';

describe('an entry', () => {
  it.each([
    'ping -c1 {}',
    'test ! -f /archive/{} && cp pg_wal/{} /archive/{}',
    'gzip < pg_wal/{} > /archive/{}.gz',
    `convert '{}' thumb-{}.png &`,
    'gzip -c "{}" | wc -c',
    '/controller/manager wal-archive --log-destination /log/postgres.json pg_wal/{} 2>&1',
    'exec "/usr/lib/postgresql/17/bin/postgres" -D "/data/{}" < "/dev/null" >/dev/null 2>&1',
    'kill -9 {}',
    'LANG=C timeout 5 nice -n 5 busybox ping {} &>/dev/null',
    'set -e; cd /work; if [ -d {} ]; then rm -r {}; else (printf "%s\\n" {}); fi',
    'cp "$PGDATA/pg_wal/{}" ${TARGET} *.log',
    'curl --max-time={} https://{}/health',
    'python3 /app/resize.py {}',
    'sh /app/archive.sh {}; sh /app/archive.sh {}',
    'tar cz /data | gpg -o /backup/{}',
    'echo é "😀" {}',
    `envdir "/run/etc/wal.d/env" wal-g wal-push "pg_wal/{}"`,
    '/usr/sbin/sendmail -t -i -f{}',
    String.raw`printf "%b" "Host: {}\n" >> /var/log/checks`,
    'java -Xmx1g -jar /opt/minify.jar /tmp/{}',
    'java -Dreport.title={}{} -cp /app Main',
    'python3 -u -m reports.monthly {}{}',
    `df {}{} | awk '{print $5}' | sed -n 's/%//p'`,
    'sudo -n -u www flock -n /run/{}.lock timeout --signal=KILL {} stdbuf -oL ping {}{}',
    'LANG={}{} date; env TZ={} date',
    '. /etc/profile; export A=b; cd /data/{}{} && gzip dump',
    'cp {} /backup/`date +%F`; cp {} "/backup/$(date +%F)/{}"',
    'rm ~/cache/{}/*',
    'ping "-v"{}',
    '(date; ls) > /log/{}{}',
    'sleep 1 & ping {}',
    `convert {}{} -rotate -?{}{} -label {}{}? 'it'\\''s {}{}'".png"`,
    // Without a placeholder, nothing needs to be known of a text.
    'for each in $(ls); do eval "$each"; done',
  ])('may be %s', (entry) => {
    expect(findEntryProblem(entry)).toBeUndefined();
    expect(reviewEntry(entry)).toMatchObject({ risks: [], opensShell: false });
  });

  it.each([
    ['', 'is not a shell command'],
    ['-x', 'is not a shell command'],
    ['a\0', 'is not a shell command'],
    ['é'.repeat(MAX_SHELL_ENTRY_BYTES / 2 + 1), 'has 1002 bytes'],
    ['{} -c1 host', 'would choose the program'],
    ['/opt/{}/run', 'would choose the program'],
    ['exec {}', 'would choose the program'],
    ['timeout 5 {}', 'would choose the program'],
    ['busybox {}', 'would choose the program'],
    ['$TOOL {}', 'not constant'],
    ['timeout $LIMIT ping {}', 'not constant'],
    ['sudo -n {}', 'would choose the program'],
    ['sudo -s ping {}', 'which argument of sudo is the program'],
    ['flock /lock -c {}', 'which argument of flock is the program'],
    ['env --split-string={} a', 'which argument of env is the program'],
    ['envdir /env {}{}', 'would choose the program'],
    ['strace -f {}', 'could choose the program'],
    ['nice --adj 5 {}', 'which argument of nice is the program'],
    ['env -S "ping -c1" {}', 'which argument of env is the program'],
    ['exec -a {} ping', 'exec is called with options'],
    ['exec < /in/{}', 'names no program'],
    ['PATH={} ping', 'could choose what runs'],
    ['env LD_PRELOAD=/lib/{} ping', 'could choose what runs'],
    ['RANDOM={}{} ping', 'could choose what runs'],
    ['LANG={}{} :; ping $LANG', 'a variable that later commands can read'],
    ['LANG={}{}; ping $LANG', 'a variable that later commands can read'],
    ['A+=b ping {}', 'shells differ'],
    ['export A={}', 'the builtin export'],
    ['local A={}', 'declares a variable'],
    ['cp {} /tmp/a; . /tmp/a', 'the builtin .'],
    ['echo $(({}))', 'the shell evaluates'],
    ['echo $(cat {})', 'the shell evaluates'],
    ['echo {} > a; $(cat a)', 'not constant'],
    ['echo {} > a; test -v "$(cat a)"', 'a placeholder in test'],
    ['echo {} | cat $(sh)', 'not a script file'],
    ['cat $(date){}', 'no "/" follows'],
    [`echo $'{}'`, 'the shell evaluates'],
    ['echo ${A:-{}}', 'expansion of a variable'],
    ['echo ${}', 'expansion of a variable'],
    ['echo {}; ping $_', 'not a simple variable'],
    ['echo {} $=_', 'shells differ'],
    ['cat "$DIR"{}', 'no "/" follows'],
    ['echo \\{}', 'a wildcard or a backslash'],
    ['echo "{}\\""', 'could hide the backslash'],
    ['rm {}?', 'a value that may be empty needs {}{}?'],
    ['rm {}{}/*', 'an expansion or an unquoted *'],
    ['rm "$DIR"/{}{}', 'an expansion or an unquoted $'],
    ['rm {}/{}{}', 'has both {} and {}{}'],
    ['rm \\{}{}', 'a backslash before a placeholder'],
    ['ls ~{}', 'a wildcard or a backslash'],
    ['ls {a,{}}', 'brackets or braces'],

    ['echo {}{}>out', 'file descriptor'],
    ['echo {}>out', 'file descriptor'],
    ['echo a >&{}', 'follows >&'],

    ['ping &>/dev/null {}', 'after &>'],
    ['cat <<END\n{}\nEND', 'here-document'],
    ['(sh) < /in/{}', 'not a script file'],
    ['ping a # {}', 'neither in an argument'],
    ['ping {}{}{}', 'adjacent'],
    [`ping${' {}'.repeat(17)}`, 'more than 16 placeholders'],
    ['echo $\\\n{}', 'a backslash at the end of a line'],
    ['echo "{}', 'not valid shell syntax'],
    ['f() { "$1"; }; f {}', 'not a simple command'],
    ['for a in {}; do ls; done', 'not a simple command'],
    ['[[ {} -eq 1 ]]', 'not a simple command'],
    ['time ping {}', 'shells differ'],
    ['sh < /tmp/pipe & echo {} > /tmp/pipe', 'not a script file'],
    ['eval {}', 'the builtin eval'],
    ['. /etc/{}', 'the builtin .'],
    [`trap '{}' EXIT`, 'the builtin trap'],
    ['read "{}"', 'the builtin read'],
    ['alias ping=sh\nping {}', 'declares a variable'],
    ['hash -p /bin/sh ping; ping {}', 'the builtin hash'],
    ['set -k; ping {}', 'set is called with options other than'],
    ['cd {} && ./run', 'the builtin cd'],
    ['test -v "{}"', 'a placeholder in test'],
    ['[ {} -eq 1 ]', 'a placeholder in test'],
    ['printf -v "{}" a', 'format of printf'],
    ['printf %n "{}"', 'format of printf'],
    [`sh -c '{}'`, 'could run the value of a placeholder as code'],
    ['sh -c -- {}{}', 'could run the value of a placeholder as code'],
    ['perl -e 1 -e {}', 'could run the value of a placeholder as code'],
    ['python3 -W ignore {}', 'not a script file'],
    ['python3 -m {}', 'not a script file'],
    ['php -c /etc/php.ini {}', 'not a script file'],
    ['java -Djava.class.path={} Main', 'not a script file'],
    ['flock /run/{}* date', 'not constant'],
    ['java -jar {}', 'not a script file'],
    ['cd {} && python3 run.py', 'the builtin cd'],
    ['python3.12 {}', 'not a script file'],
    ['echo {} | bash', 'not a script file'],
    ['echo {} | perl /dev/stdin', 'not a script file'],
    ['sh < /in/{}', 'not a script file'],
    ['echo {} > /tmp/a; sh /tmp/a', 'an earlier part of the command could write'],
    ['cp {} /tmp/a && /tmp/./a', 'an earlier part of the command could write'],
    [`awk '{}'`, 'part of the awk program'],
    ['awk -F: -f {} a', 'part of the awk program'],
    ['sed s/a/{}/', 'part of the sed script'],
    ['sed -e p -e {}{} a', 'part of the sed script'],
    ['psql -c {}{}', '"psql" would run the value of a placeholder as code'],
    ['su www -c {}', 'names a command'],
    ['tar --to-command={} -xf a', 'names a command'],
    ['find . -exec {} +', 'names a command'],
    ['/opt/loader sh -c {}', 'the argument "sh" would run'],
    ['/opt/loader python3 -c "{}"', 'the argument "python3" would run'],

    ['coreutils --coreutils-prog=env {}', 'an option instead of an applet'],
    ['node inspect {}', 'not a script file'],
    ['sort --compress-program={}', 'names a command'],
    ['sort --compress {}', 'names a command'],
    [`split --filter='gzip > {}'`, 'names a command'],
    ['gcc -wrapper {} a.c', 'names a command'],
    ['gcc -B/opt/{} a.c', 'names a command'],
    ['tool --exec {}', 'names a command'],
    [`${'( '.repeat(33)}ls {}${' )'.repeat(33)}`, 'opening brackets'],
  ])('may not be %j', (entry, reason) => {
    expect(findEntryProblem(entry)?.message).toContain(reason);
    expect(fitsShellEntry(entry, entry.replaceAll('{}', 'a'))).toBe(false);
  });
});

describe('the program that gets a value', () => {
  it.each(
    `gsed gfind gxargs gnuenv gnuchroot bsdtar uu-env original-awk gawk vim.basic nc.openbsd tini-amd64 dumb-init_1.2.5_x86_64
     bash5 zsh-5.9 bash-static posh php-cgi8.2 pypy3 sqlite3 pip3.13 dpkg apt-get runcon linux64 cttyhack fakeroot xvfb-run
     ldd /lib/ld-musl-x86_64.so.1 /lib64/ld64.so.2 qemu-aarch64-static busybox.nosuid busybox-extras`.split(
      /\s+/,
    ),
  )('is known to run it if it is %s, also as an applet or after a wrapper', (program) => {
    for (const start of ['', 'busybox ', 'coreutils ', 'gnutimeout 5 ']) {
      const review = reviewEntry(`${start}${program} {}{}`);
      expect(!review.ok || review.opensShell).toBe(true);
    }
  });

  it.each([
    ['ssh host uptime {}', '"ssh" can run its arguments'],
    ['git -C /repos/{} pull', '"git" can run its arguments'],
    ['cd /repos/{} && git pull', '"git" can run its arguments'],
    ['sudo tar -cf /backup/a.tar {}', '"tar" can run its arguments'],
    ['echo {} | xargs rm', '"xargs" can run its arguments or its input as code'],
    ['echo {} > /tmp/Makefile; make -f /tmp/Makefile', '"make" can run'],
    [`echo {} | awk '{ system($0) }'`, '"awk" can run'],
    [`echo {} | awk '{ print | "sh" }'`, '"awk" can run'],
    ['echo {} | sed s/a/b/e', '"sed" can run'],
    [`echo {} | sed '${'p; '.repeat(200)}e'`, '"sed" can run'],
    ['echo {} | sed -n e', '"sed" can run'],
    [`sh -c 'gzip $1' sh {}`, 'the code that is given to "sh"'],
    ['python3 -m pip install {}', '"pip" can run its arguments'],
    ['ip netns exec a {}', 'the argument "exec" of "ip"'],
    ['TARGET={} deploy', 'the variable TARGET'],
    ['sudo -u {} id', 'how "sudo" starts its command'],
    ['sort --{}', 'an option of "sort"'],
    [String.raw`printf '\u0025d' {}`, 'zsh reads'],
  ])('is a risk in %s, and gives a shell away with a wider placeholder', (entry, risk) => {
    const risks: unknown = expect.arrayContaining([expect.stringContaining(risk)]);
    expect(reviewEntry(entry)).toMatchObject({ risks, opensShell: false });
    for (const placeholder of ['{}{}', `'{}'`, '"{}"'])
      expect(reviewEntry(entry.replace('{}', placeholder))).toMatchObject({ risks, opensShell: true });
  });

  it.each([
    'git pull && ls {}{}',
    'gzip {}{} && git pull',
    'git log {} | mail -s {}{} root',
    'tar -c /data > /backup/{}{}',
  ])('gets no wide value in %s', (entry) => {
    expect(reviewEntry(entry)).toMatchObject({ opensShell: false });
  });

  it.each([
    ['ping -{}', 'for a negative number, write -?{}{}'],
    ['gzip > {}{}', 'can open a connection'],
    [String.raw`echo a > \/dev/tcp/{}/80`, 'can open a connection'],
  ])('runs no value in %s, which has another risk', (entry, risk) => {
    expect(reviewEntry(entry)).toMatchObject({ risks: [expect.stringContaining(risk)], opensShell: false });
  });

  it.each([
    'ping -c1 {} 2>&1',
    '/usr/bin/ping -c1 {}',
    'test ! -f /archive/{} && cp pg_wal/{} /archive/{}',
    'kill -9 {}',
    'rm -rf /var/lib/varnish/{}',
    'gnutimeout 5 busybox grep sh {} | wc -l',
    '/app/prepare && gzip < pg_wal/{} > /archive/{}.gz',
    '/app/report --all',
  ])('is known in %s', (entry) => {
    expect(findEntryProblem(entry)).toBeUndefined();
    expect(describeUnknownPrograms(entry)).toBeUndefined();
  });

  it.each([
    ['wal-g wal-push {}', '"wal-g"'],
    ['/controller/manager wal-archive --log-destination /log/postgres.json {}', '"/controller/manager"'],
    ['exec gcc -O2 -shared -o {}.so {}.c', '"gcc"'],
    ['/pg/postgres --check -F -c max_connections={} < "/dev/null"', '"/pg/postgres"'],
    ['timeout 5 python3 /app/resize.py {}', '"/app/resize.py"'],
    ['/app/script.sh {}', '"/app/script.sh"'],
    ['/app/ping {}', '"/app/ping"'],
    ['cat {} | encrypt | upload', '"encrypt" and "upload"'],
  ])('is accepted and named as unknown in %s', (entry, programs) => {
    expect(describeUnknownPrograms(entry)).toContain(
      `is passed to ${programs}, and Runtime Enforcer does not know`,
    );
  });
});

describe('a text', () => {
  it.each<[string, string, boolean]>([
    ['ping -c1 {}', 'ping -c1 host.example', true],
    ['ping -c1 {}', 'ping -c1 host.example; id', false],
    ['ping -c1 {}', 'ping -c1 $(id)', false],
    ['ping -c1 {}', 'ping -c1 a b', false],
    ['ping -c1 {}', 'ping -c1 ', false],
    ['ping -c1 {}', 'ping -c1 a\0', false],
    ['ping -c1 {}', 'ping -c1 -f', false],
    ['cc ""{}', 'cc ""@options', false],
    ['cat "{}"', 'cat "-n"', false],
    ['cat a{}', 'cat a-n', true],
    ['cat {}.txt', 'cat a.txt.txt', true],
    [`cat '{}'`, `cat 'a "$b" é'`, true],
    [`cat '{}'`, `cat 'a';id;'b'`, false],
    [`cat '{}'`, `cat 'a\nb'`, false],
    ['cat "{}"', `cat "it's; é"`, true],
    ['cat "{}"', 'cat "$HOME"', false],
    // In GBK, the last byte of the value and the `|` would be one character.
    ['cat {}|wc', 'cat 一|wc', false],
    // In GB18030 or EUC-TW, the closing quote would be the third byte of a character.
    [`cat '{}' '{}'`, `cat '一1' 'a'`, false],
    [`cat '{}' '{}'`, `cat '现' 'a'`, false],
    [`cat '{}1'`, `cat '一1'`, false],
    [`cat '{}'`, `cat '一1.txt'`, true],
  ])('under %s, %j fits: %s', (entry, text, fits) => {
    expect(fitsShellEntry(entry, text)).toBe(fits);
  });

  it.each<[string, string[], string[]]>([
    [
      'cat {}{}',
      [
        'a',
        'Иван123',
        `'报告 2026'`,
        String.raw`a\ b`,
        String.raw`M\üller`,
        `'it'"'"'s'`,
        String.raw`'it'\''s'`,
      ],
      [
        'a b',
        'a;id',
        '$(id)',
        '"$HOME"',
        '"`id`"',
        '*',
        '~',
        '{a,b}',
        '#',
        `'a`,
        `'a';id;'b'`,
        `$'a'`,
        'a>b',
      ],
    ],
    [
      'cat {}{}',
      [`'a\nb'`, `a'\n'b`, '"a\tb"', String.raw`"\$a\n"`, `'\x01'`],
      ['a\nid', 'a\\\nb', String.raw`a\\;id`],
    ],
    [
      'cat {}{}',
      ['a-n', `' -n'`],
      ['-n', `'-n'`, `''-n`, String.raw`\-n`, '"+n"', '@file', '=ls', '-90', `''`, ''],
    ],
    ['cat {}{}?', [`''`, '""', 'a'], ['', '-n']],
    [
      'cat -?{}{}',
      ['-90', `'-33.86'`, '90', `'a b'`],
      ['-', '-9a', '-9.', '-.5', '-1.2.3', '--9', '+9', `''`],
    ],
    ['cat -?{}{}?', ['-1', `''`], ['-n']],
    ['cat {}{}?-{}{}', ['a-n'], ['-n', `''-n`]],
    ['cat --size={}{}?', ['--size=', `'--size=-1'`, String.raw`--size\=a`], ['--size', '--sizes=1']],
    [`cat '/up/{}{}?'`, [`'/up/a?'`], ['/up/a?', '/up/a', `'/up/?'`]],
    ['cat /up/{}{}.png', [`/up/'a b'.png`, '"/up/a.png.png"'], ['/up/.png', `'/up/a.png'x`, '/down/a.png']],
  ])('under %s, has one of the words %j, and none of %j', (entry, fitting, denied) => {
    const fits = (word: string) => fitsShellEntry(`${entry} -`, `cat ${word} -`);
    expect(fitting.filter((word) => !fits(word))).toEqual([]);
    expect(denied.filter(fits)).toEqual([]);
  });

  it('known gap: a value in a placeholder can name any file', () => {
    expect(fitsShellEntry('cat /reports/{}', 'cat /reports/../etc/passwd')).toBe(true);
  });

  it('leaves the entry that it follows furthest', () => {
    const entries = ['ping -6 {}', 'ping -c1 {}', 'date'];
    expect(findMismatch(entries, 'ping -c1 a; id')).toEqual({
      entry: 'ping -c1 {}',
      fitting: 'ping -c1 a',
      rest: '; id',
    });
    expect(findMismatch(entries, 'date')).toBeUndefined();
  });

  it('is the last argument of the two forms of system()', () => {
    expect(shellCommandIn(['sh', '-c', 'a'])).toBe('a');
    expect(shellCommandIn(['sh', '-c', '--', 'a'])).toBe('a');
    expect(shellCommandIn(['sh', '-c', 'a', 'b'])).toBeUndefined();
    expect(shellCommandIn(['sh', '-ic', 'a'])).toBeUndefined();
  });
});

describe('the quoting of a wide placeholder', () => {
  it.each(['!', '^', ']', '{', '}', '#', '~'])('takes %s only in quotes or after a backslash', (special) => {
    expect(fitsShellEntry('echo {}{}', `echo a${special}b`)).toBe(false);
    for (const word of [`'a${special}b'`, `"a${special}b"`, `a\\${special}b`])
      expect(fitsShellEntry('echo {}{}', `echo ${word}`), word).toBe(true);
  });

  it('has a literal question mark within quotes', () => {
    expect(fitsShellEntry('echo {}{}?', "echo ''")).toBe(true);
    expect(fitsShellEntry("echo '{}{}?'", "echo ''")).toBe(false);
    expect(fitsShellEntry("echo '{}{}?'", "echo 'a?'")).toBe(true);
  });
});
