import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import {
  type AdmissionRequest,
  type JsonPatchOperation,
  parseReview,
  reviewAnswer,
} from '@runtime-enforcer/controller/admission/admission-review';
import { onTestFinished } from 'vitest';
import type { ControlPlane } from '../control-plane/control-plane.ts';

const CONFIGURATIONS = '/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations';

/**
 * Installs a mutating webhook of another product, until the test ends.
 * @param name the name of the configuration. The API server calls webhooks in the order of these names.
 * @param fields the webhook's `rules`, and any of its other fields
 */
export async function startMutatingWebhook(
  plane: ControlPlane,
  name: string,
  fields: object,
  patchOf: (request: AdmissionRequest) => readonly JsonPatchOperation[],
): Promise<void> {
  const { authority, server: pair } = plane.credentials;
  const answer = (request: AdmissionRequest) =>
    reviewAnswer(request.uid, { allowed: true, patch: patchOf(request) });
  const server = createServer({ cert: pair.certificate, key: pair.key }, (request, response) => {
    response.setHeader('content-type', 'application/json').setHeader('connection', 'close');
    text(request).then(
      (review) => response.end(JSON.stringify(answer(parseReview(review)))),
      () => response.destroy(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const webhook = {
    name: 'other.example.org',
    admissionReviewVersions: ['v1'],
    sideEffects: 'None',
    // The API server can still call the webhook for a moment after the test has ended.
    failurePolicy: 'Ignore',
    clientConfig: {
      url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
      caBundle: Buffer.from(authority.certificate).toString('base64'),
    },
    ...fields,
  };
  const { client } = plane.admin;
  await client.request({
    method: 'POST',
    path: CONFIGURATIONS,
    body: { metadata: { name }, webhooks: [webhook] },
  });
  onTestFinished(async () => {
    await client.request({ method: 'DELETE', path: `${CONFIGURATIONS}/${name}` });
  });
}
