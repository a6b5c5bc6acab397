// Writes the code that encodes and decodes protobuf messages, for the generators of the folders `gen/`. protobufjs can
// create the same code at run time, but an agent would then do so at each start, while containers wait for it.

import protobuf from 'protobufjs';

const HEAD = `// @ts-nocheck
import protobuf from 'protobufjs/minimal.js';

const { Reader, Writer, util } = protobuf;
type MessageType = Pick<import('protobufjs').Type, 'encode' | 'decode' | 'fromObject' | 'toObject'>;
`;

export function listMessageTypes(namespace: protobuf.NamespaceBase): protobuf.Type[] {
  return namespace.nestedArray.flatMap((nested) => {
    if (nested instanceof protobuf.Type) return [nested];
    return nested instanceof protobuf.Namespace ? listMessageTypes(nested) : [];
  });
}

/**
 * Returns the source of a module that exports the object `MESSAGE_TYPES`. For each type, that object has the methods
 * `encode`, `decode`, `fromObject` and `toObject` of protobufjs, under the key that `toKey` returns.
 */
export function renderCodecs(
  types: readonly protobuf.Type[],
  toKey: (type: protobuf.Type) => string,
): string {
  const entries = types.map((type) => `  '${toKey(type)}': $${type.name} as MessageType,\n`);
  const table = `export const MESSAGE_TYPES = {\n${entries.join('')}};\n`;
  return [HEAD, ...types.map(renderCodec), table].join('\n');
}

/** Renders the constructor `$NAME` of a message, its default values, and its methods. */
function renderCodec(type: protobuf.Type): string {
  if (type.oneofsArray.some(({ oneof }) => oneof.length > 1))
    throw new Error(`${type.name} has a oneof, which the generated code does not support`);
  const name = `$${type.name}`;
  const methods = {
    encode: protobuf.encoder(type),
    decode: protobuf.decoder(type),
    fromObject: protobuf.converter.fromObject(type),
    toObject: protobuf.converter.toObject(type),
  };
  return [
    protobuf.Type.generateConstructor(type)
      .toString()
      .replace(/^function \w*/, `function ${name}`),
    ...type.fieldsArray.map((field) => `${name}.prototype.${field.name} = ${renderDefault(field)};`),
    ...Object.entries(methods).map(([key, code]) => `${name}.${key} = ${link(code.toString(), type)};`),
    '',
  ].join('\n');
}

function renderDefault(field: protobuf.Field): string {
  if (field.map) return 'util.emptyObject';
  if (field.repeated) return 'util.emptyArray';
  if (field.bytes) return 'util.newBuffer([])';
  if (field.long) return `util.Long.fromNumber(0, ${field.type.startsWith('u')})`;
  return JSON.stringify(field.defaultValue);
}

/** Replaces the variables that protobufjs would bind: `C` is the constructor, and `types[N]` is the type of field N. */
function link(code: string, { name, fieldsArray }: protobuf.Type): string {
  return code
    .replaceAll(/(?<=new |instanceof )C\b/g, () => `$${name}`)
    .replaceAll(/types\[(\d+)\](?:\.ctor)?/g, (_reference, index: string) => {
      const type = fieldsArray[Number(index)]?.resolvedType;
      return type instanceof protobuf.Enum
        ? `({ values: ${JSON.stringify(type.values)} })`
        : `$${type?.name}`;
    });
}
