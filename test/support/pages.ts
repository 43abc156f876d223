// Extracts the fenced code blocks of a documentation page, so that tests run what readers see.

import { readdirSync } from "node:fs";

const ROOT = new URL("../../", import.meta.url);
const FENCED_BLOCK = /^( *)(`{3,}|~{3,})(\w*)(.*)\n([^]*?)^\1\2$/gm;

export interface CodeBlock {
  readonly language: string;
  /** File name from `title="NAME"` on the opening fence, if readers are told to save the block. */
  readonly file: string | undefined;
  /** The text after the language on the opening fence, which readers do not see. */
  readonly info?: string;
  readonly source: string;
}

/** Returns the paths of all pages of the manual, from the repository's root. */
export function listPages(): string[] {
  return readdirSync(new URL("docs", ROOT), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`)
    .concat("README.md", "checker/README.md");
}

/** Returns the code spans of `page`, outside its code blocks. */
export function codeSpans(page: string): string[] {
  const prose = Deno.readTextFileSync(new URL(page, ROOT)).replaceAll(FENCED_BLOCK, "");
  return [...prose.matchAll(/`([^`]+)`/g)].map(([, span]) => span.replaceAll(/\s+/g, " "));
}

/** Returns the code blocks of `page`, a path from the repository's root, in order. */
export function codeBlocks(page: string): CodeBlock[] {
  const text = Deno.readTextFileSync(new URL(page, ROOT));
  const fences = text.matchAll(FENCED_BLOCK);
  return [...fences].map(([, indent, , language, info, source]) => ({
    language,
    file: /title="([^"]+)"/.exec(info)?.[1],
    info,
    source: source.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
  }));
}

/** Returns the source of the block that `page` tells readers to save as `file`. */
export function pageFile(page: string, file: string): string {
  const block = codeBlocks(page).find((block) => block.file === file);
  if (block === undefined) throw new Error(`Cannot find ${file} in ${page}`);
  return block.source;
}
