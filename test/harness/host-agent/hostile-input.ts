// What a tenant can pass to make redaction as slow as possible.
import { MAX_CANDIDATE_BYTES } from '@runtime-enforcer/agent/nri/credential-candidates';
import { MAX_COMMAND_BYTES } from '@runtime-enforcer/api/resources/limits';

const MEGABYTE = 1024 * 1024;
/** Leaves room for the shell, its option and a number. */
const TEXT_BYTES = MAX_COMMAND_BYTES - 20;

/** Shell commands of the greatest length. */
export const HOSTILE_COMMANDS: readonly string[] = [
  ['', 'pw=a '],
  ['', 'a --pw b;'],
  ['pw=a ', 'env '],
  ['pw=a ', 'a;'],
  ['pw=a ', '$('],
  ['tool --pw=', String.raw`\a`],
  ['tool "', '&pw='],
  ['tool "', '{pw:{'],
  ['tool ', '://a:'],
  ['tool @', '=a:'],
  ['mysql curl lftp zip mongo ', '-a '],
  [String.raw`sh -c "sh -c 'sh -c \"pw=a `, 'a '],
  [String.raw`a "a 'a \"a `, 'pw=a '],
  ['tool ', 'A'],
].map(([start = '', unit = '']) => start.padEnd(TEXT_BYTES, unit));

/** Environments of one megabyte. The first has as many credentials as are kept, and they overlap. */
export const HOSTILE_ENVIRONMENTS: Readonly<Record<string, () => string[]>> = {
  credentials: () => fill((index) => `TOKEN_${index}=${'A'.repeat(8 + (index % 255))}`),
  names: () => fill((index) => `${'key_'.repeat(60)}a${index}=Value-${index}`),
  options: () => fill((index) => `OPTIONS_${index}=${HOSTILE_COMMANDS[index % HOSTILE_COMMANDS.length]}`),
  variables: () => fill((index) => `V${index}=Value:${index}`),
};

/** Most variables are short, because the agent would not search an environment with more candidates. */
function fill(create: (index: number) => string): string[] {
  const variables: string[] = [];
  for (let bytes = 0; bytes < MEGABYTE; bytes += variables.at(-1)?.length ?? 0)
    variables.push(bytes < MAX_CANDIDATE_BYTES - 2 * TEXT_BYTES ? create(variables.length) : 'SHORT=value');
  return variables;
}
