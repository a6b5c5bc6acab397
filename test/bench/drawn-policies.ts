// Policies with random rules. Each grows in one direction until a limit refuses it.
import {
  MAX_COMMAND_ARGUMENTS,
  MAX_COMMANDS_PER_CONTAINER,
  MAX_CONTAINERS,
  MAX_PATHS_PER_CONTAINER,
} from '@runtime-enforcer/api/resources/limits';
import { MAX_EXCEPTIONS } from '@runtime-enforcer/api/resources/policy-exception';
import { MAX_TEMPORARY_BYTES } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { SeededRandom } from '../harness/memory-cluster/seeded-random.ts';
import {
  containerOf,
  type HeavyPolicy,
  type HeavyRules,
  inContainers,
  listing,
  times,
  toPolicyObject,
  WITHOUT_SHELLS,
  workloadOf,
} from './heavy-policies.ts';

/** etcd takes 1.5 MiB, and the API server adds `managedFields` and the status. */
const MAX_SPEC_BYTES = 1_200_000;
const MAX_PLACEHOLDERS = 16;
const LETTERS = Array.from('abcdefghijklmnopqrstuvwxyz0123456789');
const PATH_LISTS = ['allowed', 'denied'];

/** The parts of rules, drawn from one seed. */
class Draw {
  readonly random: SeededRandom;
  /** A policy has mostly short words or mostly long ones. */
  readonly #longestWord: number;

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
    this.#longestWord = 4 + 10 * (seed % 3);
  }

  between(least: number, most: number): number {
    return least + this.random.below(most - least + 1);
  }

  word(): string {
    return times(this.between(1, this.#longestWord), () => this.random.pick(LETTERS)).join('');
  }

  /** The index keeps the entries of a list apart. */
  path(index: number): string {
    const names = times(this.between(1, 6), () => this.word() + this.random.pick(['', '', 'é', '\\xff']));
    return `/${names.join('/')}/${index}`;
  }

  paths(count: number): object {
    return { [this.random.pick(PATH_LISTS)]: times(count, (index) => this.path(index)) };
  }

  command(index: number): object {
    const words = times(this.between(0, MAX_COMMAND_ARGUMENTS - 2), () => this.word());
    return { command: ['sh', `${index}`, ...words] };
  }

  shellEntry(index: number, placeholders: number): string {
    const withPlaceholder = (): string => this.random.pick(['{}', '{}{}', '/in/{}{}', '{}.txt', '"{}"']);
    const words = times(placeholders, () => `-${this.word()} ${withPlaceholder()}`);
    return [`/opt/${this.word()}/tool${index}`, ...words, this.word()].join(' ');
  }

  shellEntries(count: number, mostPlaceholders: number) {
    return listing(times(count, (index) => this.shellEntry(index, this.between(0, mostPlaceholders))));
  }

  /** A word with a wide placeholder takes many transitions for each of its bytes. */
  wideEntries(count: number) {
    const words = () => times(this.between(3, MAX_PLACEHOLDERS / 2), () => `{}{}.${this.word()}`).join(' ');
    return listing(times(count, (index) => `tool${index}${this.word()} ${words()}`));
  }

  exception(index: number): object {
    const subject = this.random.pick([
      { workload: workloadOf(index) },
      { workload: workloadOf(index), container: containerOf(this.random.below(MAX_CONTAINERS)) },
      { image: `registry.example/app-${index}` },
      { container: containerOf(index) },
    ]);
    return { ...subject, ...this.shellEntries(this.between(1, 3), 2) };
  }
}

interface Direction {
  readonly name: string;
  readonly most: number;
  readonly create: (draw: Draw, size: number) => HeavyRules;
}

const DIRECTIONS: readonly Direction[] = [
  {
    name: 'object_size',
    most: MAX_CONTAINERS,
    create: (draw, size) => ({
      spec: inContainers(size, () => ({ executables: draw.paths(MAX_PATHS_PER_CONTAINER) })),
    }),
  },
  {
    name: 'merged_size',
    most: MAX_CONTAINERS,
    create: (draw, size) => ({
      spec: {
        defaultRules: { executables: draw.paths(MAX_PATHS_PER_CONTAINER - 1) },
        ...inContainers(size, () => ({ extendsDefault: true, executables: draw.paths(1) })),
      },
    }),
  },
  {
    name: 'commands',
    most: MAX_CONTAINERS,
    create: (draw, size) => ({
      spec: inContainers(size, () => ({
        executables: {
          shells: 'Deny',
          allowedCommands: times(MAX_COMMANDS_PER_CONTAINER, (index) => draw.command(index)),
        },
      })),
    }),
  },
  {
    name: 'entries',
    most: MAX_COMMANDS_PER_CONTAINER,
    create: (draw, size) => ({ spec: { defaultRules: draw.shellEntries(size, MAX_PLACEHOLDERS / 2) } }),
  },
  {
    name: 'containers',
    most: MAX_CONTAINERS,
    create: (draw, size) => ({ spec: inContainers(size, () => draw.shellEntries(draw.between(5, 15), 4)) }),
  },
  {
    name: 'transitions',
    most: MAX_COMMANDS_PER_CONTAINER,
    create: (draw, size) => ({ spec: { defaultRules: draw.wideEntries(size) } }),
  },
  {
    name: 'table_cost',
    most: MAX_CONTAINERS,
    create: (draw, size) => ({ spec: inContainers(size, () => draw.wideEntries(3)) }),
  },
  {
    name: 'shell_characters',
    most: MAX_CONTAINERS,
    create: (draw, size) => ({
      spec: inContainers(size, () => draw.shellEntries(MAX_COMMANDS_PER_CONTAINER, 0)),
    }),
  },
  {
    name: 'exceptions',
    most: MAX_EXCEPTIONS,
    create: (draw, size) => ({
      spec: {
        defaultRules: { executables: WITHOUT_SHELLS },
        exceptions: times(size, (index) => draw.exception(index)),
      },
    }),
  },
  {
    name: 'temporary',
    most: MAX_EXCEPTIONS,
    create: (draw, size) => ({
      spec: { defaultRules: { executables: WITHOUT_SHELLS } },
      temporary: times(size, (index) => draw.exception(index)),
    }),
  },
];

export const DRAWN_POLICIES: readonly HeavyPolicy[] = DIRECTIONS.map((direction) => ({
  name: `drawn_${direction.name}`,
  create: (seed) => drawLargest(direction, seed),
}));

/** The largest valid policy. Of one seed, a smaller policy is the beginning of a larger one. */
function drawLargest({ name, most, create }: Direction, seed: number): HeavyRules {
  let valid = 0;
  let refused = most + 1;
  while (refused - valid > 1) {
    const size = Math.floor((valid + refused) / 2);
    const problem = findProblem(create(new Draw(seed), size));
    if (problem === undefined) valid = size;
    else if (size > 1) refused = size;
    else throw new Error(`the seed ${seed} gives no valid policy for ${name}: ${problem}`);
  }
  return create(new Draw(seed), valid);
}

function findProblem(rules: HeavyRules): string | undefined {
  const object = toPolicyObject('drawn', rules);
  const bytesOf = (json: unknown): number => Buffer.byteLength(JSON.stringify(json));
  if (bytesOf(object['spec']) > MAX_SPEC_BYTES || bytesOf(object.metadata) > MAX_TEMPORARY_BYTES)
    return 'it is too large';
  const parsed = parseWorkloadPolicy(object);
  return parsed.ok ? parsed.value.exceptionProblem : parsed.errors.map(formatFieldError).join('; ');
}
