// Attaches and detaches the "file checks": the BPF programs that check interpreters, libraries and scripts. The agent
// attaches them when a policy or learning needs them, and detaches them when that need ends.

import { rename, rm } from 'node:fs/promises';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { FlagSetting } from '@runtime-enforcer/api/resources/rule-settings';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { AttachmentKind } from './load/attachment.ts';
import type { CountFailure } from './failures.ts';
import type { NativeObject } from './native.ts';
import { listPins, type PinDirectory } from './load/pins.ts';
import { decidingProgramOf, PROBE_PROGRAMS, type ProbedHookName } from './load/return-probes.ts';
import type { StampedCheck, Stamps } from './load/stamps.ts';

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

/** Returns whether a pinned link or program belongs to the file checks, and not to the exec check. */
export function isFileCheckPin(name: string): boolean {
  return FILE_HOOKS.some((hook) => hook === name || probeProgramsOf(hook).includes(name));
}

/** Only these hooks have return probes of their own. The probes of the exec check cover interpreters. */
function isMappingHook(hook: FileHook): hook is 'mmap' | 'mprotect' {
  return hook === 'mmap' || hook === 'mprotect';
}

function probeProgramsOf(hook: FileHook): readonly string[] {
  return isMappingHook(hook) ? PROBE_PROGRAMS[hook] : [];
}

/** Who needs a check: a policy in this mode, or learning. */
type Purpose = PolicyMode | 'learning';

export interface FileChecks {
  /**
   * Requests the BPF programs that enforce certain policy fields. For example, if `checks` includes `libraries`, the
   * programs at the `mmap` and `mprotect` hooks are attached. `holder` is any value that identifies the caller, and its
   * next call replaces this request. Programs are attached and detached in the background, except that a request of
   * learning waits for the next {@link reconcile}. The default purpose is `protect`.
   */
  require(holder: unknown, checks: readonly FlagSetting[] | undefined, purpose?: Purpose): void;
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
  /**
   * Takes over the programs in `live` that an agent of this build has attached, so that they are not loaded again. Call
   * it before the first `require`.
   */
  adopt(live: PinDirectory): Promise<void>;
  /** Declares that the maps pinned in `live` are in effect. Before this call, `reconcile` does nothing. */
  start(live: PinDirectory): void;
  /**
   * Returns the kernel hooks, such as `mmap`, that a policy has needed at any time since the previous call. Hooks that
   * only learning needed are left out.
   */
  takeEnforcedHooks(): ReadonlySet<FileHook>;
  /** Returns the hooks whose return probes this agent has attached or adopted. */
  probedHooks(): readonly ProbedHookName[];
  /** The error with which return probes could not be attached. The hooks then have their usual programs. */
  readonly probeProblem: string | undefined;
  /** Replaces the return probes of all hooks by the usual programs, for good. Rejects with the kernel's error. */
  leaveProbes(): Promise<void>;
  /** Stops attaching and detaching programs. The programs that are attached stay pinned, and keep running. */
  stop(): Promise<void>;
}

interface FileCheckParts {
  readonly load: (programs: readonly string[]) => Promise<NativeObject>;
  readonly stamps: Stamps;
  readonly kind: AttachmentKind;
  /** Whether the exec check runs at return probes. */
  readonly usesProbes?: boolean;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

/**
 * How a hook is checked: by one program that the kernel may skip, or at return probes. In both cases, the link that is
 * pinned under the hook's name denies by itself. An earlier release keeps only that link during a rollback.
 */
type Form = (typeof FORMS)[number];
const FORMS = ['plain', 'probed'] as const;

function toStampedCheck(hook: FileHook, form: Form): StampedCheck {
  return { hook, form, pinNames: form === 'probed' ? [hook, ...probeProgramsOf(hook)] : [hook] };
}

export function createFileChecks(parts: FileCheckParts): OwnedFileChecks {
  return new AttachedFileChecks(parts);
}

class AttachedFileChecks implements OwnedFileChecks {
  probeProblem: string | undefined;
  readonly #parts: FileCheckParts;
  readonly #holders: Readonly<Record<FileHook, Record<Purpose, Set<unknown>>>> = {
    interpreter: createHolders(),
    mmap: createHolders(),
    mprotect: createHolders(),
    open: createHolders(),
  };
  /**
   * The kernel hooks whose programs are known to come from this build. Any other program that a previous agent has left
   * attached is replaced.
   */
  readonly #attached = new Map<FileHook, Form>();
  /** The names of the pins that are known not to exist, so that each edit of a policy need not remove them again. */
  readonly #detached = new Set<string>();
  #usesProbes: boolean;
  #enforced = new Set<FileHook>();
  #directory: PinDirectory | undefined;
  #turn: Promise<unknown> = Promise.resolve();
  #queued: Promise<void> | undefined;

