import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import type { RequestOptions } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { toPlainText } from '../base/line.ts';
import { reportError } from '../base/error-text.ts';
import { createCredentialProgram, createCredentialProgramUser } from './credential-program.ts';

const CLUSTER = { name: 'c', server: 'https://api:6443', skipTLSVerify: false };
const USER = createCredentialProgramUser({ name: 'u' });

let directory = '';
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-credentials-'));
});
afterAll(async () => await rm(directory, { recursive: true }));

/** A credential program that runs a shell script. */
const program = (script: string, more: object = {}, timeoutMs = 120_000) =>
  createCredentialProgram({
    exec: { command: 'sh', args: ['-c', script], ...more },
    cluster: CLUSTER,
    interactive: false,
    timeoutMs,
  });
const answer = (status: object) => `echo '${JSON.stringify({ kind: 'ExecCredential', status })}'`;

async function failure(asked: ReturnType<typeof program>): Promise<string> {
  return await asked.ready().then(
    () => '',
    (error: unknown) => toPlainText(reportError(error).text),
  );
}

describe('createCredentialProgram', () => {
  it('runs once for concurrent requests, with the environment of client-go', async () => {
    const seen = join(directory, 'once');
    const asked = program(
      `echo "$KUBERNETES_EXEC_INFO $SET" >> ${seen}; sleep 0.1; ${answer({ token: 'secret' })}`,
      { env: [{ name: 'SET', value: 'yes' }], provideClusterInfo: true },
    );
    const requests: RequestOptions[] = [{ headers: { accept: 'x' } }, {}, {}];
    await Promise.all(requests.map(async (request) => await asked.applyAuthentication(USER, request)));
    expect(requests.map(({ headers }) => headers)).toEqual([
      { accept: 'x', authorization: 'Bearer secret' },
      { authorization: 'Bearer secret' },
      { authorization: 'Bearer secret' },
    ]);
    const [line = '', ...more] = (await readFile(seen, 'utf8')).trimEnd().split('\n');
    expect(more).toEqual([]);
    expect(line).toMatch(/^\{"kind":"ExecCredential".*"interactive":false.*"server":"https:.*\} yes$/);
  });

  it('runs again after the credential expires', async () => {
    const seen = join(directory, 'again');
    const ended = { token: 'old', expirationTimestamp: '2020-01-01T00:00:00Z' };
    const asked = program(`echo >> ${seen}; ${answer(ended)}`);
    await asked.ready();
    await asked.ready();
    expect((await readFile(seen, 'utf8')).length).toBeGreaterThan(1);
  });

  it('supports client certificates', async () => {
    const asked = program(answer({ clientCertificateData: 'pem', clientKeyData: 'key' }));
    const request: RequestOptions = {};
    await asked.applyAuthentication(USER, request);
    expect(request).toEqual({ cert: 'pem', key: 'key' });
  });

  it('times out without waiting for descendants', async () => {
    expect(await failure(program('sleep 2; true', {}, 200))).toContain('timed out after 0.2 s');
  });

  it.each<[string, object, string, string]>([
    ['is missing', { command: 'nosuch', installHint: 'brew install nosuch' }, 'is not installed', 'brew'],
    ['is missing and has no install hint', { command: 'nosuch' }, 'is not installed', '--user'],
    ['fails', { args: ['-c', 'exit 7'] }, 'exited with code 7', ''],
    ['prints invalid output', { args: ['-c', 'echo hello'] }, 'returned no credential', ''],
    ['needs to prompt', { interactiveMode: 'Always' }, 'requires an interactive terminal', 'on a terminal'],
  ])('is named in the error if it %s', async (_, exec, text, remedy) => {
    const printed = await failure(program('true', exec));
    expect(printed).toContain("the kubeconfig's credential program ");
    expect(printed).toContain(text);
    expect(printed).toContain(remedy);
  });

  it('is not installed if the search in PATH is denied, and cannot be run if its path is given', async () => {
    // Root can enter every directory, so a file without execute permission causes the EACCES.
    const file = join(directory, 'login');
    await writeFile(file, '', { mode: 0o644 });
    const searched = program('', { command: 'login', env: [{ name: 'PATH', value: directory }] });
    expect(await failure(searched)).toContain('is not installed');
    expect(await failure(program('', { command: file }))).toContain('cannot be run (EACCES)');
  });
});
