import { reachesInto, type PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { BoundContainer } from '../base/bound-container.ts';
import { nextTurn } from '../base/event-loop.ts';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { Mount } from '../kernel/mount-info.ts';
import { findMovableVolumes } from '../kernel/writable-mounts.ts';

/**
 * Returns a function that logs a warning if a container could evade `denied` or `allowedInScripts` for a program on a
 * read-only volume. The container does that by renaming a directory above the mount point, which changes the program's
 * path. The kernel cannot detect such a rename, because it leaves no trace in the overlay file system.
 */
export function createMovableVolumeCheck(parts: {
  readonly policy: (key: string) => WorkloadPolicy | undefined;
  readonly readMounts: (pid: number) => readonly Mount[] | undefined;
  readonly log: Logger;
}): (container: BoundContainer) => Promise<void> {
  const pace = createBackgroundPacer();
  return async ({ namespace, podName, containerName, workload, image, pid, policies }) => {
    const subject = { container: containerName, workload, image };
    for (const { key } of policies) {
      const spec = parts.policy(key)?.spec;
      const rules = spec && resolveRules(spec, subject, Date.now()).executables;
      const entries = [...(rules?.denied ?? []), ...(rules?.allowedInScripts ?? [])];
      if (rules?.readOnlyVolumes !== 'Allow' || entries.length === 0) continue;
      // Yield first, so that the runtime does not have to wait for this check before it starts the container.
      await nextTurn();
      await pace();
      const mountPoints: string[] = [];
      for (const mountPoint of findMovableVolumes(parts.readMounts(pid) ?? [])) {
        await pace();
        if (entries.some((entry) => reachesInto(entry as PathPattern, mountPoint)))
          mountPoints.push(mountPoint);
      }
      if (mountPoints.length === 0) continue;
      parts.log.warn(
        { namespace, podName, containerName, policy: key, mountPoints },
        'container can lift denied and allowedInScripts for a volume by renaming the directory above it; ' +
          'mount the volume directly below /, or set readOnlyRootFilesystem',
      );
    }
  };
}
