import { expect, it } from 'vitest';
import { agentStanding, type SeenAgent } from './agent-standing.ts';

const AGENT = { isRunning: true, role: undefined, barredPods: [] };
const OLD: SeenAgent = { ...AGENT, key: 'enforcer/old', isReady: true, createdMs: 1 };
const NEW: SeenAgent = { ...AGENT, key: 'enforcer/new', isReady: false, createdMs: 2 };

it.each<[string, Partial<SeenAgent>, Partial<SeenAgent>, string]>([
  ['the new agent waits', { role: 'owner' }, { role: 'standby' }, 'serving unready'],
  ['the new agent has the node', { role: 'standby' }, { role: 'owner' }, 'standby unready'],
  ['the new agent works', { role: 'standby' }, { role: 'owner', isReady: true }, 'standby serving'],
  ['the previous agent takes the node back', { role: 'starting' }, {}, 'serving unready'],
  ['the new agent is barred', { role: 'owner', barredPods: [NEW.key] }, {}, 'serving barred'],
  ['an earlier pod was barred', { role: 'owner', barredPods: ['enforcer/gone'] }, {}, 'serving unready'],
  ['no role is known', {}, {}, 'undetermined unready'],
  ['no role is known, and both are ready', {}, { isReady: true }, 'undetermined serving'],
  ['no role is known, and the new agent does not run', {}, { isRunning: false }, 'serving unready'],
  ['only the new agent is known to be on standby', {}, { role: 'standby' }, 'serving unready'],
])('tells the two agents of a node apart when %s', (_title, previous, next, expected) => {
  const agents = [
    { ...OLD, ...previous },
    { ...NEW, ...next },
  ];
  expect(agents.map((agent) => agentStanding(agent, agents)).join(' ')).toBe(expected);
});
