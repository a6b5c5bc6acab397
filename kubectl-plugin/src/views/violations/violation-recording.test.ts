import { describe, expect, it } from 'vitest';
import { readRecording } from './violation-recording.ts';

const lines = (...objects: readonly object[]): Buffer =>
  Buffer.from(objects.map((each) => `${JSON.stringify(each)}\n`).join(''));

describe('readRecording', () => {
  it('reads a count in quotes, and names the line of a value that it cannot use', () => {
    const exec = { containerName: 'app', executablePath: '/a' };
    const content = lines(
      { ...exec, occurrences: '3' },
      { ...exec, occurrences: 'n/a' },
      { ...exec, containerName: 'APP' },
    );
    const notes: string[] = [];
    expect(readRecording('v', content, undefined, (line) => notes.push(line))[0]?.occurrences).toBe(3);
    expect(notes).toEqual([
      expect.stringContaining('v:2: occurrences'),
      expect.stringContaining('v:3: containerName'),
    ]);
  });

  it('uses the last value of each cumulative count', () => {
    const line = {
      event: 'policy_violation',
      containerName: 'app',
      containerId: 'one',
      executablePath: '/bin/ps',
      action: 'monitor',
      reason: 'Unlisted',
    };
    const execs = readRecording(
      'violations.jsonl',
      lines(
        { ...line, occurrences: 1 },
        { ...line, occurrences: 5 },
        { ...line, containerId: 'two', occurrences: 2 },
        { ...line, action: 'protect', occurrences: 3 },
        { ...line, executablePath: '/bin/id', occurrences: 1 },
        { ...line, occurrences: 9 },
        { ...line, event: 'policy_violation_overflow', executablePath: undefined, occurrences: 100 },
      ),
    );
    expect(execs.map(({ executablePath, occurrences }) => [executablePath, occurrences])).toEqual([
      ['/bin/ps', 9],
      ['/bin/ps', 2],
      ['/bin/ps', 3],
      ['/bin/id', 1],
    ]);
  });

  it.each(['web', 'other'])(
    'keeps a program apart from the same file as a library in policy %s',
    (policyName) => {
      const line = { containerName: 'app', containerId: 'one', executablePath: '/a', policyName: 'web' };
      const content = lines(
        { ...line, occurrences: 1 },
        { ...line, loadedAs: 'Program', occurrences: 2 },
        { ...line, policyName, loadedAs: 'Library', occurrences: 5 },
      );
      expect(readRecording('v', content)).toMatchObject([
        { loadedAs: 'Program', occurrences: 2 },
        { loadedAs: 'Library', occurrences: 5 },
      ]);
    },
  );

  it('skips the lines of other policies', () => {
    const line = (executablePath: string, more: object) => ({
      containerName: 'app',
      executablePath,
      ...more,
    });
    const content = lines(
      line('/own', { policyName: 'web', namespace: 'shop' }),
      line('/other', { policyName: 'db', namespace: 'shop' }),
      line('/elsewhere', { policyName: 'web', namespace: 'bank' }),
      line('/unnamed', {}),
    );
    const paths = (policy?: { namespace: string; name: string }) =>
      readRecording('-', content, policy).map(({ executablePath }) => executablePath);
    expect(paths({ namespace: 'shop', name: 'web' })).toEqual(['/own', '/unnamed']);
    expect(paths({ namespace: '', name: 'web' })).toEqual(['/own', '/elsewhere', '/unnamed']);
    expect(paths()).toHaveLength(4);
  });

  it('reads files as editors and spreadsheets save them', () => {
    const exec = { containerName: 'app', executablePath: '/bin/é', occurrences: 2 };
    const line = JSON.stringify(exec);
    for (const content of [
      Buffer.from(`\ufeff${line}\r${line}\r`),
      Buffer.from(`\ufeff${line}\r\n${line}`, 'utf16le'),
      Buffer.from(`"${line.replaceAll('"', '""')}"\r\n`.repeat(2)),
    ]) {
      expect(readRecording('-', content)).toEqual([exec, exec]);
    }
    expect(() => readRecording('v', Buffer.from(`\n${line}`, 'latin1'))).toThrow('v:2: the file holds bytes');
  });

  it('reads the output of violations -o json, and counts an exec once that violates two policies', () => {
    const exec = { containerName: 'app', executablePath: '/a', occurrences: 2 };
    const row = { ...exec, namespace: 'shop', podName: 'web-0', id: 1 };
    const changed = { reason: 'Changed', fileState: 'Created' };
    const rows = [
      { ...row, ...changed, policy: 'images' },
      { ...row, policy: 'web' },
    ];
    const content = Buffer.from(JSON.stringify(rows, undefined, 2));
    expect(readRecording('-', content)).toEqual([{ ...exec, ...changed }]);
    expect(readRecording('-', content, { namespace: 'shop', name: 'web' })).toEqual([exec]);
  });

  it.each([
    ['7\n', 'v:1: the entry is not a JSON object'],
    ['[{"executablePath":"/a"}]', 'v[0]: containerName is missing'],
    ['[{', 'v: the file is not a JSON array'],
  ])('rejects %j', (text, message) => {
    expect(() => readRecording('v', Buffer.from(text))).toThrow(message);
  });

  it.each(['', ' \n', '[]'])('names %j as empty', (text) => {
    const notes: string[] = [];
    expect(readRecording('v', Buffer.from(text), undefined, (line) => notes.push(line))).toEqual([]);
    expect(notes).toEqual(['warning: v is empty']);
  });

  it('counts lines without a container ID separately', () => {
    const exec = { containerName: 'app', executablePath: '/bin/ps' };
    expect(readRecording('-', lines(exec, { ...exec, occurrences: 4 }, { msg: 'other' }))).toEqual([
      { ...exec, occurrences: 1 },
      { ...exec, occurrences: 4 },
    ]);
  });
});
