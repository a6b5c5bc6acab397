import { type ExecutablePath, parseExecutablePath } from '../paths/executable-path.ts';
import { GROUP } from '../resources/api-names.ts';
import type { WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { isObject, tryParseJson } from '../schema/validators.ts';
import type { Call } from './call-graph.ts';
import { isRestrictable, runsCode } from './callers.ts';

/**
 * The annotation in which `--add-draft` stores which programs the image's scripts start, as JSON by container and
 * caller. `--restrict` needs these callers, because it lets the application start any program whose caller is unknown.
 */
const DRAFTED_CALLS_ANNOTATION = `${GROUP}/drafted-calls`;

/**
 * Returns the proposal with an annotation that says which program starts which, as `--add-draft` found by reading the
 * image's scripts. If `drafts` is empty, the proposal is returned unchanged.
 */
export function withDraftedCalls<Proposal extends { readonly metadata: { readonly annotations?: object } }>(
  proposal: Proposal,
  drafts: readonly { readonly container: string; readonly calls: readonly Call[] }[],
): Proposal {
  if (drafts.length === 0) return proposal;
  const containers = drafts.map(({ container, calls }) => {
    const callers = Array.from(
      Map.groupBy(calls, ({ caller }) => caller),
      ([caller, own]) => [caller, [...new Set(own.map(({ path }) => path))]] as const,
    );
    return [container, Object.fromEntries(callers)] as const;
  });
  const { metadata } = proposal;
  const value = JSON.stringify(Object.fromEntries(containers));
  return {
    ...proposal,
    metadata: { ...metadata, annotations: { ...metadata.annotations, [DRAFTED_CALLS_ANNOTATION]: value } },
  };
}

/**
 * Returns which program starts which in a container, as `--add-draft` found in the image's scripts and stored in the
 * proposal. A call is returned only if the started program is in `listed`. The caller must be in `listed` too, or be a
 * shell or an interpreter. Malformed data is ignored.
 */
export function draftedCallsOf(
  { metadata }: WorkloadPolicyProposal,
  container: string,
  listed: readonly ExecutablePath[],
): Call[] {
  const containers = tryParseJson(metadata.annotations.get(DRAFTED_CALLS_ANNOTATION) ?? '{}');
  const callers = isObject(containers) ? containers[container] : undefined;
  return Object.entries(isObject(callers) ? callers : {}).flatMap(([text, paths]) => {
    const caller = parseExecutablePath(text);
    if (!caller.ok || !isRestrictable(text) || !Array.isArray(paths)) return [];
    if (!listed.includes(caller.value) && !runsCode(text)) return [];
    return listed.filter((path) => paths.includes(path)).map((path) => ({ caller: caller.value, path }));
  });
}
