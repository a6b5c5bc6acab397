import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Opens a URL in the user's browser. The URL contains the access token, and other users can read command lines in the
 * process list. The browser therefore gets the path of a private file that redirects to the URL.
 * @param onFailure called if no browser can be started
 * @returns a function that removes the file, or undefined if no file was written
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
  // Detach the browser, so that pressing Ctrl-C to stop the plugin does not end the browser too.
  spawn(program, [file], { stdio: 'ignore', detached: true })
    .on('error', onFailure)
    .on('exit', (code) => {
      // Windows Explorer exits with 1 even on success, so the exit code is ignored on Windows.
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
