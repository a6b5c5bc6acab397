import { expect, it } from 'vitest';
import type { NodeIssue } from '../../resources/workload-policy-status.ts';
import { overrideOf } from './confirmation.ts';

const RELEASED_MESSAGE = 'nothing is checked on the node: it was switched off with agent override';

it.each<[string, Omit<NodeIssue, 'code'>, string | undefined]>([
  ['its reason, in any wording', { reason: 'OverrideMonitor', message: 'reworded' }, 'overrideMonitor'],
  ['the message of a released controller', { message: RELEASED_MESSAGE }, 'overrideOff'],
  ['no message beside a reason', { reason: 'OfALaterVersion', message: RELEASED_MESSAGE }, undefined],
  ['no message that only resembles one', { message: `${RELEASED_MESSAGE} of a tenant` }, undefined],
])("takes a node's override from %s", (_, issue, override) => {
  expect(overrideOf({ code: 'Failed', ...issue })).toBe(override);
});
