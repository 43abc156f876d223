// Tests which Deno versions Pontoon accepts, and that the repository states only one.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { globSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { checkDenoVersion, DENO_VERSION } from "../../src/base/deno_version.ts";

Deno.test("checkDenoVersion() accepts the tested version and later, and otherwise names both", () => {
  for (const version of [DENO_VERSION, `${DENO_VERSION}+1a2b3c4`, "2.100.0", "9.0.0-rc.1"]) {
    assertEquals(checkDenoVersion(version), undefined);
  }
  for (const version of ["2.9.10", "2.9.6", "2.8.30", "1.46.3"]) {
    const expected = `Deno ${DENO_VERSION} or later is required, but this is Deno ${version}.`;
    assertStringIncludes(checkDenoVersion(version), expected);
  }
});

Deno.test("the docs, the packages, the image and CI all name that version", () => {
  const cwd = fileURLToPath(new URL("../../", import.meta.url));
  const files = globSync([
    "{README.md,package.json,.ci/run,.github/workflows/*,scripts/deploy/Dockerfile}",
    "{docs,checker}/**/*.md",
    "{src,scripts,chaos}/**/*.{ts,mjs}",
  ], { cwd });
  const mention = /(?:\bdeno[@:]|\bDeno |"@deno\/[\w-]+": "|DENO_VERSION = ")(\d+\.\d+\.\d+)/g;
  const stated = files.flatMap((file) =>
    [...Deno.readTextFileSync(cwd + file).matchAll(mention)].map(([, version]) => ({
      file,
      version,
    }))
  );
  for (const file of ["README.md", "package.json", ".ci/run", "src/local/find_deno.mjs"]) {
    assert(stated.some((found) => found.file === file), file);
  }
  // The benchmarks name the version with which their figures were measured.
  const others = stated.filter(({ file, version }) =>
    version !== DENO_VERSION && !file.endsWith("benchmarks.md")
  );
  assertEquals(others, []);
});
