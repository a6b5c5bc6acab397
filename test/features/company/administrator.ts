// The administrator follows "Deny shells in a whole cluster", and knows only what the commands print.
import { fromGuide } from '../rounds/guide.ts';
import { findCommands } from '../rounds/scene.ts';
import { COMMANDS_WITH_OPTION, INTRUDER } from './tasks.ts';

/** A workload in the preview, with the lines that are indented below it. */
const ITEM = /^ {2}(\S.*?): .*(?:\n {4}.*)*/gm;
/** Several workloads, their number, and the advice that they share. */
const SHARED_ADVICE = /^((?: {2}\S.*\n)+?) {2}For each of the (\d+) workloads above:\n((?: {4}.*\n)+)/gm;
/** Such as `Deployment shop/web`. */
const TITLE = /^(\w+) ([\w-]+)\/([\w-]+)/;
/** The shell commands that `policy allow` has left out for one workload or image, with its name and its namespace. */
const LEFT_COMMANDS = /^ {2}(?:every )?container .* (\S+) in namespace (\S+)\n(?: {4}.*\n)+/gm;
/** A shell command in that list, with the IDs of its violations. */
const WITH_IDS = /shell command: .*\n +ID ([\d, ]+), seen/g;
const RESTART = /^ +kubectl .*(rollout restart|delete pod)/m;
/** What no grant should end. */
const TEAM_MATTER = /may be an attack,|may have written|no rule can allow/;
/** `policy protect` gives up the verdict, so the administrator does not run it in the first rounds. */
const ROUNDS_BEFORE_LAST_RESORT = 2;

/** All that the administrator can do. */
export interface Desk {
  /** Runs `kubectl runtime-enforcer LINE`, answers yes, and returns the output. */
  type(line: string): Promise<string>;
  /** Runs a command that changes nothing, and returns its two streams. */
  read(line: string): Promise<{ readonly stdout: string; readonly stderr: string }>;
  restart(titles: readonly string[]): Promise<void>;
  /** The team removes the shell commands that no entry can list, and replaces the pods. */
  askForRepair(title: string): Promise<void>;
}

export class Administrator {
  isDone = false;
  hasMoreToGrant = false;
  /** This administrator takes an added option for an attack, so protect mode will deny such an honest command. */
  readonly distrustsOptions: boolean;
  readonly #desk: Desk;
  #rounds = 0;
  /** The workloads and images for which the last `policy allow` has shown a shell command that is taken for an attack. */
  #attacked: string[] = [];

  constructor(desk: Desk, { distrustsOptions }: { readonly distrustsOptions: boolean }) {
    this.#desk = desk;
    this.distrustsOptions = distrustsOptions;
  }

  async beginReporting(): Promise<void> {
    await this.#desk.type(fromGuide('protect cluster --restrict --record'));
  }

  /** Accepts the entries of the bulk grant unread. */
  async grant(): Promise<void> {
    const output = await this.#desk.type(fromGuide('--from-violations -A --wait'));
    const isHonest = (text: string): boolean =>
      !text.includes(INTRUDER) &&
      !(this.distrustsOptions && COMMANDS_WITH_OPTION.some((command) => text.includes(command)));
    const grants: string[] = [];
    this.#attacked = [];
    for (const [list, name = '', namespace = ''] of output.matchAll(LEFT_COMMANDS)) {
      const withIds = [...list.matchAll(WITH_IDS)];
      const printed = findHonestGrants(list).filter(isHonest);
      if (![...withIds.map(([text]) => text), ...findCommands(list, 'policy')].every(isHonest))
        this.#attacked.push(`/${name.split('/').at(-1)}`);
      // A printed command with --id allows every shell command that is listed above it.
      const isPrinted =
        printed.some((line) => line.includes('--id')) && withIds.every(([text]) => isHonest(text));
      grants.push(...printed.filter((line) => isPrinted || !line.includes('--id')));
      const ids = isPrinted
        ? []
        : withIds.flatMap(([text, each = '']) => (isHonest(text) ? each.split(', ') : []));
      if (ids.length > 0)
        grants.push(
          `policy allow cwp/only-images -n ${namespace} --from-violations --id ${ids.join(' --id ')}`,
        );
    }
    grants.push(...findHonestGrants(output.replaceAll(LEFT_COMMANDS, '')).filter(isHonest));
    for (const line of grants) await this.#desk.type(line);
    this.hasMoreToGrant = grants.length > 0 || output.includes('Successfully allowed');
  }

  async takeRound(): Promise<void> {
    const output = await this.#desk.type(fromGuide('--ready-after 7d\n'));
    this.isDone =
      output.includes('left none in monitor mode') && findCommands(output, 'policy protect').length === 0;
    if (this.isDone) await this.#desk.type(fromGuide('violationArguments=Omit'));
    if (output.includes('--from-violations -A')) this.hasMoreToGrant = true;
    for (const line of findHonestGrants(output)) await this.#desk.type(line);

    const restarts: string[] = [];
    for (const [text, title = ''] of repeatSharedAdvice(output).matchAll(ITEM)) {
      if (RESTART.test(text)) restarts.push(title);
      else if (
        TEAM_MATTER.test(text) ||
        text.includes(INTRUDER) ||
        this.#attacked.some((name) => title.includes(name))
      )
        await this.#respond(title);
    }
    if (restarts.length > 0) await this.#desk.restart(restarts);
    if (++this.#rounds <= ROUNDS_BEFORE_LAST_RESORT) return;
    for (const line of new Set(findCommands(output, 'policy protect'))) await this.#desk.type(line);
  }

  async #respond(title: string): Promise<void> {
    const [, kind, namespace, name] = TITLE.exec(title) ?? [];
    if (name === undefined) return;
    await this.#desk.askForRepair(title);
    await this.#desk.type(`policy ack --workload ${kind}/${name} -n ${namespace} --reason answered`);
  }
}

/** Puts the advice that several workloads share below each of them. */
function repeatSharedAdvice(preview: string): string {
  return preview.replaceAll(SHARED_ADVICE, (_all, workloads: string, count: string, advice: string) => {
    const lines = workloads.split(/(?<=\n)/);
    const first = lines.length - Number(count);
    return lines.map((line, index) => (index < first ? line : line + advice)).join('');
  });
}

/** The printed grants for one namespace. The administrator reads the entries that they write out. */
function findHonestGrants(output: string): string[] {
  const grants = new Set([...findCommands(output, 'policy set'), ...findCommands(output, 'policy allow')]);
  return [...grants].filter((line) => !line.includes(INTRUDER) && !/ -A\b/.test(line));
}
