// Checks that no source converts between file URLs and paths by hand. A URL's `pathname` is
// percent-encoded, and on Windows it has a slash before the drive letter. `fileURLToPath` and
// `pathToFileURL` handle both.

import { assertEquals } from "@std/assert";
import { readdirSync } from "node:fs";

const ROOT = new URL("../", import.meta.url);
const FOLDERS = ["src", "checker", "chaos", "scripts", "test"];

/** Returns the expressions in `source` that use a file URL as a path, or a path as a file URL. */
function findConversions(source) {
  const code = source.replaceAll(/^\s*(?:\/\/|\/?\*).*$/gm, "");
  // A name holds a file URL if it is initialized from `import.meta` or from another such name.
  const fileUrls = ["import\\.meta", "pathToFileURL"];
  const isFileUrl = (text) => new RegExp(`(?<![\\w.])(?:${fileUrls.join("|")})\\b`).test(text);
  const declarations = /(\w+)(?:: URL)? =\s+((?:new URL|pathToFileURL)\([^;]*);|(\w+): URL\b/g;
  for (const [, name, value, typed] of code.matchAll(declarations)) {
    // The type alone is evidence only for names such as `root` and `outDir`.
    if (typed ? /root|dir|folder|file/i.test(typed) : isFileUrl(value)) {
      fileUrls.push(`(?:\\w+\\.)?${name ?? typed}`);
    }
  }
  const pathnames = /(?:new URL\((?:[^()]|\([^()]*\))*\)|\w+(?:\([^()]*\))?)\s*\.pathname/g;
  return [
    ...(code.match(pathnames) ?? []).filter(isFileUrl),
    ...code.match(/file:\/+(?:\$\{|["'] \+)/g) ?? [],
  ];
}

Deno.test("findConversions() reports file URLs and ignores HTTP URLs", () => {
  const wrong = [
    'run(new URL("./a.ts", import.meta.url).pathname);',
    'decodeURIComponent(\n  new URL(join("a", "b"), import.meta.url)\n    .pathname,\n);',
    'const ROOT = new URL("../", import.meta.url); const a = new URL("a", ROOT); run(a.pathname);',
    "function build(outDir: URL) { return outDir.pathname; }",
    "interface A { outDir: URL } const a = new URL(name, options.outDir); run(a.pathname);",
    "await import(`file://${dir}/mod.ts`);",
  ];
  for (const source of wrong) assertEquals(findConversions(source).length, 1, source);
  const right = 'const ROOT = new URL("../", import.meta.url); const url = new URL(request.url);' +
    "route(url.pathname, new URL(request.url).pathname, fileURLToPath(ROOT));";
  assertEquals(findConversions(right), []);
});

Deno.test("no source uses a file URL's pathname as a path, or builds a file URL from a path", () => {
  const found = FOLDERS.flatMap((folder) =>
    readdirSync(new URL(folder, ROOT), { recursive: true })
      .map((name) => `${folder}/${name}`)
      .filter((path) => /\.(tsx?|mjs)$/.test(path) && !path.includes("node_modules"))
      .filter((path) => new URL(path, ROOT).href !== import.meta.url)
      .flatMap((path) => {
        const source = Deno.readTextFileSync(new URL(path, ROOT));
        if (!/\.pathname|file:\//.test(source)) return [];
        return findConversions(source).map((expression) => `${path}: ${expression}`);
      })
  );
  assertEquals(found, [], "use fileURLToPath or pathToFileURL from node:url");
});