  constructor(parts: FileCheckParts) {
    this.#parts = parts;
    this.#usesProbes = parts.usesProbes ?? false;
  }

  require(holder: unknown, checks: readonly FlagSetting[] = [], purpose: Purpose = 'protect'): void {
    for (const hook of FILE_HOOKS) {
      const before = this.#requiredForm(hook);
      const { protect, monitor, learning } = this.#holders[hook];
      for (const set of [protect, monitor, learning]) set.delete(holder);
      if (checks.some((check) => HOOKS_BY_CHECK[check].includes(hook)))
        this.#holders[hook][purpose].add(holder);
      if (this.#hasPolicy(hook)) this.#enforced.add(hook);
      if (purpose !== 'learning' && this.#requiredForm(hook) !== before) void this.reconcile();
    }
  }

  reconcile(): Promise<void> {
    if (this.#queued !== undefined) return this.#queued;
    this.#queued = this.#turn.then(() => this.#reconcileOnce());
    this.#turn = this.#queued.catch((err: unknown) => {
      this.#parts.countFailure('file_checks');
      this.#parts.log.error({ err }, 'failed to attach or detach the checks of interpreters and libraries');
    });
    return this.#queued;
  }

  takeEnforcedHooks(): ReadonlySet<FileHook> {
    const taken = this.#enforced;
    this.#enforced = new Set(FILE_HOOKS.filter((hook) => this.#hasPolicy(hook)));
    return taken;
  }

  probedHooks(): readonly ProbedHookName[] {
    return FILE_HOOKS.filter(isMappingHook).filter((hook) => this.#attached.get(hook) === 'probed');
  }

  async leaveProbes(): Promise<void> {
    this.#usesProbes = false;
    await this.reconcile();
  }

  async prepare(next: PinDirectory, replaced: PinDirectory | undefined): Promise<void> {
    const pinned = (replaced && (await listPins(replaced)))?.links ?? [];
    const forms = new Map<FileHook, Form>();
    for (const hook of FILE_HOOKS) {
      if (this.#requiredForm(hook) === undefined && !pinned.includes(hook)) continue;
      const canDeny = this.#holders[hook].protect.size > 0 || pinned.includes(decidingProgramOf(hook));
      forms.set(hook, this.#formOf(hook, canDeny));
    }
    this.#attached.clear();
    await this.#attach(forms, next);
  }

  async adopt(live: PinDirectory): Promise<void> {
    for (const hook of FILE_HOOKS) {
      for (const form of FORMS) {
        if (await this.#parts.stamps.matches(live, toStampedCheck(hook, form)))
          this.#attached.set(hook, form);
      }
    }
    if (this.#attached.size > 0)
      this.#parts.log.info(
        { hooks: [...this.#attached.keys()] },
        'kept the file checks of the previous agent',
      );
  }

  start(live: PinDirectory): void {
    this.#directory = live;
    if (FILE_HOOKS.some((hook) => this.#requiredForm(hook) !== undefined)) void this.reconcile();
  }

  async stop(): Promise<void> {
    this.#directory = undefined;
    await this.#turn;
  }

  #hasPolicy(hook: FileHook): boolean {
    return this.#holders[hook].protect.size + this.#holders[hook].monitor.size > 0;
  }

  #requiredForm(hook: FileHook): Form | undefined {
    const { protect, learning } = this.#holders[hook];
    if (!this.#hasPolicy(hook) && learning.size === 0) return undefined;
    return this.#formOf(hook, protect.size > 0);
  }

  #formOf(hook: FileHook, canDeny: boolean): Form {
    // Return probes slow down every mmap and mprotect of the node, so those hooks get them only if they can deny.
    const isProbed = isMappingHook(hook) ? canDeny : hook === 'interpreter';
    return this.#usesProbes && isProbed ? 'probed' : 'plain';
  }

  async #reconcileOnce(): Promise<void> {
    this.#queued = undefined;
    const pins = this.#directory;
    if (pins === undefined) return;
    const missing = new Map<FileHook, Form>();
    for (const hook of FILE_HOOKS) {
      const form = this.#requiredForm(hook);
      if (form !== undefined && form !== this.#attached.get(hook)) missing.set(hook, form);
    }
    await this.#attach(missing, pins);
    for (const hook of FILE_HOOKS) {
      const form = this.#requiredForm(hook);
      if (form === undefined) this.#attached.delete(hook);
      // If the need has changed while programs were attached, the next turn follows it.
      if (form !== this.#attached.get(hook) || form === 'probed') continue;
      for (const name of probeProgramsOf(hook)) await this.#detach(name, pins);
      if (form === undefined) await this.#detach(hook, pins);
    }
  }

  async #attach(wanted: ReadonlyMap<FileHook, Form>, pins: PinDirectory): Promise<void> {
    if (wanted.size === 0) return;
    const hooks = [...wanted.keys()];
    let probed = hooks.filter((hook) => wanted.get(hook) === 'probed');
    try {
      const programs = probed.flatMap((hook) => probeProgramsOf(hook).toReversed());
      await this.#attachPrograms(new Map(programs.map((name) => [name, name])), pins);
    } catch (error) {
      // A policy must not fail on a node where the usual programs work.
      this.probeProblem = describeError(error);
      this.#usesProbes = false;
      probed = [];
    }
    const programOf = (hook: FileHook): string =>
      `${hook}_${probed.includes(hook) ? 'answer' : this.#parts.kind}`;
    await this.#attachPrograms(new Map(hooks.map((hook) => [hook, programOf(hook)])), pins);
    for (const hook of hooks) {
      const form = probed.includes(hook) ? 'probed' : 'plain';
      this.#attached.set(hook, form);
      // The check works without its stamp, so no policy should fail for the lack of one.
      await this.#parts.stamps.write(pins, toStampedCheck(hook, form)).catch((err: unknown) => {
        this.#parts.log.warn({ err, hook }, 'failed to mark a file check; the next agent will load it again');
      });
    }
    this.#parts.log.info({ hooks, probed }, 'attached file checks');
  }

  /**
   * Loads and attaches programs, which are given by the names of their pins. The programs that had those pins are
   * detached only when all new ones are attached, because a return probe works only with the programs of its own load.
   */
  async #attachPrograms(programs: ReadonlyMap<string, string>, pins: PinDirectory): Promise<void> {
    if (programs.size === 0) return;
    using object = await this.#parts.load([...programs.values()]);
    for (const [pin, name] of programs) {
      const program = object.programs.get(name);
      if (program === undefined) throw new Error(`the kernel object has no program ${name}`);
      this.#detached.delete(pin);
      for (const path of [pins.replacingLink(pin), pins.program(pin)]) await rm(path, { force: true });
      program.pin(pins.program(pin));
      await program.attachPinned(pins.replacingLink(pin));
    }
    for (const pin of programs.keys()) await rename(pins.replacingLink(pin), pins.link(pin));
  }

  async #detach(name: string, pins: PinDirectory): Promise<void> {
    if (this.#detached.has(name)) return;
    const paths = [pins.link(name), pins.replacingLink(name), pins.program(name)];
    if (isFileHook(name)) paths.push(pins.stamp(name));
    for (const path of paths) await rm(path, { force: true });
    this.#detached.add(name);
  }
}

function createHolders(): Record<Purpose, Set<unknown>> {
  return { protect: new Set(), monitor: new Set(), learning: new Set() };
}
