// Tests hostile input. Histories come from systems under test, so their text and shape are
// untrusted.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { largeTest } from "../../test/support/scale.ts";
import { main } from "../cli/main.ts";

/** Runs the command on a history and returns its exit code and everything that it printed. */
async function run(history: string, ...args: string[]) {
  const file = await Deno.makeTempFile();
  const { log, error } = console;
  let output = "";
  console.log = console.error = (...parts) => void (output += `${parts.join(" ")}\n`);
  try {
    await Deno.writeTextFile(file, history);
    return { code: await main([file, "--jobs", "1", ...args]), output };
  } finally {
    Object.assign(console, { log, error });
    await Deno.remove(file);
  }
}

function call(process: unknown, f: string, value: unknown): string {
  return ["invoke", "ok"].map((type) => `${JSON.stringify({ process, type, f, value })}\n`).join(
    "",
  );
}

const nested = (depth: number) => "[".repeat(depth) + "]".repeat(depth);

Deno.test("verdicts and errors escape the control characters of a history", async () => {
  const text = "\x1b[31m\x9b\u202e\nforged";
  const cases = [
    ["register", call(text, "write", text) + call(text, "read", `${text}!`), 1],
    [
      "list-append",
      call(text, "txn", [["append", text, 1]]) + call(2, "txn", [["r", text, []]]),
      1,
    ],
    ["register", call(1, text, 1), 64],
  ] as const;
  for (const [model, history, expected] of cases) {
    for (const flags of [[], ["--json"]]) {
      const { code, output } = await run(history, "--model", model, ...flags);
      assertEquals(code, expected, output);
      assertStringIncludes(output, "forged");
      assert(!/[^\P{Cc}\n]|\u202e|^forged/mu.test(output), JSON.stringify(output));
    }
  }
});

largeTest("deep nesting exits with code 64 and reports its line, in every notation", async () => {
  const event = `{"process":1,"type":"invoke","f":"write","value":${nested(100_000)}}`;
  const edn = (value: string) => `{:process 1 :type :invoke :f :write :value ${value}}`;
  const histories = [
    `${event}\n{"process":1,"type":"ok"}\n`,
    `[${event}]`,
    edn(nested(100_000)),
    edn(`${"#_".repeat(100_000)}1`),
    edn(`${"[#_".repeat(100_000)}1${"]".repeat(100_000)}`),
  ];
  for (const history of histories) {
    for (const model of ["register", "list-append"]) {
      const { code, output } = await run(history, "--model", model);
      assertEquals(code, 64, output);
      assertStringIncludes(output, "line 1");
      assertStringIncludes(output, "nested deeper than 1000");
    }
  }
});

Deno.test("values nested just below the bound are checked", async () => {
  const value = JSON.parse(nested(999));
  const { code } = await run(
    call(1, "write", value) + call(1, "read", value),
    "--model",
    "register",
  );
  assertEquals(code, 0);
});
