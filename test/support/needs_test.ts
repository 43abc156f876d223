// Tests of the detection of optional programs, and of the CI script that installs them.

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { findProgram } from "../../scripts/support/find_program.ts";
import { APT_PACKAGES, lacks, lacksData } from "./needs.ts";

/** Runs `body` with the given environment variables, and returns what it printed. */
function printed(variables: Record<string, string>, body: () => void): string[] {
  const { log } = console;
  const before = Object.keys(variables).map((name) => [name, Deno.env.get(name)] as const);
  const lines: string[] = [];
  console.log = (...parts: unknown[]) => lines.push(parts.join(" "));
  for (const [name, value] of Object.entries(variables)) Deno.env.set(name, value);
  try {
    body();
  } finally {
    console.log = log;
    for (const [name, value] of before) {
      if (value === undefined) Deno.env.delete(name);
      else Deno.env.set(name, value);
    }
  }
  return lines;
}

Deno.test("findProgram() finds only installed programs", () => {
  assert(findProgram("sh")?.endsWith("/sh"));
  assertEquals(findProgram("no-such-program-anywhere"), undefined);
});

Deno.test("lacks() prints what is missing, or throws when all tests are required", () => {
  const absent = { PATH: "", PONTOON_WEED: "" };
  const lines = printed({ ...absent, PONTOON_TEST_REQUIRE: "" }, () => assert(lacks("weed")));
  assertMatch(lines.join(), /^skipped: needs weed/);
  printed({ ...absent, PONTOON_TEST_REQUIRE: "1" }, () => {
    assertThrows(() => lacks("weed"), Error, "needs weed");
  });
});

Deno.test("conformance data is required only if its folder is named", () => {
  printed({ PONTOON_SHARED: "", PONTOON_TEST_REQUIRE: "1" }, () => {
    assertEquals([lacksData("/no/such/folder"), lacksData("/")], [true, false]);
  });
  printed({ PONTOON_SHARED: "/no/such" }, () => assertThrows(() => lacksData("/no/such/folder")));
});

Deno.test("lacks() names the package of a missing program", () => {
  if (findProgram("faketime") !== undefined) return assertEquals(lacks("faketime"), false);
  const lines = printed({ PONTOON_TEST_REQUIRE: "" }, () => assert(lacks("faketime")));
  assertEquals(lines, ["skipped: needs faketime (apt-get install faketime)"]);
});

Deno.test(".ci/run installs every package that tests may need", () => {
  const script = Deno.readTextFileSync(new URL("../../.ci/run", import.meta.url));
  const listed = /^packages=\((.*)\)$/m.exec(script)?.[1].split(" ");
  assertEquals(listed?.sort(), APT_PACKAGES);
});

Deno.test(".ci/run and the README give the same test command", () => {
  const read = (path: string) => Deno.readTextFileSync(new URL(`../../${path}`, import.meta.url));
  const command = /^(npx .*) \|\| status=1$/m.exec(read(".ci/run"))?.[1];
  assert(command !== undefined);
  assert(read("README.md").includes(`\n${command}\n`));
});
