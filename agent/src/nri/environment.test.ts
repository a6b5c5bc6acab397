import { inspect } from 'node:util';
import { ContainerCredentials } from '../base/container-credentials.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { drawnEnvironment, receiveContainer } from '../testing/drawn-environments.ts';
import { serviceVariables } from '../testing/service-variables.ts';
import { containerFromMessage, NRI_CODECS, type NriContainer } from './messages.ts';

const TOKEN = 'TOKEN=Secret-1';

function findIn(text: string, { credentials }: Pick<NriContainer, 'credentials'>): string[] | 'unknown' {
  if (credentials === 'unknown') return credentials;
  return credentials?.findIn(text, { isCut: false }).map(({ start, end }) => text.slice(start, end)) ?? [];
}

describe('the environment of a container', () => {
  it('keeps every variable in which the search finds a credential', async () => {
    await fc.assert(
      fc.property(drawnEnvironment, ({ variables }) => {
        const credentials = new ContainerCredentials(variables.map((each) => Buffer.from(each)));
        const text = Buffer.from(variables.join(' ')).toString('latin1');
        expect(findIn(text, receiveContainer(variables))).toEqual(findIn(text, { credentials }));
      }),
      { seed: Number(process.env['SEED'] ?? 1), numRuns: 300 },
    );
  });

  it('is not searched while the runtime waits, and is in no log and no JSON', () => {
    const container = receiveContainer([TOKEN]);
    expect(container.credentials).toHaveProperty('isSearched', false);
    expect(JSON.stringify(container) + inspect(container, { showHidden: true })).not.toContain('Secret-1');
  });

  it('keeps no variable of a Service', () => {
    const others = ['PATH=/usr/bin:/bin', 'DNS_PORT_53_UDP=udp://[fd00:10:96::a]:53'];
    expect(receiveContainer([...serviceVariables(500), ...others]).credentials).toBeUndefined();
  });

  it('is unknown above 128 KiB of candidates', () => {
    const long = new Array<string>(102).fill('A='.padEnd(9_000, 'a'));
    const withRest = (bytes: number): NriContainer =>
      receiveContainer([...long, 'B='.padEnd(bytes, 'b'), TOKEN]);
    expect(findIn(TOKEN, withRest(498))).toEqual(['Secret-1']);
    expect(findIn(TOKEN, withRest(499))).toBe('unknown');
  });

  it('is incomplete above 4,096 variables, and keeps the first', () => {
    const short = new Array<string>(4_095).fill('A=a');
    expect(receiveContainer([...short, TOKEN]).credentials).toHaveProperty('isComplete', true);
    expect(receiveContainer([...short, 'A=a', TOKEN]).credentials).toHaveProperty('isComplete', false);
    expect(findIn(TOKEN, receiveContainer([...short, TOKEN, 'A=a']))).toEqual(['Secret-1']);
  });

  it('has the last PATH, unless that is too long', () => {
    expect(receiveContainer(['PATH=/a', ...serviceVariables(600), 'PATH=/ä']).searchPath).toBe('/ä');
    expect(receiveContainer(['PATH=/a', 'PATH='.padEnd(4_097, '/')]).searchPath).toBeUndefined();
  });

  it('can have other fields between its variables, and ends with its container', () => {
    const field = (tag: string, value: string): string => tag + String.fromCharCode(value.length) + value;
    const container = field('\x42', 'PATH=/a') + field('\x0a', 'id') + field('\x42', TOKEN);
    const bytes = Buffer.from(field('\x12', container) + field('\x42', 'PATH=/b'));
    const received = NRI_CODECS.synchronize.decode(bytes).containers.map(containerFromMessage);
    bytes.fill(0);
    expect(received).toMatchObject([{ id: 'id', searchPath: '/a' }]);
    expect(received.map((each) => findIn(TOKEN, each))).toEqual([['Secret-1']]);
  });

  it('is invalid if a variable is longer than its container', () => {
    expect(() => NRI_CODECS.synchronize.decode(Buffer.from('1204420042021801', 'hex'))).toThrow(
      'not a valid',
    );
  });
});
