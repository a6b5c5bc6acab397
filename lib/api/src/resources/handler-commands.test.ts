import { expect, it } from 'vitest';
import { handlerCommandsOf } from './handler-commands.ts';

const exec = (...command: readonly unknown[]) => ({ exec: { command } });

it('expands references in probes and not in hooks', () => {
  const container = {
    env: [
      { name: 'PORT', value: '80' },
      { name: 'SECRET', valueFrom: {} },
    ],
    readinessProbe: exec('ping', '$(PORT)', '$$(PORT)', '$(SECRET)', '$(date)'),
    livenessProbe: { httpGet: {} },
    lifecycle: { preStop: exec('stop', '$(PORT)', 5) },
  };
  expect([...handlerCommandsOf(container)]).toEqual([
    ['readinessProbe', ['ping', '80', '$(PORT)', '', '$(date)']],
    ['preStop', ['stop', '$(PORT)', '5']],
  ]);
});

it('bounds the expansion', () => {
  const container = {
    env: [{ name: 'A', value: 'a'.repeat(100_000) }],
    startupProbe: exec('$(A)'.repeat(100_000)),
  };
  expect(handlerCommandsOf(container).get('startupProbe')?.join().length).toBeLessThan(600_000);
});

it.each([null, [], { env: 1, lifecycle: [], readinessProbe: { exec: { command: 'a' } } }])(
  'finds nothing in %j',
  (container) => {
    expect(handlerCommandsOf(container).size).toBe(0);
  },
);
