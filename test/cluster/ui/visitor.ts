import { join } from 'node:path';
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { expect, onTestFinished } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const WAIT_MS = 60_000;
const MAX_TABS = 150;
const DESKTOP = { width: 1440, height: 900 };
export const PHONE = { width: 360, height: 740 };
const SCREENSHOTS = join(REPOSITORY, 'test/cluster/ui/build');

/** A user who reads the texts of the page, and has only a keyboard. */
export interface Visitor {
  readonly page: Page;
  readonly dialog: Locator;
  /** The table row or list item with this text. */
  readonly row: (text: string) => Locator;
  /** Opens the row of a violation, and returns its details. */
  readonly expand: (executable: string) => Promise<Locator>;
  readonly see: (text: string | RegExp, within?: Locator) => Promise<void>;
  /** Tabs to the first enabled button or link whose text starts like this, and presses Enter. */
  readonly press: (text: string, within?: Locator) => Promise<void>;
  /** Tabs to a field and replaces its text. */
  readonly type: (label: string, text: string) => Promise<void>;
  /** Presses a button of the dialog, and waits until the dialog closes. */
  readonly confirm: (text: string) => Promise<void>;
  /** Runs axe and takes a screenshot: light, dark, and at a phone's width. */
  readonly inspect: (name: string) => Promise<void>;
}

/** Opens a page for one test. The test fails on a script error, a CSP violation or a request to another host. */
export async function visit(browser: Browser, url: string): Promise<Visitor> {
  const page = await browser.newPage({ viewport: DESKTOP });
  const problems = collectProblems(page);
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.error(await page.locator('body').innerText());
    await page.close();
    expect(problems).toEqual([]);
  });
  page.setDefaultTimeout(WAIT_MS);
  await page.goto(url);
  const body = page.locator('body');
  const dialog = page.getByRole('dialog');

  async function tabTo(target: Locator): Promise<void> {
    await target.waitFor();
    for (let tabs = 0; (await target.and(page.locator(':focus')).count()) === 0; tabs++) {
      expect(tabs, `Tab does not reach ${String(target)}`).toBeLessThan(MAX_TABS);
      await page.keyboard.press('Tab');
    }
  }

  async function press(text: string, within = body): Promise<void> {
    const controls = within.getByRole('button', { disabled: false }).or(within.getByRole('link'));
    await tabTo(controls.filter({ hasText: new RegExp(`^${RegExp.escape(text)}`) }).first());
    await page.keyboard.press('Enter');
  }

  return {
    page,
    dialog,
    press,
    row: (text) =>
      page
        .getByRole('row')
        .or(page.getByRole('listitem'))
        .filter({ has: page.getByText(text, { exact: true }) }),
    async expand(executable) {
      const button = page
        .locator('[aria-expanded]')
        .filter({ has: page.getByText(executable, { exact: true }) });
      if ((await button.getAttribute('aria-expanded')) === 'false')
        await press(executable, page.locator('tbody'));
      return page.getByRole('group', { name: `Details of ${executable}` });
    },
    see: async (text, within = body) => await within.getByText(text).first().waitFor(),
    async type(label, text) {
      await tabTo(page.getByLabel(label, { exact: true }));
      await page.keyboard.press('Control+A');
      await page.keyboard.type(text);
    },
    async confirm(text) {
      await press(text, dialog);
      await dialog.waitFor({ state: 'detached' });
    },
    async inspect(name) {
      await page.evaluate(axe.source);
      for (const look of ['phone', 'dark', 'light'] as const) {
        await page.setViewportSize(look === 'phone' ? PHONE : DESKTOP);
        await page.emulateMedia({ colorScheme: look === 'dark' ? 'dark' : 'light' });
        await page.screenshot({ path: screenshotPath(`${name}-${look}.png`), caret: 'initial' });
        const violations = await page.evaluate<axe.Result[]>('axe.run().then((result) => result.violations)');
        expect
          .soft(
            violations.map(({ id, nodes }) => `${id}: ${nodes[0]?.html ?? ''}`),
            `${name}, ${look}`,
          )
          .toEqual([]);
        expect
          .soft(await page.evaluate('document.documentElement.scrollWidth - innerWidth'), `${name}, ${look}`)
          .toBeLessThanOrEqual(0);
      }
    },
  };
}

/** Opens the page, goes to another view than the overview, and waits until that view has arrived. */
export async function visitView(browser: Browser, url: string, route: string): Promise<Visitor> {
  const visitor = await visit(browser, url);
  await visitor.see(/ of \d+ workloads?|Every workload/);
  const overview = await visitor.page.locator('main h1').elementHandle();
  await visitor.page.evaluate(`location.hash = ${JSON.stringify(route)}`);
  await overview.waitForElementState('hidden');
  return visitor;
}

/** Returns the lines of a dialog that name an option of the command line, other than in a command to paste. */
export async function findOptions(dialog: Locator): Promise<string[]> {
  const texts = await dialog.locator('p').allTextContents();
  return texts
    .flatMap((text) => text.split('\n'))
    .filter((line) => / --[a-z]/.test(line.replace(/kubectl .*/, '')));
}

export function screenshotPath(file: string): string {
  return join(SCREENSHOTS, file);
}

function collectProblems(page: Page): readonly string[] {
  const problems: string[] = [];
  page.on('pageerror', ({ message }) => problems.push(message));
  page.on('console', (message) => {
    if (/Content.Security.Policy|Trusted/.test(message.text())) problems.push(message.text());
  });
  page.on('request', (request) => {
    if (!['127.0.0.1', ''].includes(new URL(request.url()).hostname)) problems.push(request.url());
  });
  return problems;
}
