// Tests the CLI's output on full disks, closed and non-blocking pipes, and terminals.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { run } from "../terminal.ts";

const cluster = TestCluster.start({ nodes: 1 });
await cluster.ready();
const env = { PONTOON_ENDPOINTS: cluster.nodes[0].http };
const MAIN = fileURLToPath(new URL("../../../src/cli/main.ts", import.meta.url));

Deno.test.afterAll(() => cluster[Symbol.asyncDispose]());

const VALUE = "v".repeat(1000);
const KEYS = 2000;
const lines = Array.from(
  { length: KEYS },
  (_, i) => JSON.stringify({ key: `k/${i}`, value: VALUE }),
);
await run(["import"], { env, stdin: lines.join("\n") });

/** Runs a bash script in which `kv` starts the CLI as a separate process. */
async function shell(script: string): Promise<{ code: number; out: string; err: string }> {
  const kv = `kv() { '${Deno.execPath()}' run --quiet -A '${MAIN}' "$@"; }`;
  const { code, stdout, stderr } = await new Deno.Command("bash", {
    args: ["-c", `set -o pipefail; ${kv}; ${script}`],
    env,
  }).output();
  return { code, out: new TextDecoder().decode(stdout), err: new TextDecoder().decode(stderr) };
}

Deno.test({
  name: "a full disk causes exit code 1",
  ignore: Deno.build.os !== "linux",
  fn: async () => {
    for (const args of ["scan", "export /dev/full", "--help"]) {
      const { code, err } = await shell(`kv ${args} > /dev/full`);
      assertEquals(code, 1, args);
      assertMatch(err, /Cannot write .*No space left on device/);
    }
  },
});

Deno.test("a closed pipe stops a command with exit code 0", async () => {
  for (const args of ["scan -o raw", "export", "top --interval 200ms", "watch --prefix k/"]) {
    const write = args.startsWith("watch")
      ? "(while kv put k/1 x > /dev/null; do :; done) & writer=$!;"
      : "";
    const { code, out } = await shell(
      `${write} kv ${args} 2> /dev/null | head -n 1; end=$?; ${write && "kill $writer;"} exit $end`,
    );
    assertEquals(code, 0, args);
    assertEquals(out.trim().split("\n").length, 1, args);
  }
});

Deno.test({
  name: "a non-blocking pipe with a slow reader receives all output",
  ignore: Deno.build.os !== "linux",
  fn: async () => {
    // The shell reads the first line byte by byte, so the pipe fills up.
    const { code, out } = await shell(
      "kv() { perl -MFcntl -e 'fcntl(STDOUT, F_SETFL, fcntl(STDOUT, F_GETFL, 0) | O_NONBLOCK); exec @ARGV' " +
        `'${Deno.execPath()}' run --quiet -A '${MAIN}' "$@"; }; ` +
        "kv scan -o raw | { read -r first; wc -l; }",
    );
    assertEquals([code, Number(out)], [0, KEYS - 1]);
  },
});

Deno.test("control characters are escaped on a terminal", async () => {
  const key = "evil\x1b[2J\u202e";
  await run(["put", key, "a\x1b]0;title\x07\n\u202eb"], { env });
  await run(["put", "binary", "-"], { env, stdin: new Uint8Array([0, 255]) });
  const terminal = { env, terminal: true };
  assertEquals((await run(["get", key], terminal)).out, "a\\x1b]0;title\\x07\n\\u202eb\n");
  const forms = [
    ["scan"],
    ["scan", "-o", "json"],
    ["scan", "-o", "raw"],
    ["get", "-o", "json", key],
  ];
  for (const args of forms) {
    const { out } = await run(args, terminal);
    assert(out.includes("evil"), args.join(" "));
    // deno-lint-ignore no-control-regex
    assert(!/[\x00-\x08\x0b-\x1f\u202e]/.test(out), args.join(" "));
  }
  const missing = await run(["get", `no ${key}`], terminal);
  // deno-lint-ignore no-control-regex
  assert(!/\x1b|\u202e/.test(missing.err));
  const binary = await run(["get", "binary"], terminal);
  assertEquals([binary.code, binary.out], [1, ""]);
  assertMatch(binary.err, /2 bytes of binary data: use --raw/);
  assertEquals((await run(["get", "binary", "--raw"], terminal)).outBytes[1], 255);
  assertEquals((await run(["get", "binary"], { env })).outBytes, new Uint8Array([0, 255]));
});

Deno.test("elect prints a leader's JSON value as JSON, with control characters escaped", async () => {
  const body = JSON.stringify({ name: "cron", value: { host: "h\x9b1" }, ttl: 600 });
  const headers = { "content-type": "application/json" };
  const url = `http://${cluster.nodes[0].http}/election`;
  await (await fetch(url, { method: "POST", headers, body })).body?.cancel();
  const { out } = await run(["elect", "cron"], { env, terminal: true });
  assertEquals(out, '{"host":"h\\u009b1"}\n');
});
