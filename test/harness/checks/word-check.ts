// Checks that the pages for users avoid terms that only this project's authors understood. Most of those terms are
// also ordinary words, so the patterns match only the phrases in which a word can hardly have another meaning.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { sourceFiles } from './source-files.ts';

interface RetiredTerm {
  readonly pattern: RegExp;
  readonly instead: string;
}

const RETIRED_TERMS: readonly RetiredTerm[] = [
  { pattern: /\b(?:an|each|every)\s+opening\b|\bopenings\b/gi, instead: 'temporary monitor mode' },
  { pattern: /\bexemptions?\b/gi, instead: 'an exception that keeps a workload in monitor mode' },
  { pattern: /\b(?:an|the|each)\s+offers?\b/gi, instead: 'a suggested rule' },
  { pattern: /\b(?:a|the|each|bulk)\s+grants?\b/gi, instead: 'an exception' },
  {
    pattern: /\b(?:a|the|each|next|first)\s+round\b(?![ -]trip)|\brounds\b/gi,
    instead: 'a run of protect --ready-after',
  },
  { pattern: /\bwaiting\s+workloads?\b/gi, instead: 'a workload that stays in monitor mode' },
  { pattern: /\bverdicts?\b/gi, instead: 'readiness' },
  { pattern: /\blost\s+evidence\b/gi, instead: 'violations that were lost' },
  { pattern: /\bintruders?\b/gi, instead: 'a suspected attack' },
  { pattern: /\b(?:wide|plain)\s+placeholders?\b/gi, instead: '{}{} or {}' },
  { pattern: /\bmanaged\s+polic(?:y|ies)\b/gi, instead: "the cluster policy's copy in a namespace" },
  { pattern: /\bstorms?\b/gi, instead: 'a burst of violations' },
];

const PAGES_FOR_USERS =
  '{README.md,CHANGELOG.md,SECURITY.md,charts/*/README.md,docs/*.md,docs/{start,guides,operate,reference}/*.md}';
/** Code, link targets and comments. They hold released names such as `possible intruder`, which cannot change. */
const NOT_PROSE = /```[^]*?```|`[^`]*`|\]\([^)]*\)|<!--[^]*?-->/g;

/** Returns the retired terms in the prose of a Markdown page, each as `LINE: "TERM" (instead: …)`. */
export function findRetiredTerms(page: string): string[] {
  // The line breaks stay, so that the line numbers are right.
  const prose = page.replaceAll(NOT_PROSE, (text) => text.replaceAll(/[^\n]/g, '-'));
  const found: string[] = [];
  for (const { pattern, instead } of RETIRED_TERMS) {
    for (const match of prose.matchAll(pattern)) {
      const line = prose.slice(0, match.index).split('\n').length;
      found.push(`${line}: "${match[0].replaceAll(/\s+/g, ' ')}" (instead: ${instead})`);
    }
  }
  return found;
}

if (import.meta.main) {
  for (const page of await sourceFiles(PAGES_FOR_USERS)) {
    for (const term of findRetiredTerms(readFileSync(join(REPOSITORY, page), 'utf8'))) {
      console.error(`${page}:${term}`);
      process.exitCode = 1;
    }
  }
}
