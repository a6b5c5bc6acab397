import { constants } from 'node:buffer';
import { gzipSync } from 'node:zlib';
import { startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { reportError } from '../base/error-text.ts';

// The real limit is 512 MiB, and a test would need that much memory to reach it.
vi.mock(import('node:buffer'), async (importOriginal) => {
  const original = await importOriginal();
  return { ...original, constants: { ...original.constants, MAX_STRING_LENGTH: 2 ** 20 } };
});

async function requestBody(body: Buffer): Promise<unknown> {
  const server = await startFakeApiServer(({ response }) => {
    response.writeHead(200, { 'content-encoding': 'gzip' }).end(body);
  });
  onTestFinished(async () => await server.stop());
  return await server.client.request({ path: '/', acceptsGzip: true });
}

it('refuses a small response that expands beyond the limit of a plain one', async () => {
  const expandingTo = (bytes: number): Buffer => gzipSync('{}'.padEnd(bytes));
  expect(await requestBody(expandingTo(constants.MAX_STRING_LENGTH))).toEqual({});
  await expect(requestBody(expandingTo(constants.MAX_STRING_LENGTH + 1))).rejects.toMatchObject({
    name: 'ConnectionError',
    cause: { code: 'ERR_BUFFER_TOO_LARGE' },
  });
});

it.each([
  ['half of its data', 20],
  ['only its checksum and length', 8],
])('refuses a response that lacks %s', async (_, bytes) => {
  const error = await requestBody(gzipSync('{"items":["first","second"]}').subarray(0, -bytes)).catch(
    (caught: unknown) => caught,
  );
  expect(reportError(error).summary).toContain('the compressed response is incomplete or damaged');
});
