import {
  AGENT_COMPONENT,
  CONTAINER_EVENT,
  VIOLATION_EVENT,
} from '@runtime-enforcer/api/resources/container-event';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { EVENTS, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { expect, it } from 'vitest';
import { findContainerEvents } from './container-events.ts';

const NAMES = Array.from({ length: 9 }, (_, index) => `web-${index}`);

it.each([
  { reason: CONTAINER_EVENT.boundLate, mostEvents: 520, requests: 10 },
  { reason: VIOLATION_EVENT.protect, mostEvents: 9, requests: 1 },
])('finds the Events of nine pods without reading 600 others with the reason $reason', async (expected) => {
  const api = createMemoryApi();
  const namespace = 'shop';
  const addEvent = (name: string, reason: string): void => {
    api.put(objectPath({ resource: EVENTS, namespace, name }), {
      metadata: { name, namespace },
      source: { component: AGENT_COMPONENT },
      involvedObject: { namespace, name },
      reason,
    });
  };
  for (let index = 0; index < 600; index++) addEvent(`other-${index}`, expected.reason);
  for (const name of NAMES) addEvent(name, CONTAINER_EVENT.boundLate);
  const read: unknown[][] = [];
  const request: ApiClient['request'] = async (given) => {
    const page = await api.client.request(given);
    read.push((page as { readonly items: unknown[] }).items);
    return page;
  };
  const pods = NAMES.map((name) => ({ metadata: { name }, spec: { containers: [{ name: 'app' }] } }));
  const events = await findContainerEvents({ ...api.client, request }, namespace, pods);
  expect(events?.map(({ podName }) => podName)).toEqual(NAMES);
  expect(read.flat().length).toBeLessThanOrEqual(expected.mostEvents);
  expect(read).toHaveLength(expected.requests);
});
