// The alternative to an entry whose constant looks like a token: the offer for the same commands, with the token redacted.
import type { EffectiveRules } from '../policy/effective-rules.ts';
import { offerCommands, type SeenCommand } from '../policy/shell-offer/command-offer.ts';
import { toShellCommand } from '../policy/shell-offer/text-structure.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { toMark } from '../shell/redaction-mark.ts';
import { type OfferedEntry, passes } from './start-offer.ts';

export interface TokenOffer {
  readonly settings: Settings;
  /** Clauses. */
  readonly caveats: readonly string[];
}

/** Undefined if no plain entry can have a placeholder there, as in the name of a program or in a script. */
export function offerWithoutTokens(
  { starts }: OfferedEntry,
  tokens: readonly string[],
  rules: EffectiveRules,
): TokenOffer | undefined {
  // A token has no other special character. The parts of a JWT, and the padding of base64, belong to one value.
  const anyToken = `(?:${tokens
    .toSorted((one, other) => other.length - one.length)
    .join('|')
    .replaceAll('+', String.raw`\+`)})`;
  // So do adjacent parts that happen to look like words, unless they begin an option.
  const part = String.raw`(?:(?<![\w+-])\w[\w+-]*)?${anyToken}[\w+-]*`;
  const value = new RegExp(String.raw`${part}(?:\.${part})*={0,2}`, 'g');
  const redact = (argument: string): string =>
    argument.replaceAll(value, (token) => toMark(token, 'none', 'place'));
  const seen: SeenCommand[] = [];
  for (const start of starts) {
    const shell = toShellCommand(start);
    if (shell !== undefined) seen.push({ ...shell, command: shell.command.map(redact), count: start.count });
  }
  const [offer] = offerCommands(seen, rules.executables);
  if (offer?.kind !== 'listed' || !starts.every((start) => passes(rules, offer.settings, start)))
    return undefined;
  return offer;
}
