import { Command, CommanderError } from 'commander';
import { parseDuration, UNIT_MS } from '@runtime-enforcer/api/base/duration';
import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';
import { isDnsLabel } from '@runtime-enforcer/api/schema/kubernetes-name';

export interface FlagSpec {
  /** The name that the help shows for the flag's value, such as `FILE`. A boolean flag has none. */
  readonly value?: string;
  readonly short?: string;
  readonly help: string;
  readonly default?: string;
  /** The environment variable that supplies the value if the flag is not given. An empty variable is ignored. */
  readonly env?: string;
  /** Allows an empty value, as in `--name=`, even if the flags are parsed with `strict`. */
  readonly mayBeEmpty?: true;
}

/** The flags of a program, keyed by their names without the leading `--`. */
export type FlagSpecs<Name extends string = string> = Readonly<Record<Name, FlagSpec>>;

/** An address to listen on. An empty host means all interfaces, and the port 0 means any free port. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

interface ParseOptions {
  readonly environment?: Readonly<NodeJS.ProcessEnv>;
  /**
   * If true, the parser rejects a repeated flag, an empty value, a value that looks like the next flag (`--output
   * --once`), and a value for a boolean flag (`--once=true`).
   */
  readonly strict?: boolean;
  readonly maxOperands?: number;
}

export type Flags<Name extends string> = ReturnType<typeof parseFlags<Name>>;

/**
 * Parses flags as the Kubernetes components do: `--name=value`, `--name value`, or `--name` for true. If a flag is
 * repeated, the last value wins, unless `strict` is set. Apart from the checks of `strict`, a value is validated only
 * when the caller reads it through one of the returned functions, so an invalid flag of a disabled feature does no
 * harm.
 *
 * @throws UsageError for an invalid command line. The returned functions throw it for an invalid value.
 */
export function parseFlags<Name extends string>(
  args: readonly string[],
  specs: FlagSpecs<Name>,
  options: ParseOptions = {},
) {
  const { given, operands } = parseArguments(args, specs, options);
  const inherited = (name: Name): string => options.environment?.[specs[name].env ?? ''] ?? '';
  const text = (name: Name): string => given.get(name) ?? (inherited(name) || (specs[name].default ?? ''));
  const parse = <T>(name: Name, convert: (text: string) => T): T => {
    const source = given.has(name) || inherited(name) === '' ? '' : `${specs[name].env ?? ''}: `;
    const value = given.has(name) || text(name) !== '' ? JSON.stringify(text(name)) : 'is missing';
    try {
      return convert(text(name));
    } catch (cause) {
      throw new UsageError(`${source}--${name} ${value}: ${describeError(cause)}`, undefined, { cause });
    }
  };
  const choice = <Word extends string>(name: Name, words: readonly Word[]): Word =>
    parse(name, (value) => words.find((word) => word === value) ?? expected(`one of ${words.join(', ')}`));
  return {
    operands,
    /** Returns the value that the command line gives the flag, ignoring its environment variable and its default. */
    given: (name: Name): string | undefined => given.get(name),
    /** Returns the flag's value from the command line, or else from its variable, or else its default, or else ''. */
    text,
    /**
     * Returns the flag's value, converted by the given function. If that function throws, the flag's name and value are
     * added to the error message.
     */
    parse,
    choice,
    isTrue: (name: Name): boolean => choice(name, ['true', 'false']) === 'true',
  };
}

