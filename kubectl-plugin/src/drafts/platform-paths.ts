// Checks the paths of an allow-list against multi-platform images. One policy serves the nodes of all architectures, so
// it may rightly list both `/usr/lib/jvm/java-17-openjdk-amd64/bin/java` and the same path with `arm64`.
import type { ExecutableRules } from '@runtime-enforcer/api/resources/container-rules';
import type { ImageReader } from '../image/image-reader.ts';
import { type Analysis, analyze, describeFailure } from './container-draft.ts';
import { createContainerView } from './exec-analysis/container-view.ts';
import type { ContainerSource } from './exec-analysis/volumes.ts';
import { checkPaths, type Finding } from './findings.ts';

/** A container that uses an allow-list, with the analysis of its image for one platform. */
export interface AnalyzedContainer {
  readonly image: string;
  /** The container's manifest. It is absent if an image is checked without a workload. */
  readonly source?: ContainerSource;
  readonly analysis: Analysis;
}

/**
 * Returns the findings of {@link checkPaths}, but accepts a path that an image has for any architecture. The images for
 * other architectures are downloaded only if the analyzed images leave a path in doubt.
 */
export async function checkPathsOnAllPlatforms(
  rules: ExecutableRules,
  container: string,
  users: readonly AnalyzedContainer[],
  reader: ImageReader,
): Promise<readonly Finding[]> {
  const analyses = users.map(({ analysis }) => analysis);
  const findings = checkPaths(rules, container, analyses);
  if (findings.every(({ status }) => status === 'ok' || status === 'skipped')) return findings;
  const unread: Finding[] = [];
  for (const { image, source } of users) {
    try {
      for (const variant of await reader.readForAllNodes(image))
        analyses.push(analyze(createContainerView(variant, source)));
    } catch (error) {
      const message = `the allowed paths were not checked for every architecture: ${describeFailure(error)}`;
      unread.push({ check: 'image', status: 'warning', container, message });
    }
  }
  return [...checkPaths(rules, container, analyses), ...unread];
}
