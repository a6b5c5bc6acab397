const TOKEN_OR_PARAMETER = /([\w!#$%&'*+.^`|~-]+)(?:\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^,\s]*)))?/g;

/** The challenges of `WWW-Authenticate` headers (RFC 9110, section 11.6.1). Schemes and names are in lower case. */
export function parseChallenges(
  headers: string | readonly string[] = [],
): ReadonlyMap<string, ReadonlyMap<string, string>> {
  const challenges = new Map<string, Map<string, string>>();
  let parameters = new Map<string, string>();
  for (const [, name = '', quoted, plain] of [headers].flat().join(',').matchAll(TOKEN_OR_PARAMETER)) {
    const value = quoted?.replaceAll(/\\(.)/g, '$1') ?? plain;
    if (value !== undefined) parameters.set(name.toLowerCase(), value);
    else {
      parameters = new Map();
      if (!challenges.has(name.toLowerCase())) challenges.set(name.toLowerCase(), parameters);
    }
  }
  return challenges;
}
