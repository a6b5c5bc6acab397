import { existsSync } from 'node:fs';
import { shortTmpdir } from '@runtime-enforcer/agent/testing/short-tmpdir';
import { type Browser, chromium } from 'playwright-core';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';

const OWN_CHROMIUM = process.env['RUNTIME_ENFORCER_CHROMIUM'];
const DEBIAN_CHROMIUM = '/usr/bin/chromium';
/** The fonts are those of the screenshots. */
const PACKAGES = ['chromium', 'fonts-inter', 'fonts-dejavu-core'];
const OFFLINE_FLAGS = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
  '--no-proxy-server',
  '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1',
];

/** Installs Debian's Chromium if it is missing, which needs root. */
export async function installChromium(): Promise<void> {
  if (OWN_CHROMIUM !== undefined || existsSync(DEBIAN_CHROMIUM)) return;
  printProgress(`installing Debian packages: ${PACKAGES.join(' ')}`);
  await runHostCommand(['apt-get', '-qq', 'update']);
  await runHostCommand(
    ['apt-get', '-qq', 'install', '-y', '--no-remove', '--no-install-recommends', ...PACKAGES],
    { env: { DEBIAN_FRONTEND: 'noninteractive' } },
  );
}

/** Starts a headless browser that reaches only 127.0.0.1. */
export async function launchChromium(): Promise<Browser> {
  return await chromium.launch({
    executablePath: OWN_CHROMIUM ?? DEBIAN_CHROMIUM,
    args: ['--disable-gpu', ...OFFLINE_FLAGS],
    // Chromium creates a socket there.
    env: { ...process.env, TMPDIR: shortTmpdir() },
  });
}
