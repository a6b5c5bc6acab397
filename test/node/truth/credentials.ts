// Draws shell commands with credentials, and entries for them. The controller sees only redacted records, and may remove
// one only if the kernel then runs the real command.
import assert from 'node:assert/strict';
import { quoteWord } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { eventually } from '../../harness/runner/eventually.ts';
import { type Draw, pick } from '../kernel/draw.ts';
import { writePolicy } from './changes.ts';
import { type Outcome, SHELL } from './node-protocol.ts';
import { awaitChanges } from './round.ts';
import { policiesPath, removeScene, type Scene, startPod } from './scene.ts';

const COMMANDS = 24;
/** Every secret ends with this. */
const TAIL = 'Zq7Xk2Vb';
const CHARACTERS = Array.from('aaa7-+=/ !$;\'"\\é');
/** `%` stands for the secret. The last form has that of the container's environment. */
const FORMS = ['PGPASSWORD=% true', 'true --password=%', 'true --token %', "true 'X-Api-Key: '%", 'true %'];
const QUOTINGS: readonly ((secret: string) => string)[] = [
  quoteWord,
  (secret) => `"${secret.replaceAll(/["$\\]/g, '\\$&')}"`,
  // As some libraries do, this leaves `!` bare.
  (secret) => secret.replaceAll(/[ $;'"\\]/g, '\\$&'),
];
/** Undefined stands for the secret itself. */
const PLACEHOLDERS = ['{}{}', '{}{}', '{}', "'{}'", '"{}"', 'a{}', undefined];
const RULES = { imageFiles: 'All', readOnlyVolumes: 'Allow', shells: 'Deny', violationArguments: 'Record' };

interface DrawnCommand {
  /** The last word of the command, by which its record is found. */
  readonly tag: string;
  readonly command: string;
  readonly entry: string;
}

export async function playCredentials(scene: Scene): Promise<void> {
  const { draw, cluster } = scene;
  const token = drawSecret(draw);
  const drawn = Array.from({ length: COMMANDS }, (_, index) => drawCommand(draw, ` --case-${index}`, token));
  await writePolicy(scene, 'workload', 'protect', RULES);
  await awaitChanges(scene);
  const uid = scene.pods.get(await startPod(scene, 'own', { API_TOKEN: token })) ?? '';
  const attempts = drawn.map(
    ({ command }) => ({ path: SHELL, use: 'Program', file: 'image', shellCommand: command }) as const,
  );
  const attempt = (): Promise<readonly Outcome[]> => cluster.node.call('attempt', uid, attempts);
  try {
    assert.deepEqual(new Set(await attempt()), new Set(['denied']));
    const recorded = await eventually('each shell command has a record', async () => {
      const commands = await listRecordedCommands(scene);
      return commands.length === COMMANDS ? commands : undefined;
    });
    assert.deepEqual(
      recorded.filter((each) => each.includes(TAIL)),
      [],
    );

    await writePolicy(scene, 'workload', 'protect', {
      ...RULES,
      allowedShellCommands: drawn.map(({ entry }) => entry),
    });
    await awaitChanges(scene);
    const kept = await listRecordedCommands(scene);
    const outcomes = await attempt();
    for (const [index, { tag, command, entry }] of drawn.entries()) {
      const said = kept.some((each) => each.endsWith(tag)) ? 'denied' : 'ran';
      // A mark shows exactly whether its value fits the wide placeholder.
      if (said === 'ran' || entry.includes('{}{}'))
        assert.equal(said, outcomes[index], `${command} under ${entry}`);
    }
    assert.ok(kept.length > 0 && kept.length < COMMANDS, `${kept.length} records are left`);
  } finally {
    await removeScene(scene);
  }
}

function drawSecret(draw: Draw): string {
  return Array.from({ length: draw(4) }, () => pick(draw, CHARACTERS)).join('') + TAIL;
}

function drawCommand(draw: Draw, tag: string, token: string): DrawnCommand {
  const form = pick(draw, FORMS);
  const word = pick(draw, QUOTINGS)(form === FORMS.at(-1) ? token : drawSecret(draw));
  const fill = (value: string): string => form.replace('%', () => value) + tag;
  return { tag, command: fill(word), entry: fill(PLACEHOLDERS[draw(PLACEHOLDERS.length)] ?? word) };
}

async function listRecordedCommands(scene: Scene): Promise<string[]> {
  const policy = await scene.cluster.client.request({ path: `${policiesPath(scene)}/own` });
  const { status } = policy as { readonly status?: { readonly violations?: readonly ViolationRecord[] } };
  return (status?.violations ?? []).flatMap((record) => record.arguments?.[2] ?? []);
}
