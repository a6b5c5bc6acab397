// The tree of `proposal review -o wide`: which program starts which, in three parts (start-up, probes, application).
import type { ExecutablePath } from '../paths/executable-path.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import { type Call, filesOf, isProgram, programsOf } from './call-graph.ts';
import { programsOfCommand } from './hook-command.ts';

/**
 * A program in the tree, with the programs that it starts. If a program occurs twice in one part of the tree, only one
 * of its nodes has children. The exception is an interpreter, which has separate children below each script.
 */
export interface ProgramNode {
  readonly executablePath: ExecutablePath;
  /** Whether `--restrict` puts the program into `allowedInScripts`, so that the application may not start it freely. */
  readonly restricted: boolean;
  /**
   * Set if the program is the interpreter of the script in the parent node. If the node has no parent, learning did not
   * see which script the interpreter ran.
   */
  readonly interpreter?: true;
  readonly keepsRunning?: true;
  /** The commands that `--restrict` allows for this call. */
  readonly commands: readonly (readonly string[])[];
  readonly children: readonly ProgramNode[];
}

export interface ProgramTree {
  readonly startUp: readonly ProgramNode[];
  /** The programs that probes and lifecycle hooks start. */
  readonly probes: readonly ProgramNode[];
  readonly application: readonly ProgramNode[];
}

interface TreeFacts {
  readonly calls: readonly Call[];
  readonly running: ReadonlySet<ExecutablePath>;
  readonly application: ReadonlySet<ExecutablePath>;
  readonly restricted: ReadonlySet<ExecutablePath>;
  readonly commandsOf: (call: Call) => readonly (readonly string[])[];
}

/** Arranges the calls of a container into a tree. A call whose caller is unknown is left out. */
export function createProgramTree(facts: TreeFacts): ProgramTree {
  const { application, restricted, commandsOf } = facts;
  const calls = belowScripts(facts);
  const { inside = [], outside = [] } = Object.groupBy(calls, (call) =>
    call.outside === true ? 'outside' : 'inside',
  );
  const shown = new Set<Call>();

  // Both the application and the start-up scripts may use the same shell. If `--restrict` moves that shell to
  // `allowedInScripts`, the application may run only listed commands in it. So the tree shows the programs that those
  // commands name under the application, and the shell's other children under start-up.
  const programs = [...programsOf(inside)];
  const ofCommands = new Set(
    inside.flatMap((call) =>
      commandsOf(call)
        .flatMap((command) => programsOfCommand(command).slice(1))
        .flatMap((word) => filesOf(word, programs).map((path) => `${call.path}\0${path}`)),
    ),
  );
  const ofApplication = inside.filter(
    ({ caller, path }) =>
      isProgram(caller) && (!restricted.has(caller) || ofCommands.has(`${caller}\0${path}`)),
  );
  const children = new Set(ofApplication.filter((each) => each.caller !== each.path).map(({ path }) => path));
  const applicationPart = new TreePart(facts, ofApplication, shown);
  const applicationNodes = [...application]
    .toSorted((one, other) => Number(children.has(one)) - Number(children.has(other)))
    .flatMap((path) => applicationPart.expandRoot(path));

  // If one of the application's listed shell commands names a program, the tree shows that program under the
  // application, and not under start-up. There are two exceptions, which appear in both sections: a program that starts
  // further programs, and the application itself.
  const callers = new Set<string>(inside.map(({ caller }) => caller));
  const isOfCommand = (call: Call): boolean =>
    shown.has(call) &&
    ofCommands.has(`${call.caller}\0${call.path}`) &&
    !callers.has(call.path) &&
    !application.has(call.path);
  const ofStartUp = inside.filter(
    (call) => !(isProgram(call.caller) && application.has(call.caller)) && !isOfCommand(call),
  );
  return {
    startUp: new TreePart(facts, ofStartUp, shown).expandFrom(FIRST_PROGRAM),
    probes: new TreePart(facts, outside, shown).expandFrom(RUNTIME),
    application: applicationNodes,
  };
}

/**
 * An edge of the tree. It leads from a caller to the program that it starts, or from a script to its interpreter.
 * `node` is a key for the interpreter of one script. Without that key, two scripts that both use `/bin/sh` would be
 * shown with the same children.
 */
interface Edge extends Call {
  readonly node?: string;
}

