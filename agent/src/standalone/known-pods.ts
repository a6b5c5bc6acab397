// Saves the labels of the pods that have a policy in the file `known-pods.json`. If the agent restarts and cannot
// connect to the runtime, it reads the labels from that file, so that it can still bind the pods' containers.

import { join } from 'node:path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readBoundedFile } from '../base/bounded-file.ts';
import type { PodFacts, PodSource } from '../node/container-watch.ts';

const MAX_FILE_BYTES = 16 * 1024 * 1024;
/** The maximum size of one pod's labels as JSON. If the labels are larger, only the policy label is stored. */
const MAX_LABELS_BYTES = 2_048;
/**
 * The length at which the value of a pod's policy label is cut before it is stored. No policy name is this long, so a
 * cut value cannot name another policy by accident.
 */
const MAX_POLICY_LENGTH = 256;

type Labels = PodFacts['labels'];

export function createKnownPods(parts: {
  readonly stateDirectory: string;
  readonly hasImplicitPolicy: (namespace: string) => boolean;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}): Required<PodSource> {
  const { log, failures } = parts;
  const file = join(parts.stateDirectory, 'known-pods.json');
  let stored: Promise<ReadonlyMap<string, Labels>> | undefined;
  let written: string | undefined;

  const read = async (): Promise<ReadonlyMap<string, Labels>> => {
    const result = await readBoundedFile(file, MAX_FILE_BYTES);
    try {
      if (result.ok) return parseKnownPods(new TextDecoder().decode(result.content));
      log.info({ file, problem: result.problem }, 'no pods of a previous agent are known');
    } catch (err) {
      failures('known_pods');
      log.warn({ err, file }, 'invalid file of known pods; it is replaced when the runtime connects');
    }
    return new Map();
  };

  return {
    async readPod({ podUid }) {
      const labels = (await (stored ??= read())).get(podUid);
      return labels && { labels, images: new Map() };
    },
    async storePods(pods) {
      const bound = pods.filter(
        ({ labels, namespace }) => labels.has(POLICY_LABEL) || parts.hasImplicitPolicy(namespace),
      );
      const entries = bound.map(({ uid, labels }) => [uid, toStoredLabels(labels)] as const);
      const text = JSON.stringify({ version: 1, pods: Object.fromEntries(entries) });
      if (text === written) return;
      try {
        await writeFileAtomically(file, text);
        written = text;
      } catch (err) {
        failures('known_pods');
        log.warn({ err, file }, 'failed to store the known pods; will retry');
      }
    },
  };
}

function toStoredLabels(labels: Labels): Record<string, string> {
  const all = Object.fromEntries(labels);
  if (Buffer.byteLength(JSON.stringify(all)) <= MAX_LABELS_BYTES) return all;
  return { [POLICY_LABEL]: labels.get(POLICY_LABEL)?.slice(0, MAX_POLICY_LENGTH) ?? '' };
}

function parseKnownPods(text: string): ReadonlyMap<string, Labels> {
  const { version, pods } = JSON.parse(text) as { version: unknown; pods: Record<string, object> };
  if (version !== 1) throw new Error('unknown format version, expected 1');
  const toLabels = (labels: object): Labels =>
    new Map(Object.entries(labels).map(([key, value]) => [key, String(value)]));
  return new Map(Object.entries(pods).map(([uid, labels]) => [uid, toLabels(labels)]));
}
