import { bundlePage } from '../../../../tools/release/plugin/page-bundle.ts';
import type { PageFile } from './local-server.ts';

/** Builds the page from its sources. Packaging replaces this module with one that returns the built files. */
export async function loadPageFiles(): Promise<Readonly<Record<string, PageFile>>> {
  return (await bundlePage()).files;
}
