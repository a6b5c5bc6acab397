import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { TOOLBOX_IMAGE } from '../images/names.ts';

export const SHELL = '/bin/sh';
export const LS = '/usr/bin/ls';
export const SLEEP = '/usr/bin/sleep';
/** An executable that no test policy allows. */
export const CAT = '/usr/bin/cat';
/** The executables that learning should find in {@link deployment}. */
export const LOOP_PATHS = [SHELL, LS, SLEEP];

/** An in-memory directory of {@link createBoundPod}, unaffected by a full disk. */
export const COUNTS = '/counts';

/** A Deployment whose container runs a script, as YAML. By default, that starts two programs over and over. */
export function deployment(
  name: string,
  container: string,
  script = `while true; do ${SLEEP} 2; ${LS} / > /dev/null; done`,
): string {
  const labels = { app: name };
  return yamlText({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name },
    spec: {
      replicas: 1,
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: {
          terminationGracePeriodSeconds: 0,
          containers: [
            {
              name: container,
              image: TOOLBOX_IMAGE,
              command: [SHELL, '-c', script],
            },
          ],
        },
      },
    },
  });
}

/** A pod that names a policy and runs a script, as YAML. */
export function createBoundPod(name: string, policy: string, script: string): string {
  return yamlText({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, labels: { [POLICY_LABEL]: policy } },
    spec: {
      terminationGracePeriodSeconds: 0,
      containers: [
        {
          name: 'main',
          image: TOOLBOX_IMAGE,
          command: [SHELL, '-c', script],
          volumeMounts: [{ name: 'counts', mountPath: COUNTS }],
        },
      ],
      volumes: [{ name: 'counts', emptyDir: { medium: 'Memory' } }],
    },
  });
}
