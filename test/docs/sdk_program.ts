// Joins the `ts` blocks of a page into one program. Each block has its own scope and a connected
// client named `kv`. The comment after a `console.log` call is the exact line that the call prints.

import { codeBlocks } from "../support/pages.ts";

/** Returns the program's source, and the lines that it must print. */
export function buildSdkProgram(page: string): { source: string; lines: string[] } {
  const blocks = codeBlocks(page).filter(({ language }) => language === "ts");
  const source = [
    'import { connect, isPresent, PontoonError } from "./src/client/mod.ts";',
    'await using kv = await connect("http://127.0.0.1:7001");',
    ...blocks.map((block) => `{\n${block.source}}`),
  ].join("\n");
  const lines = [...source.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, line]) => line);
  return { source, lines };
}
