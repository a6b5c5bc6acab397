// Attaches and detaches the "file checks": the BPF programs that check interpreters, libraries and scripts. The agent
// attaches them when a policy or learning needs them, and detaches them when that need ends.

import { rename, rm } from 'node:fs/promises';
import type { FlagSetting } from '@runtime-enforcer/api/resources/rule-settings';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { AttachmentKind } from './load/attachment.ts';
import type { CountFailure } from './failures.ts';
import type { NativeObject } from './native.ts';
import { listPins, type PinDirectory } from './load/pins.ts';

/**
 * The kernel hooks at which bpf/file_checks.h checks interpreters, libraries and scripts. These names are also part of
 * the file names under which the programs are pinned in /sys/fs/bpf.
 */
export const FILE_HOOKS = ['interpreter', 'mmap', 'mprotect', 'open'] as const;
export type FileHook = (typeof FILE_HOOKS)[number];

const HOOKS_BY_CHECK: Readonly<Record<FlagSetting, readonly FileHook[]>> = {
  otherMountNamespaces: [],
  foreignRoot: [],
  readOnlyVolumes: [],
  initFiles: [],
  denied: ['interpreter'],
  drift: ['interpreter', 'open'],
  imageFiles: [],
  allowedInScripts: [],
  unlistedCommands: [],
  violationArguments: [],
  shells: [],
  libraries: ['mmap', 'mprotect'],
  memoryFiles: ['mmap', 'mprotect'],
};

export function isFileHook(name: string): name is FileHook {
  return FILE_HOOKS.some((hook) => hook === name);
}

export interface FileChecks {
  /**
   * Requests the BPF programs that enforce certain policy fields. For example, if `checks` includes `libraries`, the
   * programs at the `mmap` and `mprotect` hooks are attached. `holder` is any value that identifies the caller, and its
   * next call replaces this request. Programs are attached and detached in the background.
   */
  require(holder: unknown, checks: readonly FlagSetting[] | undefined, purpose?: 'policy' | 'learning'): void;
  /** Resolves when exactly the required programs are attached. Rejects with the kernel's error. */
  reconcile(): Promise<void>;
}

export interface OwnedFileChecks extends FileChecks {
  /**
   * Attaches the programs that check interpreters, libraries and scripts when the BPF maps are being replaced. The
   * programs use the new maps, and are pinned in the directory `next`. Besides the programs that are required now, it
   * attaches those that the previous agent had pinned in the directory `replaced`.
   */
  prepare(next: PinDirectory, replaced: PinDirectory | undefined): Promise<void>;
  /** Declares that the maps pinned in `live` are in effect. Before this call, `reconcile` does nothing. */
  start(live: PinDirectory): void;
  /**
   * Returns the kernel hooks, such as `mmap`, that a policy has needed at any time since the previous call. Hooks that
   * only learning needed are left out.
   */
  takeEnforcedHooks(): ReadonlySet<FileHook>;
  /** Stops attaching and detaching programs. The programs that are attached stay pinned, and keep running. */
  stop(): Promise<void>;
}

export function createFileChecks(parts: {
  readonly load: (programs: readonly string[]) => Promise<NativeObject>;
  readonly kind: AttachmentKind;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}): OwnedFileChecks {
  const { load, kind, log, countFailure } = parts;
  const holders = new Map(FILE_HOOKS.map((hook) => [hook, new Set<unknown>()]));
  /**
   * The kernel hooks to which this agent has attached a program. Programs that the previous agent attached are left
   * out, so that this agent replaces them. They may come from another build.
   */
  const attached = new Set<FileHook>();
  const learners = new Set<unknown>();
  let enforced = new Set<FileHook>();
  let directory: PinDirectory | undefined;
  let turn: Promise<unknown> = Promise.resolve();
  let queued: Promise<void> | undefined;

  const isRequired = (hook: FileHook): boolean => holders.get(hook)?.size !== 0;

  const attach = async (hooks: readonly FileHook[], pins: PinDirectory): Promise<void> => {
    if (hooks.length === 0) return;
    const object = await load(hooks.map((hook) => `${hook}_${kind}`));
    try {
      for (const hook of hooks) {
        const program = object.programs.get(`${hook}_${kind}`);
        if (program === undefined) throw new Error(`the kernel object has no program for ${hook}`);
        for (const path of [pins.replacingLink(hook), pins.program(hook)]) await rm(path, { force: true });
        program.pin(pins.program(hook));
        await program.attachPinned(pins.replacingLink(hook));
        await rename(pins.replacingLink(hook), pins.link(hook));
        attached.add(hook);
      }
    } finally {
      object.close();
    }
    log.info({ hooks }, 'attached file checks');
  };

  const reconcileOnce = async (): Promise<void> => {
    queued = undefined;
    const pins = directory;
    if (pins === undefined) return;
    await attach(
      FILE_HOOKS.filter((hook) => isRequired(hook) && !attached.has(hook)),
      pins,
    );
    for (const hook of FILE_HOOKS) {
      if (isRequired(hook)) continue;
      attached.delete(hook);
      for (const path of [pins.link(hook), pins.replacingLink(hook), pins.program(hook)])
        await rm(path, { force: true });
    }
  };

  const reconcile = (): Promise<void> => {
    if (queued !== undefined) return queued;
    queued = turn.then(reconcileOnce);
    turn = queued.catch((err: unknown) => {
      countFailure('file_checks');
      log.error({ err }, 'failed to attach or detach the checks of interpreters and libraries');
    });
    return queued;
  };

  return {
    require(holder, checks = [], purpose = 'policy') {
      if (purpose === 'learning') learners.add(holder);
      for (const [hook, set] of holders) {
        const wasRequired = isRequired(hook);
        if (checks.some((check) => HOOKS_BY_CHECK[check].includes(hook))) set.add(holder);
        else set.delete(holder);
        if (purpose === 'policy' && set.has(holder)) enforced.add(hook);
        if (isRequired(hook) !== wasRequired) void reconcile();
      }
    },
    reconcile,
    takeEnforcedHooks() {
      const taken = enforced;
      enforced = new Set(FILE_HOOKS.filter((hook) => holders.get(hook)?.isSubsetOf(learners) === false));
      return taken;
    },
    async prepare(next, replaced) {
      const pinned = (replaced && (await listPins(replaced)))?.links ?? [];
      attached.clear();
      await attach(
        FILE_HOOKS.filter((hook) => isRequired(hook) || pinned.includes(hook)),
        next,
      );
    },
    start(live) {
      directory = live;
      if (FILE_HOOKS.some(isRequired)) void reconcile();
    },
    async stop() {
      directory = undefined;
      await turn;
    },
  };
}
