import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { POLICIES_PER_CONTAINER, PolicyFlag, Reason } from '@runtime-enforcer/agent/kernel/gen/abi';
import { decideUnderAll, type Decision } from '@runtime-enforcer/api/policy/matcher';
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import {
  SWITCH_NAMES,
  SWITCHES,
  type SettingName,
  type SwitchName,
} from '@runtime-enforcer/api/resources/rule-settings';
import { policyWith, rulesIn } from '@runtime-enforcer/api/testing/rules-example';
import { toProtectingRules } from '@runtime-enforcer/api/policy/effective-rules';
import { drawFrom, pick } from './draw.ts';
import {
  allSubjects,
  BY_SHORTCUT,
  COMMAND,
  compileRules,
  encodePolicies,
  PATH,
  RESULTS,
  SERVER,
  SHELL,
  toEntryWords,
  toPolicyWords,
  toSubject,
  type HostRules,
  type Subject,
} from './host-rules.ts';
import { drawSettings } from './random-rules.ts';

/** Every way in which a list can relate to the file, its caller and its command. */
const LIST_VALUES = {
  allowed: [[], [PATH], ['/app/..2026_03_01_08_00_00.1/env']],
  allowedPatterns: [[], ['/app/*']],
  allowedLibraries: [[], [PATH]],
  denied: [[], ['/other'], [PATH]],
  allowedInScripts: [[], [SHELL], [PATH, SHELL], ['/*/env']],
  allowedDrift: [[], [PATH]],
  shellCallers: [[], [SERVER]],
  allowedCommands: [[], [{ command: COMMAND }], [{ command: COMMAND, startedBy: 'Anyone' }]],
  allowedShellCommands: [[]],
} satisfies Record<Exclude<SettingName, SwitchName>, unknown[]>;

function switchValues(name: SwitchName): readonly (string | undefined)[] {
  const { off, on } = SWITCHES[name];
  // Only for this switch, absent differs from both values.
  return name === 'memoryFiles' ? [off, on, undefined] : [off, on];
}

/** Policies whose index has one digit for each setting. The switches change fastest. */
function createSpace(unused: readonly SettingName[]) {
  const dimensions = [
    ...Object.entries<readonly unknown[]>(LIST_VALUES),
    ...SWITCH_NAMES.map((name) => [name, switchValues(name)] as const),
  ]
    .map(
      ([name, values]) => [name, unused.some((each) => each === name) ? values.slice(0, 1) : values] as const,
    )
    .map(([name, values], at, all) => ({
      name,
      values,
      stride: all.slice(at + 1).reduce((product, [, later]) => product * later.length, 1),
    }));
  return { dimensions, count: dimensions.reduce((product, { values }) => product * values.length, 1) };
}
type Space = ReturnType<typeof createSpace>;

/** All settings together make 5.3 million policies. So each of three spaces leaves some at their defaults. */
const SPACES = [
  createSpace(['allowedDrift', 'shellCallers', 'shells', 'initFiles', 'violationArguments']),
  createSpace([
    'allowedLibraries',
    'memoryFiles',
    'violationArguments',
    'foreignRoot',
    'readOnlyVolumes',
    'initFiles',
  ]),
  createSpace([
    'allowedPatterns',
    'allowedDrift',
    'allowedCommands',
    'shellCallers',
    'foreignRoot',
    'otherMountNamespaces',
    'memoryFiles',
  ]),
] as const;
const SUBJECTS = allSubjects();
const SUBJECTS_PER_RUN = 64;
const SAMPLES = 20_000;
const VERDICTS = ['protect', 'monitor', 'passes', 'passes'];
const PASSED = [RESULTS['allowed'], RESULTS['unchecked']];

const directory = mkdtempSync(join(tmpdir(), 'host-rules-'));
afterAll(() => rmSync(directory, { recursive: true }));
const compile = (edit?: (text: string) => string): HostRules =>
  compileRules(mkdtempSync(`${directory}/`), edit);

function settingsAt({ dimensions }: Space, index: number): ExecutableRules {
  const settings: Record<string, unknown> = {};
  for (const { name, values, stride } of dimensions)
    settings[name] = values[Math.floor(index / stride) % values.length];
  return settings as unknown as ExecutableRules;
}

function encodeAllPolicies(space: Space): Uint8Array {
  const perLists = space.dimensions[Object.keys(LIST_VALUES).length - 1]?.stride ?? 1;
  // The rules look for the names of shells only if the switch is on.
  const entries = Array.from({ length: space.count / perLists }, (_, at) =>
    toEntryWords({ ...settingsAt(space, at * perLists), shells: 'Deny' }),
  );
  return encodePolicies(
    Array.from({ length: space.count }, (_, index) =>
      toPolicyWords(settingsAt(space, index), 'protect', entries[Math.floor(index / perLists)]),
    ),
  );
}

