// During an upgrade and after a rollback, the controller and the plugin of 0.6.0 read what a newer agent has redacted.
import { join } from 'node:path';
import { redactArguments, redactCommand } from '@runtime-enforcer/api/credentials/redaction';
import type * as Conditions from '@runtime-enforcer/api/learning/proposed-conditions';
import { toProtectingRules } from '@runtime-enforcer/api/policy/effective-rules';
import type * as RecordedExecs from '@runtime-enforcer/api/policy/recorded-exec';
import type * as Suggestions from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import type * as Structures from '@runtime-enforcer/api/policy/suggestions/command-structure';
import type * as Violations from '@runtime-enforcer/api/resources/violation';
import { learnChain, podSpecOf } from '@runtime-enforcer/api/testing/learned-chains';
import { beforeAll, expect, it } from 'vitest';
import { UNTAGGED_RELEASES } from '../../../tools/release/version.ts';
import { releasedSources } from './released-sources.ts';

const BUILD_TIMEOUT_MS = 1_800_000;
const SHELL = { executablePath: '/usr/bin/dash', isCut: false, known: undefined };
const TEXTS = ['tool --token=a', "tool --token='a b'", 'tool --token="a!b"', 'tool --token=a!b'];

let sources: string;
beforeAll(async () => {
  sources = await releasedSources(UNTAGGED_RELEASES[6]);
}, BUILD_TIMEOUT_MS);

const load = (module: string): Promise<unknown> => import(join(sources, `lib/api/src/${module}.ts`));

it.each(TEXTS)('0.6.0 accepts the record of %s, and neither allows nor offers it', async (text) => {
  const { hasValidFacts } = (await load('resources/violation')) as typeof Violations;
  const { decideRecorded } = (await load('policy/recorded-exec')) as typeof RecordedExecs;
  const { offerCommands } = (await load('policy/shell-offer/command-offer')) as {
    offerCommands: typeof Suggestions.suggestCommands;
  };
  const { toShellCommand } = (await load('policy/shell-offer/text-structure')) as typeof Structures;
  const redacted = redactArguments(Buffer.from(`sh\0-c\0${text}\0`), SHELL);
  const record = { ...SHELL, ...redacted, containerName: 'app', caller: '/app', reason: 'Caller' } as const;
  const allowedShellCommands = ['tool {}{}', 'tool --token={}{}', text, record.arguments?.[2] ?? ''];
  const rules = toProtectingRules({
    allowed: [],
    otherMountNamespaces: 'deny',
    imageFiles: 'All',
    shells: 'Deny',
    allowedShellCommands,
  });

  expect(hasValidFacts(record)).toBe(true);
  expect(decideRecorded(rules, { ...record, arguments: ['sh', '-c', text] }).outcome).toBe('allowed');
  expect(decideRecorded(rules, record).outcome).toBe('violation');
  const command = toShellCommand(record) ?? expect.fail('the record has no arguments');
  expect(offerCommands([{ ...command, count: 1 }])).toMatchObject([{ kind: 'unlistable' }]);
});

it.each(TEXTS)('0.6.0 promotes no mark of %s, and warns that the shell stays allowed', async (text) => {
  const { proposeConditions } = (await load('learning/proposed-conditions')) as typeof Conditions;
  const command = redactCommand(['sh', '-c', text], SHELL);
  const execs = [
    { path: '/app', caller: 'FirstProgram' },
    { path: SHELL.executablePath, caller: '/app', command },
  ];
  const chain = { execs, running: ['/app'], countsShells: true };
  const [container] = proposeConditions(learnChain(chain), podSpecOf(chain));
  expect(JSON.stringify(container?.executables)).not.toContain('redacted');
  expect(container?.findings).toContainEqual(expect.objectContaining({ kind: 'openShell' }));
});
