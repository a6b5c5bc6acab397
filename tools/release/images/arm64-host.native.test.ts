import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runHostCommand } from '../../host/host-command.ts';
import { REPOSITORY } from '../../host/repository.ts';

/** Where the cross compiler's packages have the headers that an arm64 host has in /usr/include/aarch64-linux-gnu. */
const ARM64_HEADERS = '/usr/aarch64-linux-gnu/include';

it('make -C bpf builds the kernel programs on a host that calls itself aarch64', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-arm64-host-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  await writeFile(join(directory, 'uname'), '#!/bin/sh\necho aarch64\n', { mode: 0o755 });
  const build = join(directory, 'build');
  const variables = [`PATH=${directory}:${process.env['PATH']}`, `CPATH=${ARM64_HEADERS}`];

  const output = await runHostCommand(['env', ...variables, 'make', '-C', 'bpf', `BUILD=${build}`], {
    cwd: REPOSITORY,
  });

  expect(output).toContain('-I/usr/include/aarch64-linux-gnu');
  expect(await readdir(build)).toEqual(['enforcer.bpf.o', 'probe.bpf.o']);
});
