import { expect, it } from 'vitest';
import { parseMirrors } from './debian.ts';

it('selects the Debian archives among other apt sources', () => {
  const sources = [
    'https://vendor.example/debian/ Vendor',
    'https://backports.example/ Debian Backports',
    'https://security.example/updates/ Debian-Security',
    'https://mirror.example/main/ Debian',
  ];
  expect(parseMirrors(sources.join('\n'))).toEqual({
    main: 'https://mirror.example/main',
    security: 'https://security.example/updates',
  });
});

it('derives the security archive when apt has none', () => {
  expect(parseMirrors('https://mirror.example/debian/ Debian\n')?.security).toBe(
    'https://mirror.example/debian-security',
  );
});

it.each(['', 'https://mirror.example/ubuntu/ Ubuntu\n'])('finds no mirror in %j', (sources) => {
  expect(parseMirrors(sources)).toBeUndefined();
});
