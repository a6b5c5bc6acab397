import { expect } from 'vitest';
import { eventually } from '../runner/eventually.ts';
import type { PluginRunner } from './plugin-runner.ts';

/** An item of `doctor -o json`. */
export interface Finding {
  readonly check: string;
  readonly severity: 'error' | 'warning' | 'note';
  readonly subject: string;
  readonly message: string;
  readonly repair?: string;
}

/** Runs doctor and its repair commands. */
export interface DoctorRunner {
  /** Returns the findings and checks the exit code. */
  diagnose(): Promise<readonly Finding[]>;
  /** Waits for a finding that contains the text. */
  found(text: string): Promise<Finding>;
  /** Runs the repair command, with `more` appended. */
  repaired(finding: Finding | undefined, more?: string): Promise<void>;
  /** Waits until doctor finds nothing. */
  green(): Promise<void>;
}

/** A finding on one line. */
export function findingLine({ severity, subject, message }: Finding): string {
  return `${severity} ${subject}: ${message}`;
}

export function createDoctorRunner(shell: Pick<PluginRunner, 'plugin' | 'command'>): DoctorRunner {
  async function diagnose(): Promise<readonly Finding[]> {
    const { code, stdout } = await shell.plugin('doctor -o json');
    const findings = JSON.parse(stdout) as readonly Finding[];
    expect(code).toBe(findings.some(({ severity }) => severity !== 'note') ? 3 : 0);
    return findings;
  }
  return {
    diagnose,
    async found(text) {
      let seen: readonly Finding[] = [];
      return await eventually(
        () => `doctor finds: ${text}; it finds: ${seen.map(findingLine).join('\n')}`,
        async () => {
          seen = await diagnose();
          return seen.find((finding) => findingLine(finding).includes(text));
        },
      );
    },
    async repaired(finding, more = '') {
      const command = finding?.repair ?? 'false';
      const { code, stderr } = await shell.command(`${command}${more}`);
      expect(stderr.replaceAll(/^WARNING.*\n/gm, '')).toBe('');
      expect(code).toBe(0);
    },
    async green() {
      let left: readonly Finding[] = [];
      await eventually(
        () => `doctor finds nothing; it still finds: ${left.map(findingLine).join('\n')}`,
        async () => {
          left = await diagnose();
          return left.length === 0 ? true : undefined;
        },
      );
    },
  };
}
