import { describe, expect, it } from 'vitest';
import { missingLine, parseSections } from './played-document.ts';

describe('parseSections', () => {
  it('extracts prose, commands and output from sections with commands', () => {
    const page = [
      '# Page',
      '',
      'Before.',
      '',
      '## One',
      '',
      'Two',
      'lines.',
      '',
      '```console',
      "$ kubectl apply -f - <<'END'",
      '$ no: command',
      'END',
      'created',
      '',
      '$ kubectl get pods',
      '```',
      '```yaml',
      'not: shown',
      '```',
      'After.',
      '',
      '## Two',
      '',
      'Only words.',
      '',
    ].join('\n');
    expect(parseSections(page)).toEqual([
      {
        title: 'One',
        parts: [
          'Two lines.',
          { command: "kubectl apply -f - <<'END'\n$ no: command\nEND", expected: ['created'] },
          { command: 'kubectl get pods', expected: [] },
          'After.',
        ],
      },
    ]);
  });

  it('continues a command after a backslash', () => {
    const [section] = parseSections('## One\n\n```console\n$ helm upgrade \\\n  --wait\nupgraded\n```\n');
    expect(section?.parts).toEqual([{ command: 'helm upgrade \\\n  --wait', expected: ['upgraded'] }]);
  });

  it.each(['created', "$ kubectl apply -f - <<'END'\na: b"])('refuses the block %j', (block) => {
    expect(() => parseSections(`## One\n\n\`\`\`console\n${block}\n\`\`\`\n`)).toThrow(/^expected/);
  });
});

describe('missingLine', () => {
  it('keeps the order within each of several streams', () => {
    expect(missingLine(['preview', 'done', 'next'], 'done\n', 'preview\nnext\n')).toBeUndefined();
    expect(missingLine(['next', 'done', 'preview'], 'done\n', 'preview\nnext\n')).toBe('preview');
  });

  it('matches lines in order, treats an ellipsis as a wildcard, and ignores spacing', () => {
    const printed = 'NAME     READY\nweb-1    1/1   Running\nother    (0.5)\n';
    expect(missingLine([], printed)).toBeUndefined();
    expect(missingLine(['web-… 1/1 …', 'other (0.5)'], printed)).toBeUndefined();
    expect(missingLine(['other (0.5)', 'web-… 1/1 …'], printed)).toBe('web-… 1/1 …');
    expect(missingLine(['other (0_5)'], printed)).toBe('other (0_5)');
    expect(missingLine(['…eb…1/1…', '…0.5…'], printed)).toBeUndefined();
    expect(missingLine(['web-1…1 1/1 Running'], printed)).toBe('web-1…1 1/1 Running');
    expect(missingLine(['eb-1 1/1 Running'], printed)).toBe('eb-1 1/1 Running');
  });

  it.each([
    ['pod "web-5d8f7c9b64-x2x4l" deleted', 'pod "web-7f9c6bd5c-qq8zt" deleted'],
    ['runtime-enforcer-agent-x2x4l is ready', 'runtime-enforcer-agent-9bnmw is ready'],
    ['It ends at 2027-01-31T12:00:00Z.', 'It ends at 2031-06-02T08:15:59Z.'],
    ['It can be protected from 2027-01-10.', 'It can be protected from 2031-06-02.'],
    ['It was learned over 1m, and seen 5s ago.', 'It was learned over 48s, and seen 2m10s ago.'],
    ['failed to start exec "3f9a0c1d22e47b58"', 'failed to start exec "0b7e11aa90c3d4f6e5"'],
  ])('lets the names and times of %s vary', (shown, printed) => {
    expect(missingLine([shown], printed)).toBeUndefined();
  });

  it.each([
    ['pod "web-5d8f7c9b64-x2x4l" deleted', 'pod "api-5d8f7c9b64-x2x4l" deleted'],
    ['policy deploy-store is ready', 'policy deploy-other is ready'],
    ['Run it with --for 1h', 'Run it with --for 2h'],
    ['2 workloads are ready.', '3 workloads are ready.'],
  ])('does not let %s vary otherwise', (shown, printed) => {
    expect(missingLine([shown], printed)).toBe(shown);
  });

  it('lets only the cells of a table vary that depend on the time or the cluster', () => {
    const titles = 'ID   LAST SEEN   COUNT   ACTION    PODS';
    const shown = [titles, '0    5s          3       protect   1'];
    expect(missingLine(shown, `${titles}\n7   2m   41   protect   1`)).toBeUndefined();
    expect(missingLine(shown, `${titles}\n0   5s   3   monitor   1`)).toBe(shown[1]);
    expect(missingLine(shown, `${titles}\n0   5s   3   protect   2`)).toBe(shown[1]);
  });
});
