// Extracts the fenced code blocks of a documentation page, so that tests run what readers see.

const ROOT = new URL("../../", import.meta.url);

export interface CodeBlock {
  readonly language: string;
  /** File name from `title="NAME"` on the opening fence, if readers are told to save the block. */
  readonly file: string | undefined;
  readonly source: string;
}

/** Returns the code blocks of `page`, a path from the repository's root, in order. */
export function codeBlocks(page: string): CodeBlock[] {
  const text = Deno.readTextFileSync(new URL(page, ROOT));
  const fences = text.matchAll(/^( *)(`{3,}|~{3,})(\w*)(.*)\n([^]*?)^\1\2$/gm);
  return [...fences].map(([, indent, , language, info, source]) => ({
    language,
    file: /title="([^"]+)"/.exec(info)?.[1],
    source: source.replaceAll(new RegExp(`^${indent}`, "gm"), ""),
  }));
}

/** Returns the source of the block that `page` tells readers to save as `file`. */
export function pageFile(page: string, file: string): string {
  const block = codeBlocks(page).find((block) => block.file === file);
  if (block === undefined) throw new Error(`Cannot find ${file} in ${page}`);
  return block.source;
}
