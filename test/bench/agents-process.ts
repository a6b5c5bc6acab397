// Starts a process of simulated agents (controller-agents.ts), sends orders to it, and reports its unexpected end.

import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import type { AgentsAnswer, AgentsOrder } from './controller-agents.ts';

/** How much of its last output is printed for a process that has ended. */
const KEPT_CHARACTERS = 4_000;

export class AgentsProcess {
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, (answer: AgentsAnswer) => void>();
  /** Resolves with a description of the exit status, once the process has ended and all its output was read. */
  readonly #ended: Promise<string>;
  #lastOrderId = 0;
  #output = '';
  #isStopped = false;

  constructor(program = join(import.meta.dirname, 'controller-agents.ts')) {
    const child = fork(program, { stdio: ['ignore', 'pipe', 'pipe', 'ipc'] });
    this.#child = child;
    for (const stream of [child.stdout, child.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => {
        process.stderr.write(text);
        this.#output = (this.#output + text).slice(-KEPT_CHARACTERS);
      });
    }
    child.on('message', (answer: AgentsAnswer) => this.#waiting.get(answer.id)?.(answer));
    this.#ended = new Promise((resolve) => {
      child.on('close', (code, signal) => {
        const status = signal === null ? `exited with code ${code}` : `was killed by ${signal}`;
        const ending = `process ${child.pid} of simulated agents ${status}`;
        // Print at once, because no order may be open, and the benchmark then fails much later or for another reason.
        if (!this.#isStopped) console.error(`✗ ${ending}. ${this.#describeOutput()}`);
        resolve(ending);
      });
    });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Sends an order, and returns the count of its answer. Several orders can be open at a time. */
  async order(order: AgentsOrder): Promise<number> {
    const id = ++this.#lastOrderId;
    const answered = new Promise<AgentsAnswer>((resolve) => this.#waiting.set(id, resolve));
    // Sending fails if the process has ended. Ignore that error, because the exit status says more.
    this.#child.send({ id, order }, () => undefined);
    const answer = await Promise.race([answered, this.#ended.then((error) => ({ error }))]);
    this.#waiting.delete(id);
    if ('error' in answer) throw new Error(`agents, ${order.kind}: ${answer.error}`);
    return answer.count;
  }

  /** Suspends the process. Its agents then accept connections, and never answer. */
  suspend(): void {
    this.#child.kill('SIGSTOP');
  }

  /** Ends the process without a report. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#child.kill('SIGKILL');
    await this.#ended;
  }

  #describeOutput(): string {
    return this.#output === '' ? 'It had printed nothing.' : `Its last output was:\n${this.#output}`;
  }
}
