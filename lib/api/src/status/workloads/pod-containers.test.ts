import { describe, expect, it } from 'vitest';
import { CONTAINER_EVENT, containerFieldPath, REFUSAL_PHRASE } from '../../resources/container-event.ts';
import { type ContainerEvent, findPodProblem, toPodContainers } from './pod-containers.ts';

const SUCCEEDED = { terminated: { exitCode: 0 } };

function eventOf(container: string, reason: string = CONTAINER_EVENT.refused): ContainerEvent {
  const pod = { podNamespace: 'shop', podName: 'web-0', podUid: 'u1', nodeName: 'n1' };
  return { ...pod, fieldPath: containerFieldPath(container), reason, message: `${reason} ${container}` };
}

/** Returns the problem of a pod whose init container `setup` has this status, and whose container `app` waits. */
function findProblem(setup: object, events: readonly ContainerEvent[]): string | undefined {
  const status = {
    initContainerStatuses: [{ name: 'setup', ...setup }],
    containerStatuses: [{ name: 'app', state: { waiting: {} } }],
  };
  return findPodProblem(toPodContainers({ status }), events);
}

describe('the refusal of a container', () => {
  it.each([
    ['runs', { state: { running: {} } }],
    ['has exited with 0', { state: SUCCEEDED }],
  ])('is over if the container %s', (_, setup) => {
    expect(findProblem(setup, [eventOf('setup')])).toBeUndefined();
  });

  it.each([
    ['has no state', {}],
    ['waits', { state: { waiting: {} } }],
    ['has failed', { state: { terminated: { exitCode: 128 } } }],
    ['has no exit code', { state: { terminated: {} } }],
    ['waits, and exited with 0 only in an earlier run', { state: { waiting: {} }, lastState: SUCCEEDED }],
  ])('counts if the container %s', (_, setup) => {
    expect(findProblem(setup, [eventOf('setup')])).toBe('ContainerRefused setup');
  });

  it('counts if only another container has exited with 0', () => {
    expect(findProblem({ state: SUCCEEDED }, [eventOf('setup'), eventOf('app')])).toBe(
      'ContainerRefused app',
    );
  });

  it('is read from the termination message only if the container has failed', () => {
    const ended = (exitCode: number) => ({ state: { terminated: { exitCode, message: REFUSAL_PHRASE } } });
    expect(findProblem(ended(128), [])).toBe(`container setup was refused: ${REFUSAL_PHRASE}`);
    expect(findProblem(ended(0), [])).toBeUndefined();
  });
});

it('reports a container that ran unchecked, although it has exited with 0', () => {
  expect(findProblem({ state: SUCCEEDED }, [eventOf('setup', CONTAINER_EVENT.unenforced)])).toBe(
    'ContainerUnenforced setup',
  );
});
