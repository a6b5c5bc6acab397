// Release 0.7.0 searched a whole environment at once. Its sources are the reference for what must stay hidden.
import { join } from 'node:path';
import { drawnEnvironment, receiveContainer } from '@runtime-enforcer/agent/testing/drawn-environments';
import type * as Credentials from '@runtime-enforcer/api/credentials/container-credentials';
import { redactArguments } from '@runtime-enforcer/api/credentials/redaction';
import fc from 'fast-check';
import { beforeAll, expect, it } from 'vitest';
import { UNTAGGED_RELEASES } from '../../../tools/release/version.ts';
import { releasedSources } from './released-sources.ts';

const BUILD_TIMEOUT_MS = 1_800_000;
const EXEC = { executablePath: '/usr/bin/notify', isCut: false };
const RUNS = 1_000;

let released: typeof Credentials;
beforeAll(async () => {
  const sources = await releasedSources(UNTAGGED_RELEASES[7]);
  released = (await import(
    join(sources, 'lib/api/src/credentials/container-credentials.ts')
  )) as typeof Credentials;
}, BUILD_TIMEOUT_MS);

it('redacts every value of an environment that 0.7.0 redacts', () => {
  let compared = 0;
  fc.assert(
    fc.property(drawnEnvironment, ({ variables, secrets }) => {
      const previous = new released.ContainerCredentials(variables.map((each) => Buffer.from(each)));
      const text = Buffer.from([...variables, ...secrets].join('\n')).toString('latin1');
      const values = new Set(previous.findIn(text, EXEC).map(({ start, end }) => text.slice(start, end)));
      const { credentials } = receiveContainer(variables);
      const known = credentials === 'unknown' ? credentials : credentials?.toKnown();
      for (const value of values) {
        const recorded = redactArguments(Buffer.from(`notify\0${value}\0`, 'latin1'), { ...EXEC, known });
        expect(recorded.arguments?.[1], value).toMatch(/^\\?\{redacted[^{}]*\}$/);
        compared++;
      }
    }),
    { seed: Number(process.env['SEED'] ?? 1), numRuns: RUNS },
  );
  expect(compared).toBeGreaterThan(RUNS);
});
