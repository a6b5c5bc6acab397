import { describe, expect, it } from 'vitest';
import { isListed, lookedUpInVolume, withoutDatedDirectory } from './dated-directory.ts';
import { type ExecutablePath, parseExecutablePath } from './executable-path.ts';

function executable(text: string): ExecutablePath {
  const parsed = parseExecutablePath(text);
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

describe('withoutDatedDirectory', () => {
  it.each([
    ['/health/..2026_03_01_08_00_00.1111111111/ping.sh', '/health/ping.sh'],
    ['/health/..2026_03_01_08_00_00.7/ping.sh', '/health/ping.sh'],
    ['/etc/app/hooks/..2031_12_31_23_59_59.012345678/pre/start.sh', '/etc/app/hooks/pre/start.sh'],
    ['/..2026_03_01_08_00_00.1/run', '/run'],
    [String.raw`/opt/\xff/..2026_03_01_08_00_00.1/é\\`, String.raw`/opt/\xff/é\\`],
    ['/a/..2026_03_01_08_00_00.1/b/..2026_03_01_08_00_00.2/c', '/a/..2026_03_01_08_00_00.1/b/c'],
  ])('shortens %s', (path, short) => {
    expect(withoutDatedDirectory(executable(path))).toBe(short);
  });

  it.each([
    '/health/ping.sh',
    '/health/..data/ping.sh',
    '/health/..2026_03_01_08_00_00.1111111111',
    '/health/2026_03_01_08_00_00.1111111111/ping.sh',
    '/health/.2026_03_01_08_00_00.1111111111/ping.sh',
    '/health/...2026_03_01_08_00_00.1111111111/ping.sh',
    '/health/..2026_03_01_08_00.1111111111/ping.sh',
    '/health/..2026_03_01_08_00_00/ping.sh',
    '/health/..2026_03_01_08_00_00./ping.sh',
    '/health/..2026_03_01_08_00_00.11111111111/ping.sh',
    '/health/..2026_03_01_08_00_00.111a/ping.sh',
    '/health/..2026-03-01-08-00-00.1/ping.sh',
    '/health/x..2026_03_01_08_00_00.1/ping.sh',
  ])('does not change %s', (path) => {
    expect(withoutDatedDirectory(executable(path))).toBeUndefined();
  });

  it('never returns an invalid path', () => {
    expect(withoutDatedDirectory(executable('/..2026_03_01_08_00_00.1/memfd:x'))).toBeUndefined();
  });
});

describe('isListed', () => {
  const dated = [executable('/health/..2026_03_01_08_00_00.1/ping.sh')];
  const short = executable('/health/ping.sh');

  it('matches a dated entry to the short path only if the kernel shortened it', () => {
    expect(isListed(dated, { path: short, shortened: true })).toBe(true);
    expect(isListed(dated, { path: short, shortened: false })).toBe(false);
    expect(isListed([short], { path: short, shortened: false })).toBe(true);
  });

  it('does not match an unshortened path with another date', () => {
    const later = executable('/health/..2026_03_02_08_00_00.2/ping.sh');
    expect(isListed([...dated, short], { path: later, shortened: false })).toBe(false);
    expect(isListed(dated, { path: dated[0] ?? short, shortened: false })).toBe(true);
    expect(isListed(dated, lookedUpInVolume(later))).toBe(true);
  });
});
