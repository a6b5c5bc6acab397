// Parses policy files. Large files are parsed in a worker thread, because a blocked event loop would delay the
// container runtime, which waits for the agent.

import { Worker } from 'node:worker_threads';
import { describeError } from '@runtime-enforcer/api/base/errors';
import {
  parsePolicyDocuments,
  type DocumentError,
  type Documents,
  type SourceFile,
} from '@runtime-enforcer/api/resources/policy-document';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { builtFiles } from '../base/built-files.ts';

/** The largest file that is parsed on the main thread. */
const INLINE_BYTES = 8 * 1024;
/** How long the worker thread may take to parse one file. */
const PARSE_TIMEOUT_MS = 60_000;
/** How long an idle worker thread is kept. It is then ended, because it uses several MiB of memory. */
const IDLE_MS = 5_000;
/** The heap limit of the worker thread in MiB. A file that needs more memory is reported as unreadable. */
const HEAP_MIB = 1024;

function startThread(): Worker {
  const thread = new Worker(builtFiles().policyParserWorker, {
    resourceLimits: { maxOldGenerationSizeMb: HEAP_MIB },
  });
  // Without a listener, an error of the thread ends the process.
  return thread.on('error', () => undefined);
}

export interface PolicyParser {
  /**
   * Parses the policies in a file. Errors in the file are part of the result, and so is a crash or a timeout of the
   * worker thread.
   */
  parse(source: SourceFile): Promise<Documents<WorkloadPolicy>>;
  stop(): Promise<void>;
}

export function createPolicyParser(): PolicyParser {
  let worker: Worker | undefined;
  let idle: NodeJS.Timeout | undefined;
  let last: Promise<unknown> = Promise.resolve();

  const end = async (): Promise<void> => {
    clearTimeout(idle);
    const ending = worker;
    worker = undefined;
    await ending?.terminate();
  };

  const parseInThread = async (source: SourceFile): Promise<Documents<WorkloadPolicy>> => {
    clearTimeout(idle);
    worker ??= startThread();
    const thread = worker;
    const { promise, resolve, reject } = Promise.withResolvers<Documents<WorkloadPolicy>>();
    const timer = setTimeout(
      () => reject(new Error(`parsing took longer than ${PARSE_TIMEOUT_MS / 1000} s`)),
      PARSE_TIMEOUT_MS,
    );
    const exited = (): void => reject(new Error('the parser thread ended'));
    thread.on('message', resolve).on('error', reject).on('exit', exited);
    thread.postMessage(source);
    try {
      return await promise;
    } catch (error) {
      await end();
      return { ok: false, errors: [unreadable(source.file, error)] };
    } finally {
      clearTimeout(timer);
      thread.off('message', resolve).off('error', reject).off('exit', exited);
      idle = setTimeout(() => void end(), IDLE_MS);
      idle.unref();
    }
  };

  return {
    async parse(source) {
      if (source.content.length <= INLINE_BYTES) return parsePolicyDocuments(source);
      const result = last.then(() => parseInThread(source));
      last = result;
      return await result;
    },
    stop: end,
  };
}

function unreadable(file: string, error: unknown): DocumentError {
  return {
    file,
    line: 1,
    column: 1,
    field: '',
    message: `the file could not be read: ${describeError(error)}`,
    expected: 'WorkloadPolicies of ordinary size',
    remedy: 'split the file',
  };
}