/** The matcher's result for a policy, and the first setting that it read among those that are not `fixed`. */
function ask(space: Space, { attempt, maxPathBytes }: Subject, index: number, fixed: ReadonlySet<string>) {
  let open: string | undefined;
  const executables = new Proxy(settingsAt(space, index), {
    get(settings, name: string): unknown {
      if (!fixed.has(name)) open ??= name;
      return Reflect.get(settings, name);
    },
  });
  const { decision } = decideUnderAll([toProtectingRules(executables)], attempt, maxPathBytes);
  const result = decision.outcome === 'violation' ? decision.reason : decision.outcome;
  return { result, open: space.dimensions.find(({ name }) => name === open) };
}

/**
 * Compares the kernel's answer for every policy with the matcher's. The matcher runs once for each combination of the
 * settings that it reads, because its result holds for all values of the others. Returns the first difference.
 */
function findDifference(
  space: Space,
  subject: Subject,
  answers: Uint8Array,
  index = 0,
  fixed: ReadonlySet<string> = new Set(),
): string | undefined {
  const { result, open } = ask(space, subject, index, fixed);
  if (open !== undefined) {
    const more = new Set(fixed).add(open.name);
    return open.values
      .map((_, digit) => findDifference(space, subject, answers, index + digit * open.stride, more))
      .find((difference) => difference !== undefined);
  }
  const isRight = new Uint8Array(2 * BY_SHORTCUT);
  const code = RESULTS[result];
  for (const each of subject.isUnknown && PASSED.includes(code) ? PASSED : [code]) {
    isRight[each ?? 0] = 1;
    if (PASSED.includes(each)) isRight[(each ?? 0) | BY_SHORTCUT] = 1;
  }
  const free = space.dimensions.filter(({ name }) => !fixed.has(name));
  const findWrong = (depth: number, start: number): number => {
    const dimension = free[depth];
    if (dimension === undefined) return isRight[answers[start] ?? 0] === 1 ? -1 : start;
    for (let digit = 0; digit < dimension.values.length; digit++) {
      const wrong = findWrong(depth + 1, start + digit * dimension.stride);
      if (wrong >= 0) return wrong;
    }
    return -1;
  };
  const wrong = findWrong(0, index);
  if (wrong < 0) return undefined;
  const answer = answers[wrong] ?? 0;
  const byRules = Object.keys(RESULTS).find((name) => RESULTS[name] === answer % BY_SHORTCUT);
  const given = JSON.stringify({ ...subject.attempt, path: undefined, settings: settingsAt(space, wrong) });
  return `matcher: ${result}, rules: ${byRules}${answer >= BY_SHORTCUT ? ', a shortcut passes' : ''}; ${given}`;
}

