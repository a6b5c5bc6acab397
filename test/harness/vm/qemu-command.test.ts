import { describe, expect, it } from 'vitest';
import { type Machine, qemuArguments } from './qemu-command.ts';

const machine: Machine = {
  architecture: 'amd64',
  kernelImage: '/c/vmlinuz',
  initramfs: '/t/initramfs',
  disk: '/c/disk.img',
  consoleLog: '/t/console.log',
  cpus: 2,
  memoryMib: 1_024,
  append: '',
  instructionCounted: false,
};

const valueOf = (args: string[], option: string): string | undefined => args[args.indexOf(option) + 1];

describe('qemuArguments', () => {
  it('uses no hardware virtualisation or default devices, and never changes the disk', () => {
    const args = qemuArguments(machine);
    expect(args.join(' ')).not.toContain('kvm');
    expect(args).toContain('-nodefaults');
    expect(args).toContain('-no-reboot');
    expect(valueOf(args, '-accel')).toBe('tcg,thread=multi');
    expect(valueOf(args, '-smp')).toBe('2');
    expect(valueOf(args, '-m')).toBe('1024');
    expect(valueOf(args, '-drive')).toContain('snapshot=on');
  });

  it('reboots only on request', () => {
    expect(qemuArguments({ ...machine, mayReboot: true })).not.toContain('-no-reboot');
  });

  it('adds a network only on request', () => {
    expect(qemuArguments(machine).join(' ')).not.toContain('virtio-net');
    expect(qemuArguments({ ...machine, network: 'user' }).join(' ')).toContain('virtio-net-pci');
  });

  it('puts the console on the first serial port and the output on the second', () => {
    const args = qemuArguments(machine);
    const serial = args.flatMap((arg, index) => (arg === '-serial' ? [args[index + 1]] : []));
    expect(serial).toEqual(['chardev:console', 'chardev:output']);
  });

  it('appends to the kernel command line, and stops on a panic', () => {
    expect(valueOf(qemuArguments({ ...machine, append: 'preempt=full' }), '-append')).toMatch(
      /panic=-1 .*preempt=full$/,
    );
    expect(valueOf(qemuArguments(machine), '-append')).toMatch(/\S$/);
  });

  it('counts instructions on one processor only', () => {
    const counted = qemuArguments({ ...machine, cpus: 1, instructionCounted: true });
    expect(valueOf(counted, '-accel')).toBe('tcg');
    expect(valueOf(counted, '-icount')).toBe('shift=0,sleep=off');
    expect(() => qemuArguments({ ...machine, instructionCounted: true })).toThrow('exactly 1');
  });

  it('escapes commas in paths', () => {
    expect(valueOf(qemuArguments({ ...machine, disk: '/a,b' }), '-drive')).toContain('file=/a,,b,');
  });
});
