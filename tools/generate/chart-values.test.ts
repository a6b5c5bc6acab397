import { expect, it } from 'vitest';
import { describeValues } from './chart-values.ts';

const SCHEMA = {
  properties: {
    name: { description: 'The name.' },
    common: { description: 'For all.', properties: { labels: {}, affinity: {} } },
    agent: {
      description: 'The agent.',
      properties: {
        level: { description: 'The level.', enum: ['', 'info', 'warn'] },
        resources: { description: 'The limits.' },
      },
    },
  },
};
const VALUES = `# An old header.

# An old text.
name: ''
common: {}
agent:
  # An old text.
  level: info
  resources:
    cpu: 1
`;

it('replaces the comments with the descriptions, and changes nothing the second time', () => {
  const described = describeValues(VALUES, SCHEMA);
  expect(described).not.toContain('An old');
  expect(described).toContain(`
# The name.
name: ''

# For all. Keys: labels, affinity.
common: {}

# The agent.
agent:
  # The level. One of \`info\`, \`warn\`.
  level: info
  # The limits.
  resources:
    cpu: 1
`);
  expect(describeValues(described, SCHEMA)).toBe(described);
});

it('refuses a value without a description', () => {
  expect(() => describeValues('other: 1\n', SCHEMA)).toThrow('does not describe other');
});
