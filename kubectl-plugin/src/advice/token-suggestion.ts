// Suggests an alternative rule for a shell command that seems to contain a token. The rule has a placeholder in place
// of the token, so that the token is not written into the policy.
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
  // `+` is the only character of a token that is special in a regular expression.
  const anyToken = `(?:${tokens
    .toSorted((one, other) => other.length - one.length)
    .join('|')
    .replaceAll('+', String.raw`\+`)})`;
  // The token that was found may be only a part of the secret value. So extend the match to further dot-separated parts
  // that hold a token, as in a JWT, to Base64 padding, and to adjacent word characters. An option such as `--key` is
  // not included.
  const part = String.raw`(?:(?<![\w+-])\w[\w+-]*)?${anyToken}[\w+-]*`;
  const value = new RegExp(String.raw`${part}(?:\.${part})*={0,2}`, 'g');
  const redact = (argument: string): string =>
    argument.replaceAll(value, (token) => toMark(token, 'none', 'place'));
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
