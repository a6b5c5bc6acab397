import { countEach } from '../base/counts.ts';
import type { ExecOrigin } from '../resources/exec-origin.ts';
import { type Concern, reviewProposal, WARNINGS } from './proposal-review.ts';
import { earlier, later } from '../schema/timestamp.ts';
import type { Observation, WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';

/** The size limit of the annotation, in UTF-8 bytes. All annotations of an object share 256 KiB. */
export const MAX_EVIDENCE_BYTES = 4_096;
/** The longest path that is written into the annotation. Warnings about longer paths are only counted. */
const MAX_PATH_BYTES = 256;

/** A summary of a proposal's observations at its promotion. */
export interface PromotionEvidence {
  readonly proposalUid?: string | undefined;
  /** The creation time of the proposal, which is when learning began. */
  readonly since?: string | undefined;
  readonly paths: number;
  /** The number of listed paths that have an observation. */
  readonly observedPaths: number;
  readonly execs: number;
  readonly firstSeen?: string;
  readonly lastSeen?: string;
  /** The number of paths that were started from each origin, such as the entrypoint or a probe. */
  readonly origins: Readonly<Partial<Record<ExecOrigin, number>>>;
  /** The number of different nodes that the observations name. Each observation keeps only its first ten nodes. */
  readonly nodes: number;
  /** Whether the proposal had reached a size limit. */
  readonly full: boolean;
  readonly concerns: Readonly<Partial<Record<Concern, number>>>;
  /** The paths about which `proposal review` warns. The list is cut off so that it fits into the annotation. */
  readonly warnings: readonly EvidenceWarning[];
  /** The number of paths with a warning that are not in `warnings`. */
  readonly moreWarnings: number;
}

export interface EvidenceWarning {
  readonly container: string;
  readonly path: string;
  readonly concerns: readonly Concern[];
}

/**
 * Summarizes a proposal's observations for an annotation of its policy, as JSON of at most {@link MAX_EVIDENCE_BYTES}.
 */
export function promotionEvidence(proposal: WorkloadPolicyProposal): string {
  const { paths, full } = reviewProposal(proposal);
  const observations = paths.flatMap(({ observation }) => observation ?? []);
  const warnings = paths
    .filter(({ concerns }) => concerns.some((concern) => WARNINGS.has(concern)))
    .map(({ containerName: container, executablePath: path, concerns }) => ({ container, path, concerns }));
  const { uid, creationTimestamp } = proposal.metadata;
  const summary = {
    proposalUid: uid,
    since: creationTimestamp,
    paths: paths.length,
    observedPaths: observations.length,
    execs: observations.reduce((sum, { count }) => sum + count, 0),
    ...times(observations),
    origins: Object.fromEntries(countEach(observations.flatMap(({ origins }) => origins))),
    nodes: new Set(observations.flatMap(({ nodes }) => nodes)).size,
    full,
    concerns: Object.fromEntries(countEach(paths.flatMap(({ concerns }) => concerns))),
  };
  return withWarnings(summary, warnings);
}

function withWarnings(
  summary: Omit<PromotionEvidence, 'warnings' | 'moreWarnings'>,
  warnings: readonly EvidenceWarning[],
): string {
  const shown: EvidenceWarning[] = [];
  const text = (): string =>
    JSON.stringify({
      ...summary,
      warnings: shown,
      moreWarnings: warnings.length - shown.length,
    } satisfies PromotionEvidence);
  for (const warning of warnings) {
    if (Buffer.byteLength(warning.path) > MAX_PATH_BYTES) continue;
    shown.push(warning);
    if (Buffer.byteLength(text()) <= MAX_EVIDENCE_BYTES) continue;
    shown.pop();
    break;
  }
  return text();
}

function times([first, ...others]: readonly Observation[]): { firstSeen?: string; lastSeen?: string } {
  if (first === undefined) return {};
  return {
    firstSeen: others.reduce((time, { firstSeen }) => earlier(time, firstSeen), first.firstSeen),
    lastSeen: others.reduce((time, { lastSeen }) => later(time, lastSeen), first.lastSeen),
  };
}
