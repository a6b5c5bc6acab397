import { describe, expect, it } from 'vitest';
import { suggestShellRules } from './shell-suggestion.ts';
import { findLearnedStarts } from '../evidence/shell-starts.ts';
import { CHAINS, learnChain, podSpecOf, type Chain } from '@runtime-enforcer/api/testing/learned-chains';
import { policyWith, rulesIn } from '@runtime-enforcer/api/testing/rules-example';

const NO_SHELLS = { allowed: [], imageFiles: 'All', drift: 'Deny', shells: 'Deny' };

describe('the shells that learning has seen', () => {
  const startsOf = (chain: Chain, ...exceptions: object[]) =>
    suggestShellRules(
      rulesIn(policyWith({ executables: NO_SHELLS }, { exceptions }).spec),
      findLearnedStarts(learnChain(chain), 'app', podSpecOf(chain)),
      () => undefined,
    );
  const withoutTexts = (chain: Chain) => ({
    ...chain,
    execs: chain.execs.map((each) => ({ ...each, command: undefined })),
  });

  it.each(['valkey', 'tomcat', 'busybox'] as const)(
    'need no exception for the scripts and probes of %s',
    (name) => {
      expect(startsOf(CHAINS[name])).toEqual([]);
    },
  );

  it('need the text if it is known, or else the caller', () => {
    expect(startsOf(CHAINS.npm)).toMatchObject([
      { starts: [{ caller: '/bin/node' }], settings: { allowedShellCommands: ['node server.js'] } },
    ]);
    expect(startsOf(withoutTexts(CHAINS.npm))).toMatchObject([
      { lastResort: { shellCallers: ['/bin/node'] } },
    ]);
  });

  it.each(Object.values<Chain>(CHAINS).flatMap((chain) => [chain, withoutTexts(chain)]))(
    'need nothing more after their exceptions: chain %#',
    (chain) => {
      const exceptions = startsOf(chain).map((entry) => ({
        executables: entry.kind === 'listed' ? entry.settings : entry.lastResort,
      }));
      expect(startsOf(chain, ...exceptions)).toEqual([]);
    },
  );
});
