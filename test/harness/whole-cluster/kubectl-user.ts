import assert from 'node:assert/strict';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { CommandResult } from '../plugin/plugin-runner.ts';
import { eventually } from '../runner/eventually.ts';
import type { WholeCluster } from './whole-cluster.ts';

const SEEN_BUDGET_MS = 240_000;
/** The time limit for starting or stopping pods on an emulated node. */
export const STARTS_MS = 300_000;
/** The same limit as a kubectl flag. */
export const STARTS = `--timeout=${STARTS_MS / 1_000}s`;
/** Longer than any command's own timeout. */
const COMMAND_LIMIT_MS = STARTS_MS + 60_000;

/** The result of a command in a container. */
export interface ExecResult {
  /** The exit code of `kubectl exec`. */
  readonly code: number | null;
  readonly text: string;
}

/** A kubectl user. Methods fail the test if a command has an unexpected result. */
export interface KubectlUser {
  /** Runs `kubectl ARGS`, split at single spaces, and returns its output. The command must succeed. */
  kubectl(args: string, input?: string): Promise<string>;
  /** Runs a command that must fail, and returns its error output. */
  refusal(args: string, input?: string): Promise<string>;
  /** `kubectl runtime-enforcer ARGS`. */
  plugin(args: string): Promise<string>;
  /** Returns an object, or undefined if it does not exist. */
  get(kind: string, name: string): Promise<KubeObject | undefined>;
  /** Polls an object until the callback returns a value, and returns that value. */
  until<Answer>(
    kind: string,
    name: string,
    ask: (object: KubeObject) => Answer | undefined,
    budgetMs?: number,
  ): Promise<Answer>;
  /** Runs `kubectl exec` in a pod or a workload such as `deployment/web`. Options may precede `--`. */
  exec(target: string, ...argv: readonly string[]): Promise<ExecResult>;
}

export function createKubectlUser({ user }: Pick<WholeCluster, 'user'>, namespace: string): KubectlUser {
  // kubectl accepts no flags before a plugin name or after the arguments of exec.
  const run = async ([command = '', ...args]: readonly string[], input?: string): Promise<CommandResult> =>
    await user.kubectl([command, '-n', namespace, ...args], {
      limitMs: COMMAND_LIMIT_MS,
      ...(input !== undefined && { input }),
    });
  const kubectl = async (args: string, input?: string): Promise<string> => {
    const { code, stdout, stderr } = await run(args.split(' '), input);
    assert.equal(code, 0, `kubectl ${args}: ${stderr}${stdout}`);
    return stdout;
  };
  const get = async (kind: string, name: string): Promise<KubeObject | undefined> => {
    const text = await kubectl(`get ${kind} ${name} --ignore-not-found -o json`);
    return text === '' ? undefined : (JSON.parse(text) as KubeObject);
  };
  return {
    kubectl,
    get,
    async refusal(args, input) {
      const { code, stdout, stderr } = await run(args.split(' '), input);
      assert.notEqual(code, 0, `kubectl ${args} was not refused: ${stdout}`);
      return stderr;
    },
    plugin: async (args) => await kubectl(`runtime-enforcer ${args}`),
    async until(kind, name, ask, budgetMs = SEEN_BUDGET_MS) {
      let seen: KubeObject | undefined;
      return await eventually(
        () => `${kind} ${name} reaches the expected state; last seen: ${JSON.stringify(seen)}`,
        async () => {
          seen = await get(kind, name);
          return seen === undefined ? undefined : ask(seen);
        },
        budgetMs,
      );
    },
    async exec(target, ...argv) {
      const options = argv.includes('--') ? [] : ['--'];
      const { code, stdout, stderr } = await run(['exec', target, ...options, ...argv]);
      return { code, text: `${stdout}${stderr}` };
    },
  };
}
