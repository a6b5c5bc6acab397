// Suggests an alternative rule for a shell command that seems to contain a token. The rule has a placeholder in place
// of the token, so that the token is not written into the policy. The agent redacts most tokens, but stored violations
// of releases before 0.12.0 can contain them.
import { findTokenSpans } from '@runtime-enforcer/api/credentials/token-shape';
import type { EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';
import {
  suggestCommands,
  type SeenCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { toShellCommand } from '@runtime-enforcer/api/policy/suggestions/command-structure';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { toMark } from '@runtime-enforcer/api/shell/redaction-mark';
import { type SuggestedEntry, passes } from './shell-suggestion.ts';

export interface TokenSuggestion {
  readonly settings: Settings;
  /** The warnings about the suggested settings, as clauses. */
  readonly caveats: readonly string[];
}

/**
 * Returns settings that allow the same shell commands with placeholders in place of the tokens. Returns undefined if a
 * placeholder cannot safely stand there, for example in the name of a program or in a script.
 */
export function suggestWithoutTokens(
  { starts }: SuggestedEntry,
  tokens: readonly string[],
  rules: EffectiveRules,
): TokenSuggestion | undefined {
  const redact = (argument: string): string => {
    let redacted = argument;
    for (const { start, end } of findTokenSpans(argument, tokens).toReversed())
      redacted =
        redacted.slice(0, start) + toMark(argument.slice(start, end), 'none', 'place') + redacted.slice(end);
    return redacted;
  };
  const seen: SeenCommand[] = [];
  for (const start of starts) {
    const shell = toShellCommand(start);
    if (shell !== undefined) seen.push({ ...shell, command: shell.command.map(redact), count: start.count });
  }
  const [offer] = suggestCommands(seen, rules.executables);
  if (offer?.kind !== 'listed' || !starts.every((start) => passes(rules, offer.settings, start)))
    return undefined;
  return offer;
}
