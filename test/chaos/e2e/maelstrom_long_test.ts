// Runs the JavaScript Maelstrom nodes: correct nodes pass, each injected bug is found, and protocol
// errors are reported as such.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { DEFAULTS } from "../../../chaos/maelstrom/options.ts";
import { lacks } from "../../support/needs.ts";
import { pageFile } from "../../support/pages.ts";
import { ChaosProcess, processesWith } from "../chaos_process.ts";
import { NODES, runNodes, testNodes } from "../maelstrom_run.ts";

testNodes("node", "node.cjs", [
  ["echo", "", "every response echoes its request"],
  ["unique-ids", "", "each unique"],
  ["unique-ids", "counts-alone", "both generated it"],
  ["broadcast", "", "are on every node", { nemeses: ["partition"], timeLimitMs: 4000 }],
  ["broadcast", "sent-is-received", "is missing from the final read of", {
    nemeses: ["partition"],
    timeLimitMs: 4000,
  }],
  ["lin-kv", "", "linearizable"],
  ["lin-kv", "stale", "cannot be linearized"],
  // State that is stored in a service survives node kills.
  ["lin-kv", "", "linearizable", {
    nemeses: ["kill"],
    timeLimitMs: 3000,
    maelstrom: { ...DEFAULTS, faultIntervalMs: 300 },
  }],
]);

Deno.test("non-message output, invalid responses and node exits make a run inconclusive", async () => {
  const init =
    'read line; echo \'{"src":"n1","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}\'';
  for (
    const [script, reason] of [
      ["echo starting; sleep 60", "n1, standard output: expected only messages"],
      [
        `${init}; read line; echo out of disk >&2; exit 3`,
        "n1 exited unexpectedly with exit code 3: out",
      ],
      [
        `${init}; read line; echo '{"src":"n1","dest":"c1","body":{"type":"ok","in_reply_to":1}}'; cat`,
        'expected {"type": "echo_ok", "echo": ',
      ],
    ] as const
  ) {
    const command = `sh -c "${script.replaceAll(/["$]/g, "\\$&")}"`;
    const record = await runNodes(command, "echo", { nodes: 1, concurrency: 1 });
    assertEquals(record.valid, "unknown");
    assertStringIncludes(record.reason, reason);
  }
});

Deno.test({
  name: "an interrupted run does not report undelivered messages as lost",
  ignore: lacks("node"),
  async fn() {
    for (const workload of ["broadcast", "echo"]) {
      const tool = new ChaosProcess([
        ...["--system", `maelstrom:node '${NODES}/node.cjs' ${workload} sent-is-received`],
        ...["--workload", workload, "--latency", "400", "--time-limit", "60s", "--seed", "5"],
      ]);
      try {
        await tool.prints("s running; ");
        Deno.kill(tool.runner(), "SIGINT");
        const { code, output } = await tool.ended();
        assertEquals(code, 2);
        assertStringIncludes(output, "the run was interrupted");
        assertEquals(processesWith(tool.dir), []);
      } finally {
        await tool.dispose();
      }
    }
  },
});

Deno.test({
  name: "the echo node of the tutorial passes",
  ignore: lacks("python3"),
  async fn() {
    const source = pageFile("docs/tutorials/maelstrom.md", "echo.py");
    const path = Deno.makeTempFileSync({ suffix: ".py" });
    Deno.writeTextFileSync(path, source);
    try {
      const { valid, reason } = await runNodes(`python3 ${path}`, "echo");
      assertEquals([valid, reason], [true, "every response echoes its request"]);
    } finally {
      Deno.removeSync(path);
    }
  },
});

Deno.test({
  name: "a run below the requested availability is a violation",
  ignore: lacks("python3"),
  async fn() {
    const command = `python3 '${NODES}/node.py' txn-list-append`;
    const options = { concurrency: 12, rate: 400 };
    const { valid, reason } = await runNodes(command, "txn-list-append", options, {
      availability: 1,
    });
    assertEquals(valid, false);
    assertStringIncludes(reason, "of the requests succeeded, expected at least 100.0 %");
    assertStringIncludes(reason, "transaction conflict");
  },
});
