import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';
import { type LabelSelector, toLabelSelector } from '@runtime-enforcer/kube/label-selector';

const EXAMPLE = '{"matchLabels":{"learning":"on"}}';

/**
 * Parses `--learning-namespace-selector`, a label selector as JSON. Blank text disables learning and returns
 * undefined. An empty selector is rejected, because it would select all namespaces by accident.
 * @throws UsageError
 */
export function parseLearningSelector(text: string): LabelSelector | undefined {
  const trimmed = text.trim();
  if (trimmed === '') return undefined;
  if (!trimmed.startsWith('{')) {
    throw createSelectorError(`it must be a label selector as JSON, such as ${EXAMPLE}`);
  }
  let selector: LabelSelector;
  try {
    selector = toLabelSelector(JSON.parse(trimmed) as unknown);
  } catch (cause) {
    throw createSelectorError(`${describeError(cause)}; write it as ${EXAMPLE}`, cause);
  }
  if (selector.length === 0) {
    throw createSelectorError(
      'it selects everything because it is empty; omit the flag to disable learning, or select all namespaces with ' +
        '{"matchExpressions":[{"key":"kubernetes.io/metadata.name","operator":"Exists"}]}',
    );
  }
  return selector;
}

function createSelectorError(problem: string, cause?: unknown): UsageError {
  return new UsageError(`--learning-namespace-selector: ${problem}`, undefined, { cause });
}
