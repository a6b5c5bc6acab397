import pino from 'pino';
import { describeError, isProgramFault } from '@runtime-enforcer/api/base/errors';

export const LOG_LEVELS = ['debug', 'info', 'warn', 'error'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/** The part of pino's interface that the programs use. */
export interface Logger {
  debug(fields: object, message: string): void;
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/** The destination to which a logger writes its lines. */
export interface LogOutput {
  /** Writes the text without blocking. Returns false if the text had to be dropped. */
  write(text: string): boolean;
}

/**
 * Creates a logger that writes one line of JSON for each message. An error in the field `err` is logged with the
 * messages of its causes. The stack trace is added only if the error indicates a bug, or if the log level is `debug`.
 *
 * @param options.component the name of the program, such as `agent`
 * @param options.onDropped called for each line that the output dropped
 */
export function createLogger(options: {
  component: string;
  level: LogLevel;
  output: LogOutput;
  onDropped: () => void;
}): Logger {
  const { component, level, output, onDropped } = options;
  return pino(
    {
      level,
      base: { component },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
      serializers: {
        err(error: unknown) {
          const message = describeError(error);
          if (level !== 'debug' && !isProgramFault(error)) return message;
          return { message, stack: error instanceof Error ? error.stack : undefined };
        },
      },
    },
    {
      write(line: string) {
        if (!output.write(line)) onDropped();
      },
    },
  );
}
