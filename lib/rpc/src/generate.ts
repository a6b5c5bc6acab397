import { readFileSync, writeFileSync } from 'node:fs';
import protobuf from 'protobufjs';
import { listMessageTypes, renderCodecs } from './protobuf-source.ts';

const SOURCES = ['agent.proto', 'health.proto'].map(
  (name) => new URL(`../../../proto/${name}`, import.meta.url),
);
const NOTE = '// Generated from proto/agent.proto and proto/health.proto by lib/rpc/src/generate.ts.\n';
const LONG_TYPES: readonly string[] = ['int64', 'uint64', 'sint64', 'fixed64', 'sfixed64'];
const TYPES: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean', bytes: 'Uint8Array' };

/** Returns the contents of the generated files by path: the codecs and the types of the messages. */
function generatedFiles(): ReadonlyMap<string, string> {
  const root = new protobuf.Root();
  root.addJSON(protobuf.common.get('google/protobuf/timestamp.proto')?.nested ?? {});
  for (const source of SOURCES) protobuf.parse(readFileSync(source, 'utf8'), root);
  root.resolveAll();
  const types = listMessageTypes(root);
  return new Map([
    ['gen/codecs.ts', NOTE + renderCodecs(types, ({ fullName }) => fullName.slice(1))],
    ['gen/messages.ts', `${NOTE}\n${types.map(renderMessage).join('\n')}`],
  ]);
}

/** Renders the TypeScript interface of a message as `createMessageCodec` decodes it. An absent submessage is null. */
function renderMessage({ name, fieldsArray }: protobuf.Type): string {
  const fields = fieldsArray.map((field) => {
    const type = typeOf(field);
    if (field instanceof protobuf.MapField)
      return `  readonly ${field.name}: Readonly<Record<string, ${type}>>;`;
    if (field.repeated) return `  readonly ${field.name}: readonly ${type}[];`;
    if (field.resolvedType instanceof protobuf.Type) return `  readonly ${field.name}: ${type} | null;`;
    return `  readonly ${field.name}${field.partOf === null ? '' : '?'}: ${type};`;
  });
  return `export interface Wire${name} {\n${fields.join('\n')}\n}\n`;
}

function typeOf({ type, resolvedType }: protobuf.FieldBase): string {
  if (resolvedType instanceof protobuf.Type) return `Wire${resolvedType.name}`;
  return LONG_TYPES.includes(type) ? 'number | bigint' : (TYPES[type] ?? 'number');
}

if (import.meta.main) {
  for (const [name, text] of generatedFiles()) {
    const file = new URL(name, import.meta.url);
    if (!process.argv.includes('--check')) {
      writeFileSync(file, text);
    } else if (readFileSync(file, 'utf8') !== text) {
      console.error(`lib/rpc/src/${name} is not current: run \`npm run generate\``);
      process.exitCode = 1;
    }
  }
}
