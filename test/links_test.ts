// Checks that every relative link in the Markdown pages points to an existing file and heading.

import { assert, assertEquals } from "@std/assert";

const ROOT = new URL("../", import.meta.url);

function* pages(folder: string): Generator<string> {
  for (const entry of Deno.readDirSync(new URL(folder || "./", ROOT))) {
    if (/^(\.|node_modules$|out$|reports$)/.test(entry.name)) continue;
    if (entry.isDirectory) yield* pages(`${folder}${entry.name}/`);
    else if (entry.name.endsWith(".md")) yield `${folder}${entry.name}`;
  }
}

/** Returns the text of a page without code, in which brackets are not links. */
function prose(page: string): string {
  return Deno.readTextFileSync(new URL(page, ROOT)).replaceAll(/^( *)```[^]*?^\1```$/gm, "")
    .replaceAll(/`[^`\n]*`/g, (code) => code.replaceAll(/[()[\]]/g, ""));
}

/** Returns the anchors of a page's headings. */
function anchors(page: string): string[] {
  return [...prose(page).matchAll(/^#+ (.*)$/gm)].map(([, title]) =>
    title.toLowerCase().replaceAll(/[^\p{L}\p{N}_\- ]/gu, "").replaceAll(" ", "-")
  );
}

function isThere(path: string): boolean {
  try {
    Deno.statSync(new URL(path, ROOT));
    return true;
  } catch {
    return false;
  }
}

Deno.test("every relative link points to an existing file and heading", () => {
  const lost = [];
  let links = 0;
  for (const page of pages("")) {
    for (const [, target] of prose(page).matchAll(/\]\(([^)\s]+)\)/g)) {
      if (/^[a-z]+:/.test(target)) continue;
      links++;
      const [path, anchor] = target.split("#");
      const file = path === ""
        ? page
        : new URL(path, new URL(page, ROOT)).href.slice(ROOT.href.length);
      if (!isThere(file)) lost.push(`${page}: ${target}`);
      else if (anchor !== undefined && !anchors(file).includes(anchor)) {
        lost.push(`${page}: ${target}`);
      }
    }
  }
  assert(links > 100, `only ${links} links`);
  assertEquals(lost, []);
});
