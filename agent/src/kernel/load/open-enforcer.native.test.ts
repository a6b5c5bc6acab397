import { existsSync, mkdirSync, readdirSync, renameSync, rmdirSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { attachableNative, type AttachableNative } from '../../testing/attachable-example.ts';
import { loadNative } from '../addon.ts';
import type { Attachment } from './attachment.ts';
import type { KernelEnforcer } from '../enforcer.ts';
import { ABI_VERSION, CONTAINER_LAYOUT } from '../gen/abi.ts';
import { EXAMPLE_FACTS, exampleLog } from '../../testing/kernel-maps-example.ts';
import {
  ENFORCER_OBJECT,
  key,
  mountBpfFs,
  RECORDS_OBJECT,
  value,
} from '../../testing/native-test-objects.ts';
import { inspectNode, releaseNode, setOverrideOnNode } from './node-control.ts';
import { openEnforcer, type OpenOptions } from './open-enforcer.ts';
import { PROBE_PROGRAMS } from './return-probes.ts';
import { isListed } from '../../testing/policy-example.ts';

const LSM: Attachment = { kind: 'lsm', programs: ['check_lsm'], reason: 'the BPF LSM is active.' };
const COPIES: Attachment = {
  kind: 'fmod_ret',
  programs: ['check_fmod_ret', 'check_copy', 'check_late_copy'],
  reason: 'there is no BPF LSM.',
  degraded: 'an exec may pass.',
};
const ABI = `abi-${ABI_VERSION}`;
const CGROUP = 41n;

describe('opening the enforcer', () => {
  let bpfFs: ReturnType<typeof mountBpfFs>;
  let pinRoot: string;
  let native: AttachableNative;
  let logged: ReturnType<typeof exampleLog>;
  let opened: KernelEnforcer[];

  beforeAll(() => {
    bpfFs = mountBpfFs();
  });
  afterAll(() => bpfFs.remove());
  beforeEach(() => {
    pinRoot = join(bpfFs.path, 'runtime-enforcer');
    native = attachableNative(loadNative());
    logged = exampleLog();
    opened = [];
  });
  afterEach(async () => {
    for (const enforcer of opened) await enforcer.stop({ release: false });
    await releaseNode(pinRoot);
    expect(existsSync(pinRoot)).toBe(false);
  });

  const open = async (change: Partial<OpenOptions> = {}): Promise<KernelEnforcer> => {
    const enforcer = await openEnforcer({
      native,
      log: logged.log,
      countFailure: (place) => expect.fail(place),
      objectPath: ENFORCER_OBJECT,
      facts: EXAMPLE_FACTS,
      attachment: LSM,
      kernelRelease: '6.12.0',
      capacity: 128,
      pinRoot,
      ...change,
    });
    opened.push(enforcer);
    return enforcer;
  };
  const names = (directory = ABI): string[] => readdirSync(join(pinRoot, directory)).sort();
  const links = (): string[] => names().filter((name) => name.startsWith('link_'));
  const programs = (): string[] => names().filter((name) => name.startsWith('program_'));
  const programId = (program: string): number => {
    const link = native.openPinnedLink(join(pinRoot, ABI, `link_${program}`));
    link.close();
    // The statistics are those of the active program.
    expect(native.pinnedProgram(join(pinRoot, ABI, `program_${program}`)).id).toBe(link.programId);
    return link.programId;
  };
  const mark = (enforcer: KernelEnforcer): void => enforcer.maps.policies.update(key(7), value(77n));
  const marked = (enforcer: KernelEnforcer): boolean => enforcer.maps.policies.lookup(key(7))?.[0] === 77;

  it('attaches and pins on a fresh node, with no container bound', async () => {
    const enforcer = await open();
    expect(enforcer.attachment).toMatchObject({ kind: 'lsm', adopted: 'fresh', pathBytesMax: 4095 });
    expect(enforcer.pending).toBe(false);
    expect(links()).toEqual(['link_check_lsm']);
    expect(names().filter((name) => name.startsWith('build_'))).toHaveLength(1);
    expect(names()).toContain('map_cgroups');
    expect(names()).not.toContain('map_scratches');
    expect(enforcer.settings.levels()).toBeUndefined();
    expect(await enforcer.attached()).toBe(true);
    expect(await enforcer.outcomes()).toMatchObject({ denied: 0n, untracked: 0n });
    expect(enforcer.recursionMisses()).toBe(0n);
    expect(enforcer.containerTotals(3)).toEqual({ violations: 0n, learned: 0n });
    expect(await enforcer.seen(() => undefined)).toEqual([]);
  });

  it('logs the attachment and its reason, as a warning if the node is degraded', async () => {
    await open({ attachment: COPIES });
    const line = logged.lines.find(({ message }) => message.startsWith('checking execs'));
    expect(line).toMatchObject({ level: 'warn', fields: { kind: 'fmod_ret+copies', adopted: 'fresh' } });
    expect(links()).toHaveLength(3);
  });

  it('adopts maps and links of the same build without loading a program', async () => {
    const first = await open();
    mark(first);
    const id = programId('check_lsm');
    await first.stop({ release: false });
    const second = await open({ native: { ...native, load: () => expect.fail('maps were created') } });
    expect(second.attachment.adopted).toBe('adopted');
    expect(native.loads).toHaveLength(1);
    expect(programId('check_lsm')).toBe(id);
    expect(marked(second)).toBe(true);
  });

  it('adds a map that an earlier release did not have, and keeps the others', async () => {
    mark(await open());
    unlinkSync(join(pinRoot, ABI, 'map_init_volumes'));
    expect(marked(await open({ kernelRelease: '6.12.1' }))).toBe(true);
    expect(names()).toContain('map_init_volumes');
  });

  /** Runs an agent whose policy checks libraries. Returns the IDs of the programs that check them. */
  const checkLibraries = async (change?: Partial<OpenOptions>): Promise<number[]> => {
    const enforcer = await open(change);
    enforcer.fileChecks.require('policy', ['libraries']);
    await enforcer.fileChecks.reconcile();
    await enforcer.stop({ release: false });
    return [programId('mmap'), programId('mprotect')];
  };

  it('keeps the file checks of the same build, also if they were attached with new maps', async () => {
    const first = await checkLibraries();
    expect(await checkLibraries()).toEqual(first);
    const withNewMaps = await checkLibraries({ capacity: 256 });
    expect(withNewMaps).not.toContain(first[0]);
    expect(await checkLibraries({ capacity: 256 })).toEqual(withNewMaps);
  });

  it('replaces the file checks of another build, also if an agent has already replaced the exec check', async () => {
    const first = await checkLibraries();
    await open({ denialError: 'EACCES' });
    const second = await checkLibraries({ denialError: 'EACCES' });
    expect(opened.at(-1)?.attachment.adopted).toBe('adopted');
    expect(second.filter((id) => first.includes(id))).toEqual([]);
  });

  it('completes inherited allow-lists before it attaches another build', async () => {
    const first = await open();
    const dated = '/health/..2026_03_01_08_00_00.1111111111/ping.sh';
    const [, , table] = first.maps.allowed;
    table?.map.update(Buffer.concat([key(9), Buffer.from(dated)], 64), Buffer.alloc(4, 1));
    const short = Buffer.from('/health/ping.sh');
    const answers: boolean[] = [];
    native.onAttach = () => {
      answers.push(isListed(first.maps, 9, short, 'shortened'), isListed(first.maps, 9, short));
      answers.push(isListed(first.maps, 9, Buffer.from(dated)));
    };
    expect((await open({ kernelRelease: '6.12.1' })).attachment.adopted).toBe('replaced');
    expect(answers).toEqual([true, false, true]);
  });

  it('puts another build over the same maps, the old link ending after the new one began', async () => {
    mark(await open());
    const id = programId('check_lsm');
    native.onAttach = () => expect(programId('check_lsm')).toBe(id);
    const second = await open({ kernelRelease: '6.12.1' });
    expect(second.attachment.adopted).toBe('replaced');
    expect(second.pending).toBe(false);
    expect(programId('check_lsm')).not.toBe(id);
    expect(links()).toEqual(['link_check_lsm']);
    expect(marked(second)).toBe(true);
  });

  it('changes the attachment over the same maps', async () => {
    mark(await open());
    const attached: string[] = [];
    native.onAttach = (program) => void attached.push(program);
    const second = await open({ attachment: COPIES });
    // The kernel runs the last attached program first, which must be the main one.
    expect(attached).toEqual(['check_late_copy', 'check_copy', 'check_fmod_ret']);
    expect(second.attachment.adopted).toBe('replaced');
    expect(links()).toEqual(['link_check_copy', 'link_check_fmod_ret', 'link_check_late_copy']);
    expect(programs()).toHaveLength(3);
    expect(marked(second)).toBe(true);
    await open();
    expect([links(), programs()]).toEqual([['link_check_lsm'], ['program_check_lsm']]);
  });

  it('attaches the copies if a program of the return probes is refused', async () => {
    native.onAttach = (name) => {
      if (name === 'check_answer')
        throw Object.assign(new Error('no room'), { code: 'E2BIG', operation: 'attach' });
    };
    const attachment: Attachment = {
      kind: 'fmod_ret',
      programs: PROBE_PROGRAMS.check,
      reason: '',
      fallback: COPIES,
    };
    const enforcer = await open({ attachment });
    expect(enforcer.attachment).toMatchObject({ kind: 'fmod_ret+copies', skipCause: 'probes_failed' });
    expect(enforcer.attachment.degraded).toMatch(/^an exec may pass\. .* The error was: no room\.$/);
    expect(links()).toEqual(COPIES.programs.map((name) => `link_${name}`).sort());
  });

  it('keeps the active program if attaching fails', async () => {
    await open();
    const id = programId('check_lsm');
    native.onAttach = (program) => {
      if (program === 'check_fmod_ret') throw new Error('EPERM');
    };
    await expect(open({ attachment: COPIES })).rejects.toThrow('EPERM');
    expect(links()).toEqual(['link_check_lsm']);
    expect(programId('check_lsm')).toBe(id);
    native.onAttach = () => undefined;
    expect((await open()).attachment.adopted).toBe('replaced');
  });

  it('keeps the active program and logs the reason if the verifier rejects the new one', async () => {
    await open();
    const id = programId('check_lsm');
    const rejecting: typeof native = {
      ...native,
      loadAsync: () => loadNative().loadAsync(RECORDS_OBJECT, { programs: ['rejected'] }),
    };
    await expect(open({ native: rejecting, kernelRelease: '6.18.0' })).rejects.toMatchObject({
      code: 'EACCES',
    });
    expect(logged.lines.at(-1)).toMatchObject({
      level: 'error',
      fields: {
        kernel: '6.18.0',
        verifierLog: expect.stringContaining('invalid mem access') as string,
      },
    });
    expect(programId('check_lsm')).toBe(id);
    await expect(open({ native: rejecting, capacity: 256 })).rejects.toMatchObject({ operation: 'load' });
    expect(readdirSync(pinRoot)).toEqual([ABI]);
  });

  it('attaches a detached program again', async () => {
    await open({ attachment: COPIES });
    for (const pin of ['link_check_copy', 'program_check_copy']) {
      unlinkSync(join(pinRoot, ABI, pin));
      expect((await open({ attachment: COPIES })).attachment.adopted).toBe('replaced');
      expect([links(), programs()]).toMatchObject([{ length: 3 }, { length: 3 }]);
    }
  });

  /** Binds a container to a list of so many paths, by the maps alone. */
  const bindTo = ({ maps }: KernelEnforcer, paths: number): void => {
    const list = 5;
    // The highest id, which is outside smaller maps.
    const policy = maps.policies.maxEntries - 1;
    const allowed = maps.allowed[0]?.map;
    for (let path = 0; path < paths; path++) {
      const entry = Buffer.alloc(allowed?.keySize ?? 0);
      entry.writeUInt32LE(list);
      entry.write(`/bin/${path}`, 4);
      allowed?.update(entry, key(0x0101_0101));
    }
    maps.policies.update(key(policy), value((2n << 32n) | BigInt(list)));
    const container = Buffer.alloc(maps.containers.valueSize);
    container.writeBigUInt64LE(CGROUP);
    container.writeUInt32LE(policy, CONTAINER_LAYOUT.offsets.policy);
    maps.containers.update(key(3), container);
    maps.cgroups.update(value(CGROUP), key(3));
  };
  const listOf = ({ maps }: KernelEnforcer): number => {
    const slot = maps.cgroups.lookup(value(CGROUP));
    const container = slot && maps.containers.lookup(slot);
    const { policy } = CONTAINER_LAYOUT.offsets;
    return container === undefined
      ? 0
      : (maps.policies.lookup(container.slice(policy, policy + 4))?.[0] ?? 0);
  };

  it('carries containers, their lists and the override over into maps of other sizes, which decide at once', async () => {
    const first = await open({ capacity: 32_768 });
    mark(first);
    bindTo(first, 100);
    first.settings.coverLevels(3, 4);
    first.setOverride('monitor');
    const id = programId('check_lsm');
    native.onAttach = () => expect(programId('check_lsm')).toBe(id);
    const second = await open({ capacity: 256 });
    expect(second.attachment.adopted).toBe('replaced');
    expect(second.pending).toBe(false);
    expect(programId('check_lsm')).not.toBe(id);
    expect(readdirSync(pinRoot)).toEqual([ABI]);
    expect(marked(second), 'a policy that no container uses').toBe(false);
    expect(listOf(second)).toBe(5);
    expect((await second.maps.allowed[0]?.map.entries())?.count).toBe(100);
    expect(second.settings.levels()).toEqual({ shallowest: 3, deepest: 4 });
    expect(second.override()).toBe('monitor');
    await second.stop({ release: false });
    expect((await open({ capacity: 256 })).attachment.adopted).toBe('adopted');
  });

  it('known gap: an allow-list that does not fit into a lower capacity is not carried over, and that is reported', async () => {
    const failures: string[] = [];
    bindTo(await open({ capacity: 128 }), 100);
    const id = programId('check_lsm');
    const second = await open({ capacity: 64, countFailure: (place) => void failures.push(place) });
    expect(second.attachment.adopted).toBe('replaced');
    expect(second.pending).toBe(true);
    expect(failures).toEqual(['carry_over']);
    expect(logged.lines.find(({ message }) => message.includes('do not fit'))).toMatchObject({
      level: 'warn',
      fields: { containers: 1 },
    });
    expect(listOf(second)).toBe(0);
    expect(programId('check_lsm')).toBe(id);
    await second.commit();
    await second.commit();
    expect(second.pending).toBe(false);
    expect(programId('check_lsm')).not.toBe(id);
    expect(readdirSync(pinRoot)).toEqual([ABI]);
    expect(second.recursionMisses()).toBe(0n);
  });

  it('replaces another ABI with the containers that it has bound', async () => {
    bindTo(await open(), 2);
    const other = 'abi-1000';
    renameSync(join(pinRoot, ABI), join(pinRoot, other));
    native.onAttach = () => {
      throw new Error('EPERM');
    };
    await expect(open()).rejects.toThrow('EPERM');
    expect(readdirSync(pinRoot)).toEqual([other]);
    native.onAttach = () => expect(names(other)).toContain('link_check_lsm');
    const second = await open();
    expect(second.pending).toBe(false);
    expect(listOf(second)).toBe(5);
    expect(readdirSync(pinRoot)).toEqual([ABI]);
    expect(links()).toEqual(['link_check_lsm']);
  });

  it('leaves another ABI that it cannot read alone until the new maps are filled', async () => {
    const failures: string[] = [];
    const countFailure = (place: string): void => void failures.push(place);
    await open();
    const other = 'abi-1000';
    renameSync(join(pinRoot, ABI), join(pinRoot, other));
    unlinkSync(join(pinRoot, other, 'map_containers'));
    native.onAttach = () => {
      throw new Error('EPERM');
    };
    const second = await open({ countFailure });
    expect(second.pending).toBe(true);
    expect(failures).toEqual(['carry_over']);
    await expect(second.commit()).rejects.toThrow('EPERM');
    expect(second.pending).toBe(true);
    expect(readdirSync(pinRoot)).toEqual([other]);
    native.onAttach = () => undefined;
    await second.commit();
    expect(readdirSync(pinRoot)).toEqual([ABI]);
  });

  it('finishes what a killed agent had completed', async () => {
    const first = await open();
    mark(first);
    renameSync(join(pinRoot, ABI), join(pinRoot, `${ABI}_next`));
    mkdirSync(join(pinRoot, 'abi-1000'));
    const second = await open();
    expect(second.attachment.adopted).toBe('adopted');
    expect(marked(second)).toBe(true);
    expect(readdirSync(pinRoot)).toEqual([ABI]);
  });

  it('removes what a killed agent had not completed', async () => {
    await open();
    mkdirSync(join(pinRoot, `${ABI}_next`));
    const second = await open();
    expect(second.attachment.adopted).toBe('adopted');
    expect(readdirSync(pinRoot)).toEqual([ABI]);
  });

  it('repairs the pins of an agent that was killed between two links', async () => {
    await open({ attachment: COPIES });
    const [build = ''] = names().filter((name) => name.startsWith('build_'));
    rmdirSync(join(pinRoot, ABI, build));
    renameSync(join(pinRoot, ABI, 'link_check_copy'), join(pinRoot, ABI, 'link_check_copy_new'));
    expect((await open({ attachment: COPIES })).attachment.adopted).toBe('replaced');
    expect(links()).toHaveLength(3);
  });

  it('releases everything', async () => {
    const enforcer = await open({ attachment: COPIES });
    await enforcer.stop({ release: true });
    opened = [];
    expect(existsSync(pinRoot)).toBe(false);
  });

  describe('from the command line', () => {
    it('is overridden while the agent runs, and keeps its cgroup levels', async () => {
      const enforcer = await open();
      enforcer.settings.coverLevels(3, 4);
      await setOverrideOnNode(native, 'monitor', pinRoot);
      expect(enforcer.override()).toBe('monitor');
      expect(enforcer.settings.levels()).toEqual({ shallowest: 3, deepest: 4 });
      enforcer.settings.coverLevels(5, 5);
      expect(enforcer.override()).toBe('monitor');
      expect(await inspectNode(native, pinRoot)).toEqual([
        { abi: ABI_VERSION, programs: ['check_lsm'], override: 'monitor' },
      ]);
      await setOverrideOnNode(native, 'none', pinRoot);
      expect(enforcer.override()).toBe('none');
    });

    it('is released while the agent runs, which detects it', async () => {
      const enforcer = await open();
      expect(await releaseNode(pinRoot)).toEqual([ABI]);
      expect(await releaseNode(pinRoot)).toEqual([]);
      expect(await enforcer.attached()).toBe(false);
      expect(enforcer.recursionMisses()).toBe(0n);
    });

    it('names the remedy if this ABI is not pinned', async () => {
      await expect(setOverrideOnNode(native, 'off', pinRoot)).rejects.toThrow('nothing is pinned under');
      mkdirSync(join(pinRoot, 'abi-1000'), { recursive: true });
      await expect(setOverrideOnNode(native, 'off', pinRoot)).rejects.toThrow('is of ABI 1000');
    });
  });
});
