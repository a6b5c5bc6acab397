// The table of the harms for which a change is refused. In each case the running pods would not be affected, so nobody
// would notice the problem before the next restart. Every other predicted denial is only a warning.
import { plugin, toNamespaceWords } from '../../base/command.ts';
import type { Changes } from '../changes.ts';
import { type Accepted, type Advice, type HarmKind, type Override, RefusalError } from '../refusal.ts';
import type { Harm } from './check.ts';

interface Refusal {
  readonly kind: HarmKind;
  /** The option `--enforce-OVERRIDE` overrides the refusal in the namespaces that it names. */
  readonly override: Override;
  readonly describe: (subjects: string) => string;
  /** The advice for the commands that have none of their own. */
  readonly advise: (where: readonly string[]) => Advice;
}

const REFUSALS: readonly Refusal[] = [
  {
    kind: 'deniedEntrypoint',
    override: 'entrypoints',
    describe: (files) =>
      `protect mode would deny an entrypoint, so its container could never start again: ${files}`,
    advise: (where) => ({
      text: 'If the workload needs the entrypoint, make sure that the policy allows it. If the entrypoint was reported, the command below shows how.',
      commands: [plugin`violations ${where}`],
    }),
  },
  {
    kind: 'unseenEntrypoint',
    override: 'entrypoints',
    describe: (containers) =>
      `learning did not see the start of container ${containers}. The entrypoint may be missing from the allow-list, and in protect mode the container could then never start again`,
    advise: () => ({
      text: 'First bind the workload while the policy is in monitor mode, and wait until a new pod has been ready for a few seconds. Monitor mode then reports the missing programs.',
      commands: [],
    }),
  },
  {
    kind: 'deniedPrivileged',
    override: 'privileged',
    describe: (daemonSets) =>
      `protect mode would deny programs of these privileged DaemonSets, so a node could lose its network or its storage: ${daemonSets}`,
    advise: (where) => ({
      text: 'If a DaemonSet needs such a program, make sure that the policy allows it. Otherwise acknowledge the violation, and restart the DaemonSet to see whether the program runs again.',
      commands: [plugin`violations ${where}`],
    }),
  },
  {
    kind: 'unseenPrivileged',
    override: 'privileged',
    describe: (daemonSets) =>
      `the rules cannot be enforced safely, because these privileged DaemonSets have not started a pod while the rules were monitored: ${daemonSets}. If protect mode denies a program that such a DaemonSet needs at its next start, the node can lose its network or its storage`,
    advise: () => ({
      text: 'First let the rules apply to those DaemonSets in monitor mode, for example with "policy monitor --workload". Then restart the DaemonSets, and resolve their violations.',
      commands: [],
    }),
  },
];

export interface Overrides {
  readonly accepted?: Accepted | undefined;
  /** Says whether the user has given `--yes`. It is set only for the commands in which `--yes` overrides every refusal. */
  readonly yes?: 'given' | 'missing' | undefined;
}

/** Returns one error for all harms that the user has not accepted, or undefined if the changes may be made. */
export function findRefusal(
  harms: readonly Harm[],
  changes: Changes,
  { accepted = {}, yes }: Overrides,
): RefusalError | undefined {
  if (changes.isPause === true || yes === 'given') return undefined;
  const problems: string[] = [];
  const kinds: HarmKind[] = [];
  const advice: Advice[] = [];
  const needed: Partial<Record<Override, string[]>> = {};
  for (const { kind, override, describe, advise } of REFUSALS) {
    const found = harms.filter((each) => each.kind === kind);
    if (found.length === 0) continue;
    needed[override] = [...new Set([...(needed[override] ?? []), ...listNamespaces(found)])];
    const refused = found.filter(({ namespace }) => accepted[override]?.includes(namespace) !== true);
    if (refused.length === 0) continue;
    const namespaces = listNamespaces(refused);
    const where = toNamespaceWords(namespaces.length === 1 ? namespaces[0] : undefined);
    kinds.push(kind);
    problems.push(describe([...new Set(refused.map(({ subject }) => subject))].join(', ')));
    advice.push(changes.advise?.(kind, namespaces) ?? advise(where));
  }
  const [first] = advice;
  if (first === undefined) return undefined;

  // The user must learn of every harm that an option would accept. Only the first harm gets advice, because several
  // lists of commands in one error could not be told apart.
  const problem = problems.join('. In addition, ');
  const options = Object.entries(needed).map(
    ([name, namespaces]) => `--enforce-${name} ${namespaces.join(',')}`,
  );
  const insistence =
    yes === undefined
      ? `To enforce the rules there anyway, run the command with ${options.join(' ')}.`
      : 'To switch to protect mode anyway, run the command with --yes.';
  return new RefusalError(
    first.lead === undefined ? problem : `${first.lead}, because ${problem}`,
    { text: `${first.text} ${insistence}`, onPage: first.onPage ?? first.text, commands: first.commands },
    needed,
    kinds,
  );
}

function listNamespaces(harms: readonly Harm[]): string[] {
  return [...new Set(harms.map(({ namespace }) => namespace))];
}
