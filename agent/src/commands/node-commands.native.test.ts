import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { mount } from './node-commands.ts';

it('mounts a BPF file system once, and keeps what is in it', () => {
  const path = mkdtempSync(join(tmpdir(), 'enforcer-mount-'));
  expect(mount(path)).toBe(`mounted a BPF file system at ${path}\n`);
  onTestFinished(() => {
    execFileSync('umount', [path]);
    rmdirSync(path);
  });
  mkdirSync(join(path, 'pins'));
  expect(mount(path)).toBe(`a BPF file system is already mounted at ${path}\n`);
  expect(readdirSync(path)).toContain('pins');
});
