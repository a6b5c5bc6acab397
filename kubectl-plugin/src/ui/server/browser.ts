import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Opens an address in the user's browser. Other users can read the process list, so the browser gets a private file that
 * redirects to the address.
 *
 * @param onFailure called if no browser can be started
 * @returns a function that removes the file
 */
export async function openBrowser(
  url: string,
  onFailure: () => void,
): Promise<(() => Promise<void>) | undefined> {
  const program = findOpener();
  const directory = program && (await mkdtemp(join(tmpdir(), 'runtime-enforcer-ui-')).catch(() => undefined));
  if (program === undefined || directory === undefined) {
    onFailure();
    return undefined;
  }
  const file = join(directory, 'open.html');
  await writeFile(file, `<!doctype html><meta http-equiv="refresh" content="0;url=${url}">\n`, {
    mode: 0o600,
  });
  // Detached, so that Ctrl-C does not end the browser.
  spawn(program, [file], { stdio: 'ignore', detached: true })
    .on('error', onFailure)
    .on('exit', (code) => {
      // Explorer exits with 1 on success.
      if (code !== 0 && process.platform !== 'win32') onFailure();
    })
    .unref();
  return async () => await rm(directory, { recursive: true, force: true });
}

function findOpener(): string | undefined {
  const { BROWSER = '', DISPLAY = '', WAYLAND_DISPLAY = '' } = process.env;
  if (BROWSER !== '') return BROWSER;
  if (process.platform === 'darwin') return 'open';
  if (process.platform === 'win32') return 'explorer.exe';
  return DISPLAY === '' && WAYLAND_DISPLAY === '' ? undefined : 'xdg-open';
}