/**
 * Returns the edges of the tree. If `/bin/sh` starts `ls` while it runs `/start.sh`, the edges are `/start.sh` to
 * `/bin/sh`, and from there to `ls`. An interpreter that is itself the application is not moved below a script.
 */
function belowScripts({ calls, application }: TreeFacts): Edge[] {
  const started = new Set<string>(calls.map(({ path }) => path));
  const interpreters = new Map<string, Edge>();
  const moved = calls.flatMap((call): Edge[] => {
    const { caller, scripts = [caller], outside } = call;
    if (!isProgram(caller) || application.has(caller)) return [call];
    const callers = scripts.map((script) => {
      if (script === caller || !started.has(script)) return caller;
      const node = `${script}\0${caller}`;
      const edge: Edge = { path: caller, caller: script, node };
      interpreters.set(`${node} ${outside}`, outside ? { ...edge, outside } : edge);
      return node;
    });
    return [...new Set(callers)].map((each) => ({ ...call, caller: each }));
  });
  return [...moved, ...interpreters.values()];
}

/**
 * Builds one section (startup, probes or application) of the tree that shows which program starts which. The children
 * of each program are listed only once in a section, and those of an interpreter once for each script.
 */
class TreePart {
  readonly #facts: TreeFacts;
  readonly #calls: readonly Edge[];
  readonly #callsByCaller: ReadonlyMap<string, readonly Edge[]>;
  /** The calls that are already in the tree. Its three sections (start-up, probes, application) share this set. */
  readonly #shown: Set<Call>;
  readonly #expanded = new Set<string>();

  constructor(facts: TreeFacts, calls: readonly Edge[], shown: Set<Call>) {
    this.#facts = facts;
    this.#calls = calls;
    this.#callsByCaller = Map.groupBy(calls, ({ caller }) => caller);
    this.#shown = shown;
  }

  /**
   * Returns the node for a program, with all its descendants. Returns an empty list if this section of the tree already
   * shows the program's descendants.
   */
  expandRoot(path: ExecutablePath): ProgramNode[] {
    if (this.#expanded.has(path)) return [];
    this.#expanded.add(path);
    return [this.#toNode(path, this.#childrenOf(path))];
  }

  /**
   * Returns the nodes for the programs that the container runtime starts. This section of the tree may also have
   * callers that no program in it starts. These are assumed to be interpreters of scripts, and are appended as further
   * roots.
   */
  expandFrom(runtime: string): ProgramNode[] {
    const nodes = this.#childrenOf(runtime);
    const left = this.#calls.filter((call) => !this.#shown.has(call));
    const started = new Set<string>(left.map(({ path }) => path));
    const interpreters = left
      .map(({ caller }) => caller)
      .filter((caller): caller is ExecutablePath => isProgram(caller) && !caller.includes('\0'))
      .toSorted((one, other) => Number(started.has(one)) - Number(started.has(other)))
      .flatMap((path) => this.expandRoot(path));
    return [...nodes, ...interpreters.map((node): ProgramNode => ({ ...node, interpreter: true }))];
  }

  #childrenOf(caller: string): ProgramNode[] {
    const calls = this.#callsByCaller.get(caller) ?? [];
    // A program's descendants are shown only once. Mark all children as expanded before the recursion. Otherwise, if
    // one child also starts its sibling, the sibling's descendants would appear at that deeper level instead of here.
    const toExpand = calls.filter(({ path, node = path }) => !this.#expanded.has(node));
    for (const { path, node = path } of toExpand) this.#expanded.add(node);
    return calls.map((call) => {
      this.#shown.add(call);
      const children = toExpand.includes(call) ? this.#childrenOf(call.node ?? call.path) : [];
      return this.#toNode(call.path, children, call);
    });
  }

  #toNode(path: ExecutablePath, children: readonly ProgramNode[], call?: Edge): ProgramNode {
    const { running, restricted, commandsOf } = this.#facts;
    const flags: { interpreter?: true; keepsRunning?: true } = {};
    if (call?.node !== undefined) flags.interpreter = true;
    if (running.has(path)) flags.keepsRunning = true;
    const commands = call === undefined ? [] : commandsOf(call);
    return { executablePath: path, restricted: restricted.has(path), ...flags, commands, children };
  }
}
