import { parentPort } from 'node:worker_threads';
import { parsePolicyDocuments, type SourceFile } from '@runtime-enforcer/api/resources/policy-document';

// Entry point of the worker thread of policy-parser.ts.
parentPort?.on('message', (source: SourceFile) => {
  parentPort?.postMessage(parsePolicyDocuments(source));
});
