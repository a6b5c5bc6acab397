import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { findTokens } from './token-shape.ts';

const DIGITS = '0123456789';
const LOWER = 'abcdefghijklmnopqrstuvwxyz';
const BASE62 = LOWER + LOWER.toUpperCase() + DIGITS;

function draw(alphabet: string, length: number, seed = 0): string {
  const bytes = createHash('sha512').update(String(seed)).digest().subarray(0, length);
  return Array.from(bytes, (byte) => alphabet[byte % alphabet.length]).join('');
}

it.each([
  [BASE62, 36, 1_000],
  [BASE62, 16, 980],
  [`${BASE62}+/`, 40, 990],
  [`${BASE62}-_`, 20, 950],
  [LOWER + DIGITS, 32, 990],
  [`${LOWER.toUpperCase()}234567`, 32, 980],
  [`${DIGITS}abcdef`, 20, 980],
  [LOWER, 32, 900],
])('of 1,000 values from %s with %i characters, finds at least %i', (alphabet, length, least) => {
  const values = Array.from({ length: 1_000 }, (_, seed) => draw(alphabet, length, seed));
  expect(values.filter((value) => findTokens(`notify ${value}`).length > 0).length).toBeGreaterThanOrEqual(
    least,
  );
});

it.each([
  'notify -k%',
  "notify --with='%'",
  'curl https://10.0.0.1:8443/%/done',
  'curl example.io/%',
  'apprise slack://%/alerts',
  'apprise tgram://123:%/chat',
  'apprise pover://app@%',
  'curl https://example.org/services/%?to=all',
  'git clone https://%@example.org/site.git',
])('finds only the token in %s', (text) => {
  const token = draw(BASE62, 36);
  expect(findTokens(text.replace('%', token))).toEqual([token]);
});

it.each([
  'customer-invoice-reconciliation-worker',
  'customerinvoicereconciliation',
  'com.acme.NightlyS3ReportExporterV2',
  '-XX:+HeapDumpOnOutOfMemoryError',
  '_NPROCESSORS_ONLN',
  '/usr/lib/x86_64-linux-gnu/libc.so.6',
  'web-7d9f8b6c5d-x2k4p',
  'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
  '20270101T120000Z',
  '12345678901234567890',
  'x'.repeat(40),
  '000000010000000A000000FF',
  '3f2B8c1E-9d4A-4e7b-a1C6-5e8f0d2b7a93',
  `web@sha256:${draw(`${DIGITS}abcdef`, 64)}`,
  `sha384-${draw(`${BASE62}+/`, 64)}`,
  'https://d1x7k2q9zb4w8m3f.example.net/',
  draw(BASE62, 15),
])('takes %s for no token', (text) => {
  expect(findTokens(`run ${text}`)).toEqual([]);
});
