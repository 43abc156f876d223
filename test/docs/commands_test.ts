// Checks that every `kv` command line in the manual names a command and options of the CLI, and
// that every benchmark exists.

import { assert, assertEquals } from "@std/assert";
import { readdirSync } from "node:fs";
import { CATALOGUE } from "../../scripts/bench/catalogue.ts";
import { createProgram } from "../../src/cli/program.ts";
import { codeBlocks, codeSpans, listPages } from "../support/pages.ts";

const ROOT = new URL("../../", import.meta.url);
const PAGES = listPages();
const PROGRAM = createProgram({});

/** Returns the code spans and the lines of code blocks of a page. */
function listCode(page) {
  const blocks = codeBlocks(page).map(({ source }) => source.replaceAll("\\\n", ""));
  return [...codeSpans(page), ...blocks.flatMap((source) => source.split("\n"))];
}

/** Returns the first word of a `kv` command line that the CLI does not know. */
function findUnknown(line) {
  const words = line.replaceAll(/"[^"]*"|'[^']*'/g, "TEXT").split(/ (?:--|\||#|&&|>) /)[0]
    .trim().split(/ +/);
  const path = [PROGRAM];
  for (let i = 0; i < words.length; i++) {
    const [word, command] = [words[i], path.at(-1)];
    if (/^--?[a-z]/.test(word) && word !== "--help") {
      const [name, value] = word.split("=");
      const option = path.flatMap(({ options }) => options)
        .find(({ short, long }) => name === short || name === long);
      if (option === undefined) return word;
      if (option.required && value === undefined) i++;
    } else if (/^[a-z]/.test(word) && word !== "help" && command.commands.length > 0) {
      const child = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word));
      if (child !== undefined) path.push(child);
      else if (command.registeredArguments.length === 0) return word;
    }
  }
  return undefined;
}

Deno.test("an unknown command, subcommand or option is detected", () => {
  const known = ["endpoint health", "-e host backups prune s3://b --from a", "lock x -- ls -l"];
  assertEquals(known.map(findUnknown), [undefined, undefined, undefined]);
  const unknown = ["health", "member evict n1", "get key --fast"];
  assertEquals(unknown.map(findUnknown), ["health", "evict", "--fast"]);
});

Deno.test("every kv command in the manual exists, with its options", () => {
  const lines = PAGES.flatMap((page) =>
    listCode(page).flatMap((code) => {
      const line = /(?:^\s*(?:\$ )?|task (?:-q )?|\| )kv (?!=)(.+)/.exec(code)?.[1];
      return line === undefined ? [] : [{ page, line }];
    })
  );
  assert(lines.length > 100, `found only ${lines.length} commands`);
  assertEquals(lines.filter(({ line }) => findUnknown(line) !== undefined), []);
});

Deno.test("every benchmark in the manual exists, and is spelled `bench NAME`", () => {
  const scripts = readdirSync(new URL("scripts/bench", ROOT));
  const exists = (name) => name in CATALOGUE || scripts.includes(`${name.replaceAll("-", "_")}.ts`);
  const named = PAGES.flatMap((page) => listCode(page))
    .map((code) => /(?:^|task )bench([ :])([a-z][a-z-]*)/.exec(code)).filter(Boolean);
  assert(named.length > 20, `found only ${named.length} benchmarks`);
  const wrong = named.filter(([, separator, name]) => separator === ":" || !exists(name));
  assertEquals(wrong.map(([text]) => text), []);
});
