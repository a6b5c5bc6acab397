import { expect, it } from 'vitest';
import { fromMirrorOrArchive, parseMirrors } from './debian.ts';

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

it('asks the archive only for what the mirror has deleted, and reports both failures', async () => {
  const mirrors = { main: 'http://mirror.example/debian', security: '' };
  const findAsked = async (serving: string): Promise<string[]> => {
    const asked: string[] = [];
    await fromMirrorOrArchive(mirrors, ({ main }) => {
      asked.push(main);
      return main.includes(serving) ? Promise.resolve() : Promise.reject(new Error(`404 from ${main}`));
    });
    return asked;
  };
  expect(await findAsked('mirror')).toEqual([mirrors.main]);
  expect(await findAsked('archive')).toEqual([mirrors.main, 'http://archive.debian.org/debian']);
  await expect(findAsked('neither')).rejects.toThrow(/404 from .*mirror.*\n.*404 from .*archive/);
});

it.each(['', 'https://mirror.example/ubuntu/ Ubuntu\n'])('finds no mirror in %j', (sources) => {
  expect(parseMirrors(sources)).toBeUndefined();
});