function parseArguments(
  args: readonly string[],
  specs: FlagSpecs,
  { strict = false, maxOperands = 0 }: ParseOptions,
) {
  const command = createCommand(specs, strict ? '' : ' [BOOL]');
  const given = new Map<string, string>();
  for (const [name, spec] of Object.entries(specs)) {
    command.on(`option:${name}`, (argument?: string | null) => {
      const value = argument ?? 'true';
      if (strict && given.has(name)) throw new UsageError(`--${name} is set twice; set it once`);
      const isNextFlag = /^-./.test(value) && !args.includes(`--${name}=${value}`);
      if (strict && (isNextFlag || (value === '' && !spec.mayBeEmpty)))
        throw new UsageError(`--${name} needs a value: --${name} ${spec.value ?? ''}`);
      given.set(name, value);
    });
  }
  try {
    command.parse(args, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    throw new UsageError(error.message.replace(/^error: /, '').replaceAll(/\p{Cc}/gu, ' '));
  }
  const excess = command.args[maxOperands];
  if (excess !== undefined) throw new UsageError(`unexpected argument ${JSON.stringify(excess)}`);
  return { given, operands: command.args };
}

function createCommand(specs: FlagSpecs, booleanArgument = ''): Command {
  const command = new Command().helpOption(false).allowExcessArguments().exitOverride();
  for (const [name, { value, short, help, default: standard, env }] of Object.entries(specs)) {
    command.option(
      `${short ? `-${short}, ` : ''}--${name}${value ? ` <${value}>` : booleanArgument}`,
      `${help}${standard ? ` (default: ${standard})` : ''}${env ? ` (env: ${env})` : ''}`,
    );
  }
  return command.configureOutput({ outputError: () => undefined }).configureHelp({ helpWidth: 120 });
}

/** Returns the list of flags for a help text, without a heading. */
export function formatFlags(specs: FlagSpecs): string {
  return createCommand(specs)
    .helpInformation()
    .replace(/^.*?Options:\n/s, '');
}

/** Throws a UsageError that says what a flag's value should have been, such as "expected a port from 0 to 65535". */
export function expected(description: string): never {
  throw new UsageError(`expected ${description}`);
}

export function parseInteger(text: string, min: number, max: number, kind = 'an integer'): number {
  const value = /^[0-9]{1,15}$/.test(text) ? Number(text) : Number.NaN;
  return value >= min && value <= max ? value : expected(`${kind} from ${min} to ${max}`);
}

export function parsePort(text: string): number {
  return parseInteger(text, 0, 65_535, 'a port');
}

/** Parses `HOST:PORT`, `[HOST]:PORT` or `:PORT`. */
export function parseAddress(text: string): Address {
  const [, ipv6, host, port] = /^(?:\[([0-9a-fA-F:.]+)\]|([^:[\]]*)):([0-9]{1,5})$/.exec(text) ?? [];
  if (port === undefined) expected('HOST:PORT, such as 127.0.0.1:9090 or [::1]:9090');
  return { host: ipv6 ?? host ?? '', port: parsePort(port) };
}

/** Parses an address like {@link parseAddress}, but returns undefined for `0` or '', which turn a server off. */
export function parseOptionalAddress(text: string): Address | undefined {
  return text === '0' || text === '' ? undefined : parseAddress(text);
}

/** Parses the names of namespaces, separated by commas. */
export function parseNamespaces(text: string): readonly string[] {
  const names = text === '' ? [] : text.split(',');
  return names.every(isDnsLabel) ? names : expected('names of namespaces, separated by commas');
}

const MAX_TIMER_MS = 2 ** 31 - 1;

/** Parses a duration of at least one millisecond, such as `30s` or `1m30s`. As in Go, the largest unit is the hour. */
export function parseDurationMs(text: string, maxMs = MAX_TIMER_MS): number {
  const ms = /^[\d.hms]+$/.test(text) ? (parseDuration(text) ?? 0) : 0;
  if (ms > maxMs) expected(`a duration of at most ${Math.floor(maxMs / UNIT_MS.h)}h`);
  return ms >= 1 ? ms : expected('a positive duration, such as 30s or 1m30s');
}

function otlpFlag(value: string, help: string, variable: string): FlagSpec {
  return { value, help, env: `OTEL_EXPORTER_OTLP_${variable}`, mayBeEmpty: true };
}

export const KUBECONFIG_FLAG = {
  value: 'FILE',
  help: "connect with this kubeconfig file, instead of the pod's service account",
} satisfies FlagSpec;

/** The flags that configure the export to an OpenTelemetry Collector. `readOtlpOptions` interprets them. */
export const OTLP_FLAGS = {
  'otlp-endpoint': otlpFlag(
    'ADDRESS',
    'export log records to the OpenTelemetry Collector at this address',
    'ENDPOINT',
  ),
  'otlp-protocol': {
    ...otlpFlag('grpc|http/protobuf', 'the OTLP protocol that the collector accepts', 'PROTOCOL'),
    default: 'grpc',
  },
  'otlp-ca-cert': otlpFlag('FILE', 'the CA certificate with which to verify the collector', 'CERTIFICATE'),
  'otlp-client-cert': otlpFlag(
    'FILE',
    'the client certificate to present to the collector',
    'CLIENT_CERTIFICATE',
  ),
  'otlp-client-key': otlpFlag('FILE', 'the private key of --otlp-client-cert', 'CLIENT_KEY'),
} satisfies FlagSpecs;
