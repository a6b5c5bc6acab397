// Writes gen/abi.ts from bpf/abi.h. abi-header.test.ts checks that the result is current.
import { readFileSync, writeFileSync } from 'node:fs';

import { parseAbiHeader, type AbiEnum, type AbiHeader, type AbiStruct } from './abi-header.ts';

const HEADER = new URL('../../../bpf/abi.h', import.meta.url);
const COPY = new URL('gen/abi.ts', import.meta.url);

/** Returns the source code of gen/abi.ts for a parsed header. */
export function renderAbi(header: AbiHeader): string {
  return [
    '// Generated from bpf/abi.h by agent/src/kernel/generate-abi.ts: change the header, then run that again.\n',
    ...header.constants.map(({ name, value }) => `export const ${name} = ${value};`),
    '',
    '/** Key sizes of the allow-list tables, ascending; table `allowed_<bytes>`. */',
    `export const ALLOWED_KEY_BYTES = Object.freeze([${header.allowedKeyBytes.join(', ')}] as const);\n`,
    ...header.enums.map(renderEnum),
    ...header.structs.map(renderStruct),
  ].join('\n');
}

function renderEnum({ name, members }: AbiEnum): string {
  const type = name.replace(/(?:^|_)(\w)/g, (_, letter: string) => letter.toUpperCase());
  const lines = members.map((member) => `  ${member.name}: ${member.value},`);
  return `export const ${type} = Object.freeze({\n${lines.join('\n')}\n} as const);\nexport type ${type} = (typeof ${type})[keyof typeof ${type}];\n`;
}

function renderStruct({ name, size, fields }: AbiStruct): string {
  const offsets = fields.map((field) => `    ${field.name}: ${field.offset},`);
  return [
    `export const ${name.toUpperCase()}_LAYOUT = Object.freeze({`,
    `  size: ${size},`,
    '  offsets: Object.freeze({',
    ...offsets,
    '  } as const),',
    '} as const);\n',
  ].join('\n');
}

if (import.meta.main) writeFileSync(COPY, renderAbi(parseAbiHeader(readFileSync(HEADER, 'utf8'))));
