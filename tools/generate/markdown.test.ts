import { expect, it } from 'vitest';
import { SharedDescriptions } from './markdown.ts';

const LONG = 'The tag of the image. If it is empty, the version of the chart is used.';

it('refers to the first place of a long description, and keeps one with another key', () => {
  const shared = new SharedDescriptions();
  expect(shared.describe('tag', LONG, '`agent.tag`')).toBe(LONG);
  expect(shared.describe('tag', LONG, '`controller.tag`')).toBe('Works like `agent.tag`.');
  expect(shared.describe('digest', LONG, '`agent.digest`')).toBe(LONG);
});

it('repeats a short description', () => {
  const shared = new SharedDescriptions();
  for (const place of ['`agent.tag`', '`controller.tag`'])
    expect(shared.describe('tag', 'The tag of the image.', place)).toBe('The tag of the image.');
});
