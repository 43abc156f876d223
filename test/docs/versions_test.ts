// Checks that the pages that name releases have kept up with the version.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { PONTOON_VERSION } from "../../src/base/version.ts";
import { listPages } from "../support/pages.ts";

const ROOT = new URL("../../", import.meta.url);
const read = (path) => Deno.readTextFileSync(new URL(path, ROOT));

/** The table of releases, newest first. */
const RELEASES = [
  ...read("docs/internals/feature-levels.md").matchAll(/^\| (\d+\.\d+\.\d+) +\| (.*?) +\|$/gm),
].map(([, version, levels]) => ({ version, levels }));

Deno.test("the table of feature levels starts with this version", () => {
  assertEquals(RELEASES[0].version, PONTOON_VERSION);
});

Deno.test("the changelog has a section for every release, with its feature level", () => {
  assert(RELEASES.length > 1);
  const changelog = read("docs/changelog.md").replaceAll("(levels ", "(level ");
  for (const { version, levels } of RELEASES) {
    assertStringIncludes(changelog, `## ${version} (level ${levels.replace(" or ", " and ")})`);
  }
});

Deno.test("no page names the package file of another version", () => {
  const outdated = listPages().filter((page) =>
    read(page).matchAll(/-(\d+\.\d+\.\d+)\.tgz/g).some(([, version]) => version !== PONTOON_VERSION)
  );
  assertEquals(outdated, []);
});
