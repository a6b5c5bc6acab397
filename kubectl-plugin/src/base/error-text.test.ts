import { ApiError, ConnectionError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import { toPlainText } from './line.ts';
import { grep } from './command.ts';
import { Screen } from './screen.ts';
import { reportError } from './error-text.ts';
import { PluginError, UsageError } from './plugin-error.ts';

const status = (reason: string, message: string) => ({ kind: 'Status', reason, message });
const withCode = (code: string, message = code) => Object.assign(new Error(message), { code });

describe('reportError', () => {
  it('summarizes an error without its label and its remedy', () => {
    expect(reportError(new PluginError('bad\u001b\nmore', 'see --help')).summary).toBe('bad\\u{1b}');
    expect(reportError(new ApiError('GET /x', 403, status('Forbidden', 'no'))).summary).toBe(
      'Error from server (Forbidden): no',
    );
  });

  it.each<[string, unknown, number, string]>([
    ['a usage error', new UsageError('bad', 'see --help'), 2, 'error: bad\nsee --help'],
    ['a plugin error', new PluginError('bad'), 1, 'error: bad'],
    ['401', new ApiError('GET /x', 401, status('Unauthorized', 'Unauthorized')), 1, 'you must be logged in'],
    ['403', new ApiError('GET /x', 403, status('Forbidden', 'no')), 1, 'Error from server (Forbidden): no\n'],
    [
      '404 of an object',
      new ApiError('GET /x', 404, status('NotFound', 'wp "a" not found')),
      1,
      'Error from server (NotFound): wp "a" not found',
    ],
    [
      '404 of a kind',
      new ApiError('GET /x', 404, { message: '404 page not found' }),
      1,
      'are not installed in this cluster',
    ],
    [
      'a refusal',
      new ApiError('PUT /x', 422, status('Invalid', 'spec is wrong')),
      1,
      'Error from server (Invalid): spec is wrong',
    ],
    [
      'a busy server',
      new ApiError('GET /x', 429, status('TooManyRequests', 'slow down')),
      1,
      'try again later',
    ],
    [
      'a refused connection',
      new ConnectionError('GET /x', withCode('ECONNREFUSED', 'connect ECONNREFUSED')),
      1,
      'unable to connect to the server: connect ECONNREFUSED',
    ],
    ['a timeout', new ConnectionError('GET /x', new DOMException('late', 'TimeoutError')), 1, 'timed out'],
    [
      'an untrusted certificate',
      new ConnectionError('GET /x', withCode('SELF_SIGNED_CERT_IN_CHAIN', 'self-signed')),
      1,
      'its certificate is not trusted',
    ],
    [
      'a response that is not JSON',
      new ConnectionError('GET /x', new SyntaxError('Unexpected token <')),
      1,
      'the response is not JSON (Unexpected token <)',
    ],
    ['anything else', new Error('oh'), 1, 'error: oh'],
    ['a thrown string', 'oh', 1, 'error: oh'],
  ])('formats %s', (_, error, exitCode, text) => {
    const reported = reportError(error);
    expect(toPlainText(reported.text)).toContain(text);
    expect(reported.exitCode).toBe(exitCode);
    expect(toPlainText(reported.text)).not.toContain('\n    at ');
  });

  it('neither cuts nor wraps the commands of a remedy', () => {
    const words = Array.from({ length: 5_000 }, () => 'x');
    const { lines } = reportError(new PluginError('bad', { text: 'Run:', commands: [grep`${words} file`] }));
    const laidOut = lines.flatMap((line) => new Screen({}).layOut(line, 80));
    expect(laidOut).toEqual(['error: bad', 'Run:', `  grep ${'x '.repeat(5_000)}file`]);
  });

  it('escapes control characters and limits the length', () => {
    const { text } = reportError(new Error(`\u001b[2J\u202e${'x'.repeat(100_000)}`));
    expect(toPlainText(text)).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    expect(toPlainText(text).length).toBeLessThan(5_000);
  });
});

it.each([
  ['update', 'workloadpolicies', 'operator'],
  ['create', 'workloadpolicies', 'operator'],
  ['delete', 'workloadpolicies', 'policy-writer'],
  ['list', 'workloadpolicyproposals', 'viewer'],
  ['get', 'clusterworkloadpolicies', 'cluster-policy-viewer'],
  ['update', 'clusterworkloadpolicies', 'cluster-policy-writer'],
])('names the role that may %s %s', (verb, resource, role) => {
  const message = `User "ann" cannot ${verb} resource "${resource}" in API group "runtimeenforcer.kubewarden.io"`;
  const { text } = reportError(new ApiError('PUT /x', 403, status('Forbidden', message)));
  expect(toPlainText(text)).toContain(`ask an administrator for the ClusterRole runtime-enforcer-${role} (`);
});
