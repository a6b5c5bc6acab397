// Remembers which scripts, libraries and interpreters one container has used during learning, up to a fixed number.

import { isRestrictable } from '@runtime-enforcer/api/learning/callers';
import { loadKey } from '@runtime-enforcer/api/learning/learned-files';
import {
  displayExecutable,
  type ExecutableKind,
  fileNameOf,
} from '@runtime-enforcer/api/paths/executable-path';
import { toFileFacts } from '@runtime-enforcer/api/resources/file-state';
import { MAX_LEARNED_PATHS, MAX_OBSERVED_LOADS } from '@runtime-enforcer/api/resources/limits';
import type { ObservedLoads } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ExecEvent } from '../kernel/enforcer.ts';
import { COMMAND_BYTES } from '../kernel/gen/abi.ts';

const KINDS = new Map<ExecEvent['reason'], ExecutableKind>([
  [undefined, 'file'],
  ['Memfd', 'memfd'],
  ['Unlinked', 'deleted'],
]);

export interface ContainerFiles {
  /** Records an exec. If the caller was running a script that can be identified, returns the path of that script. */
  addExec(event: ExecEvent, path: string): string | undefined;
  /**
   * Records that the container has loaded a library or an interpreter, and returns what must be added to the proposal.
   * Returns undefined if there is nothing to add, for example because the file is already recorded.
   */
  addLoad(event: ExecEvent): ObservedLoads | undefined;
}

export function createContainerFiles(): ContainerFiles {
  /** The container's execs, by the name that the kernel gives their processes. */
  const execs = new Map<string, { readonly path: string; readonly pid: number }[]>();
  let execCount = 0;
  const loads = new Set<string>();
  let isIncomplete = false;
  return {
    addExec({ command, pid, parentPid, caller }, path) {
      // Find out which script made this exec. If a script starts a program, the kernel reports the interpreter as the
      // caller, but the process is named after the script. So look for an earlier exec of a file with that name,
      // preferably by this process or its parent.
      const named = execs.get(command) ?? [];
      const own = named.findLast((each) => each.pid === pid || each.pid === parentPid);
      const paths = new Set((own ? [own] : named).map((each) => each.path));
      const [script] = paths.size === 1 ? paths : [];
      if (execCount < 2 * MAX_LEARNED_PATHS && isRestrictable(path)) {
        execs.getOrInsert(fileNameOf(path).slice(0, COMMAND_BYTES - 1), []).push({ path, pid });
        execCount++;
      }
      return script === caller ? undefined : script;
    },
    addLoad({ path, reason, fileState = 'Volume', loadedAs, ...facts }) {
      const kind = KINDS.get(reason);
      const file = {
        ...toFileFacts(facts),
        path: displayExecutable(path, kind ?? 'file'),
        loadedAs: loadedAs === 'Interpreter' ? loadedAs : 'Library',
        fileState,
      } as const;
      const key = kind && loadKey(file);
      const variant = `${key} ${fileState} ${facts.initFile}`;
      if (key !== undefined && loads.has(variant)) return undefined;
      if (key !== undefined && loads.size < MAX_OBSERVED_LOADS) {
        loads.add(variant);
        return { files: [file] };
      }
      if (isIncomplete) return undefined;
      isIncomplete = true;
      return { incomplete: true };
    },
  };
}
