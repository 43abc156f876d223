// Checks that the commands of the manual, and those that the tools print, can be pasted into
// interactive bash and zsh. zsh is the default shell of macOS. It has no comments there, does not
// split variables into words, and rejects a pattern such as `key?raw` that matches no file.

import { assert, assertEquals } from "@std/assert";
import { formatAnnouncement } from "../../../scripts/cluster/announcement.ts";
import { shellQuote } from "../../../src/base/shell_quote.ts";
import { createProgram } from "../../../src/cli/program.ts";
import { lacks } from "../../support/needs.ts";
import { codeBlocks, codeSpans, listPages } from "../../support/pages.ts";
import { paste } from "../shells.ts";

/** The files that a command of the manual selects with a pattern. */
const FILES = [
  "m1/node.pem",
  "reports/pontoon-1",
  "reports/campaign-1/pontoon-1",
  "CLONE/pontoon-1.tgz",
];
/** The start of a code span that is a command. */
const PROGRAM = /^(deno|npx|npm|kv|curl|redis-cli|kubectl|docker|systemctl|openssl|git) /;
/** An optional or repeated argument, which marks a code span as a synopsis. */
const SYNOPSIS = / \[[\w.-]+\]|\.\.\.>/;

const ignore = lacks("zsh");

/** Returns the commands at which a shell complains, or for which the two shells disagree. */
async function findUnportable(commands) {
  const bash = await paste("bash", commands, FILES);
  const zsh = await paste("zsh", commands, FILES);
  return commands.map((command, index) => ({ command, bash: bash[index], zsh: zsh[index] }))
    .filter(({ bash, zsh }) => bash.errors || zsh.errors || `${bash.calls}` !== `${zsh.calls}`);
}

/** Returns the commands of a block, with their line breaks. */
function listCommands({ language, source }) {
  const command = /(?:'[^']*'|\\\n|.)+/.source;
  if (language === "console") return source.match(new RegExp(`(?<=^\\$ )${command}`, "gm")) ?? [];
  return /^(|ba|z)sh$|^shell$/.test(language) ? source.match(new RegExp(command, "g")) : [];
}

function listHelpTexts(command) {
  let text = "";
  command.configureOutput({ writeOut: (part) => text += part, getOutHelpWidth: () => 100 });
  command.outputHelp();
  return [text, ...command.commands.flatMap(listHelpTexts)];
}

Deno.test("a command that only one shell understands is detected", { ignore }, async () => {
  const portable = ["a 'b?c' | d > e", 'f="g h"', 'a "$f"', "kill -9 $(a '[b]')", "./a.sh /b"];
  const unportable = ["a # b", "a b?c", "a $f", "a $HOSTNAME", "a =b", 'a "b!c"', "a | b [c]"];
  const found = await findUnportable([...portable, ...unportable]);
  assertEquals(found.map(({ command }) => command), unportable);
});

Deno.test("bash and zsh agree on every command of the manual", { ignore }, async () => {
  const commands = listPages().flatMap((page) => [
    ...codeBlocks(page).flatMap(listCommands),
    ...codeSpans(page).filter((span) => PROGRAM.test(span) && !SYNOPSIS.test(span)),
  ]).map((command) => command.replaceAll(/<([a-z]+)>/g, "$1"));
  assert(commands.length > 300, `found only ${commands.length} commands`);
  assertEquals(await findUnportable(commands), []);
});

Deno.test("bash and zsh agree on every example in the help of kv", { ignore }, async () => {
  const examples = listHelpTexts(createProgram({})).join("").match(
    /(?<=^ {2})(\S.*[|;(] ?)?kv .*/gm,
  );
  assert(examples.length > 50, `found only ${examples.length} examples`);
  assertEquals(examples.filter((example) => example.includes("  ")), [], "a remark is an argument");
  assertEquals(await findUnportable(examples), []);
});

Deno.test("bash and zsh agree on the commands that the launcher prints", { ignore }, async () => {
  const site = { name: "asia", roundTripMs: 150 };
  const nodes = [{ name: "n1", http: "127.0.0.1:7001", logPath: "n1.log", site }];
  const commands = formatAnnouncement({ nodes, nodeOptions: ["--token-file"] }).match(/curl .*/g);
  assertEquals(await findUnportable(commands), []);
});

Deno.test("a quoted word reaches the program unchanged in both shells", { ignore }, async () => {
  const words = [
    "",
    "a b",
    "it's",
    "=ls",
    "a=b,c",
    "~",
    "#a",
    "a!b",
    "$a",
    "{a,b}",
    "a?",
    "é",
    "\\",
  ];
  for (const shell of ["bash", "zsh"]) {
    const pasted = await paste(shell, words.map((word) => `a ${shellQuote(word)}`));
    assertEquals(pasted, words.map((word) => ({ calls: [`[a][${word}]`], errors: "" })));
  }
});