describe("the kernel's rules, compiled for the host", () => {
  const rules = compile();
  const encoded = new Map(SPACES.map((space) => [space, encodeAllPolicies(space)]));

  const compareAll = (run: HostRules, space: Space): string | undefined => {
    for (let first = 0; first < SUBJECTS.length; first += SUBJECTS_PER_RUN) {
      const subjects = SUBJECTS.slice(first, first + SUBJECTS_PER_RUN);
      const answers = run(
        encoded.get(space) ?? new Uint8Array(),
        subjects.map((subject) => [subject]),
      );
      expect(answers.length).toBe(subjects.length * space.count);
      for (const [at, subject] of subjects.entries()) {
        const difference = findDifference(space, subject, answers.subarray(at * space.count));
        if (difference !== undefined) return difference;
      }
    }
    return undefined;
  };

  it.each(SPACES)(
    `agree with the matcher for ${SUBJECTS.length} combinations of facts under $count policies`,
    (space) => {
      expect(compareAll(rules, space)).toBeUndefined();
    },
  );

  it('agree with the matcher for random containers with several policies', () => {
    const draw = drawFrom('several policies');
    const scene = { paths: [PATH, SHELL, SERVER], commands: [COMMAND] };
    const applied = Array.from({ length: 1_000 }, () => {
      const mode = pick(draw, ['monitor', 'protect'] as const);
      const executables = drawSettings(draw, scene);
      const policy = policyWith({ executables }, { mode });
      return {
        resolved: rulesIn(policy.spec),
        settings: executables,
        words: toPolicyWords(executables, mode),
      };
    });
    const questions = Array.from({ length: SAMPLES }, () => {
      const indexes = Array.from({ length: 2 + draw(POLICIES_PER_CONTAINER - 1) }, () =>
        draw(applied.length),
      );
      // Most subjects have a path that names no file, and end early in the rules.
      const [subject, other] = [pick(draw, SUBJECTS), pick(draw, SUBJECTS)];
      return [
        subject.attempt.kind === 'file' && subject.attempt.mountNamespace === 'own' ? subject : other,
        indexes,
      ] as const;
    });
    const answers = rules(encodePolicies(applied.map(({ words }) => words)), questions);
    const actionOf = (decision: Decision): string =>
      decision.outcome === 'violation' ? decision.action : 'passes';
    const seen = new Set<string>();
    for (const [at, [{ attempt, maxPathBytes }, indexes]] of questions.entries()) {
      const policies = indexes.flatMap((index) => applied[index] ?? []);
      const { decision, decisions } = decideUnderAll(
        policies.map(({ resolved }) => resolved),
        attempt,
        maxPathBytes,
      );
      const [verdict = 0, violations = 0] = answers.subarray(2 * at);
      const kernel = [
        VERDICTS[verdict % BY_SHORTCUT],
        ...indexes.map((_, bit) => (violations & (1 << bit)) > 0),
      ];
      const matcher = [actionOf(decision), ...decisions.map(({ outcome }) => outcome === 'violation')];
      if (String(kernel) !== String(matcher) || (verdict >= BY_SHORTCUT && violations > 0)) {
        const given = JSON.stringify([
          { ...attempt, path: undefined },
          policies.map(({ settings }) => settings),
        ]);
        expect.fail(`kernel: ${verdict} ${String(kernel)}, matcher: ${String(matcher)}; ${given}`);
      }
      seen.add(verdict >= BY_SHORTCUT ? 'shortcut' : actionOf(decision));
    }
    expect([...seen].sort()).toEqual(['monitor', 'passes', 'protect', 'shortcut']);
  });

  it('agree with the matcher about shell texts, applets and the descendants of probes', () => {
    const files = ['/bin/dash', '/bin/fish', '/bin/busybox', '/bin/coreutils', '/bin/ls'];
    const commands = [
      ...['sh', '-sh', 'busybox', 'uname', 'ping'].map((name) => [name, '-c', 'ping -c1 a']),
      ['/bin/sh', '-c', '--', 'ping -c1 a'],
      ['sh', '-c', 'ping -c1 a;id'],
      ['sh', '-c', 'ping -c1 a', 'more'],
    ];
    const calls = [SERVER, SHELL, RUNTIME, FIRST_PROGRAM].flatMap((caller) =>
      [{}, { descendsFromRuntime: true }, { isStartedAsShell: true }].map((facts) => ({ caller, ...facts })),
    );
    const conditions = [
      { shells: 'Deny' },
      { allowedInScripts: files },
      { shells: 'Deny', allowedInScripts: files },
    ];
    const policies = conditions
      .flatMap((each) => [each, { ...each, allowedShellCommands: ['ping -c1 {}'] }])
      .map((each) => rulesIn(policyWith({ executables: { imageFiles: 'All', ...each } }).spec));
    const seen = new Set<string>();
    for (const file of files) {
      for (const command of commands) {
        const subjects = calls.map((call) =>
          toSubject(Reason.REASON_NONE, { ...call, path: Buffer.from(file), command, fileState: 'Image' }),
        );
        const words = policies.map(({ executables = {} }) =>
          toPolicyWords(executables, 'protect', toEntryWords(executables, file, command)),
        );
        const results = subjects.flatMap(({ attempt }) =>
          policies.map((policy) => {
            const { decision } = decideUnderAll([policy], attempt);
            return decision.outcome === 'violation' ? decision.reason : decision.outcome;
          }),
        );
        const answers = rules(
          encodePolicies(words),
          subjects.map((subject) => [subject]),
        );
        expect([...answers], `${file} ${command.join(' ')}`).toEqual(
          results.map((result) => RESULTS[result]),
        );
        for (const result of results) seen.add(result);
      }
    }
    expect([...seen].sort()).toEqual(['Caller', 'Command', 'allowed']);
  });

  it('take no shortcut under a flag that they do not know', () => {
    const [flags = 0, ...rest] = toPolicyWords({ imageFiles: 'All' }, 'protect');
    const unknown = 2 * Math.max(...Object.values(PolicyFlag));
    const policies = encodePolicies([flags, flags | unknown].map((each) => [each, ...rest]));
    const answers = rules(
      policies,
      SUBJECTS.map((subject) => [subject]),
    );
    const hasShortcut = (policy: number): boolean =>
      answers.some((answer, at) => at % 2 === policy && answer >= BY_SHORTCUT);
    expect([hasShortcut(0), hasShortcut(1)]).toEqual([true, false]);
  });

  it.each([
    [
      'a shortcut that claims to understand `denied`',
      /POLICY_RECORDS_ARGUMENTS\)\n#define MAPPING/,
      'POLICY_HAS_DENIED | $&',
      /^matcher: Denied, rules: Denied, a shortcut passes/,
    ],
    [
      'the exemption before the conditions',
      /(\t+if \(objection\)\n.*\n)(\t+if \(is_exempt.*\n.*\n)/,
      '$2$1',
      /^matcher: Command, rules: (allowed|unchecked)/,
    ],
  ])('differ from the matcher with a planted fault: %s', (_, original, fault, difference) => {
    expect(
      compareAll(
        compile((text) => text.replace(original, fault)),
        SPACES[0],
      ),
    ).toMatch(difference);
  });
});
