import { expect, it } from 'vitest';
import { isSameImage } from './image-reference.ts';

it.each([
  ['nginx', 'docker.io/library/nginx:latest', true],
  ['shop/web:2', 'docker.io/shop/web:2', true],
  ['shop/web:2', 'example.org/shop/web:2', false],
  ['example.org:5000/web', 'example.org:5000/web:2', false],
  ['web:2', 'web:2@sha256:a', true],
  ['web:2@sha256:a', 'web@sha256:a', true],
  ['web:2@sha256:a', 'web:2@sha256:b', false],
  ['web', 'web@sha256:a', false],
])('%s names %s: %s', (wanted, reported, expected) => {
  expect(isSameImage(wanted, reported)).toBe(expected);
});
