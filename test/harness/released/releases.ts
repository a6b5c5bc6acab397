import type { SuiteScope } from '../runner/report.ts';

/**
 * The releases that have no git tag, oldest first. Every later release is the commit with the tag `vVERSION`. Two of
 * these releases have the same version, so the tests identify a release by `name`.
 */
export const UNTAGGED_RELEASES = [
  { name: '0.1.0', version: '0.1.0', commit: 'fd2c9938a1a403dac9601170fb14d123a1f063b0' },
  { name: '0.1.0+2', version: '0.1.0', commit: '3413e28c194019cba83f1502920afb7a323bc341' },
  { name: '0.2.0', version: '0.2.0', commit: '90a3c4f0deab582aca09cf6b5b67174940f361c6' },
  { name: '0.3.0', version: '0.3.0', commit: '0f9615545919af47cc8954ef9badd959f04007eb' },
  { name: '0.4.0', version: '0.4.0', commit: 'ddeb4d2988e72f8be079660c591173cca60012a5' },
  { name: '0.5.0', version: '0.5.0', commit: '2601ebb8720c6fd5d86e781b3d693f01e4b431f4' },
  { name: '0.6.0', version: '0.6.0', commit: '5ede1cec65170d9077c1830eca608393cb4461fe' },
  { name: '0.7.0', version: '0.7.0', commit: 'aa1f6e1ad50cf37a06b4dda7cd3d6ffd1a76b29d' },
  { name: '0.8.0', version: '0.8.0', commit: '44d050fc4396ce6ff8c9209f830252d3d68f7b63' },
  { name: '0.9.0', version: '0.9.0', commit: '364d2084421a39a20c2eec645b6f90d1a2d63da3' },
  { name: '0.9.1', version: '0.9.1', commit: 'f779e8825c32a562ef5962ec9ec5c009d94ada2b' },
  { name: '0.9.2', version: '0.9.2', commit: 'b63fe3b039ed1fd72de449608f064120328bc68e' },
  { name: '0.10.0', version: '0.10.0', commit: 'f7805362b1c639f37c19e99971315dd3aacb6c98' },
  { name: '0.11.0', version: '0.11.0', commit: 'cef971c3b51ab693a715ec8acc1ca6ab774b69db' },
] as const;

export type UntaggedRelease = (typeof UNTAGGED_RELEASES)[number];

/** The release whose programs must work beside this version, and to which this version can be rolled back. */
export const LAST_RELEASE = UNTAGGED_RELEASES[13];

/** The last release that lets protected containers start while their node has no agent. */
export const LAST_WITHOUT_GATE = UNTAGGED_RELEASES[11];

/** The last release whose checks a preemptible kernel without the BPF LSM can skip. */
export const LAST_WITHOUT_PROBES = UNTAGGED_RELEASES[11];

/** The releases from which a suite upgrades. Each takes minutes to build, so the short form has only two. */
export function testedReleases(scope: SuiteScope): readonly UntaggedRelease[] {
  return scope === 'whole' ? UNTAGGED_RELEASES : [UNTAGGED_RELEASES[0], LAST_RELEASE];
}
