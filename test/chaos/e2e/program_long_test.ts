// Tests of `cmd:` systems: command-line splitting, process tree management, and verdicts on
// correct, buggy and non-conforming Python stores.

import { assert, assertEquals, assertStringIncludes, assertThrows } from "@std/assert";
import { fileURLToPath } from "node:url";
import type { RunOptions } from "../../../chaos/options.ts";
import type { RunRecord } from "../../../chaos/check/run_record.ts";
import { createSystem } from "../../../chaos/systems/mod.ts";
import { parseLeaderResponse } from "../../../chaos/systems/program/command.ts";
import { BoundedLog, HEAD_BYTES_MAX, TAIL_BYTES_MAX } from "../../../chaos/systems/program/log.ts";
import { CommandLineError, shellSplit } from "../../../chaos/systems/program/shell_split.ts";
import { loopbackLayout } from "../../../chaos/systems/network_layout.ts";
import type { System } from "../../../chaos/types.ts";
import { lacks } from "../../support/needs.ts";
import { pageFile } from "../../support/pages.ts";
import { ChaosProcess, processesWith, until } from "../chaos_process.ts";
import { runEnough } from "../run_enough.ts";

const ROOT = fileURLToPath(new URL("../../../", import.meta.url));
const needsPython = { ignore: lacks("python3") };

function words(text: string): readonly string[] {
  return shellSplit(text, (name) => ({ HOME: "/h", X: "a b" })[name]).words;
}

Deno.test("commandWords() splits as a shell does", () => {
  for (
    const [text, expected] of [
      ["./my\\ store  --port\t{port}", ["./my store", "--port", "{port}"]],
      [`a 'b "c" $X' "d 'e' \\"f\\" $X"`, ["a", 'b "c" $X', `d 'e' "f" a b`]],
      ["a $X ${X}c ''", ["a", "a b", "a bc", ""]],
      ["~/bin/x ~ a~b --x=~", ["/h/bin/x", "/h", "a~b", "--x=~"]],
      [`a "\\n" '\\n' $ "$"`, ["a", "\\n", "\\n", "$", "$"]],
      ["'x'\\''y'", ["x'y"]],
    ] as const
  ) assertEquals(words(text), [...expected], text);
  const { env, words: rest } = shellSplit("A=1 B='x y' ./store C=3", () => undefined);
  assertEquals([env, rest], [{ A: "1", B: "x y" }, ["./store", "C=3"]]);
});

Deno.test("commandWords() rejects invalid input and syntax that needs a shell", () => {
  for (
    const [text, reason] of [
      ["a 'b", "not closed"],
      ['a "b', "not closed"],
      ["cd x && ./store", "& needs a shell"],
      ["./store > log", "> needs a shell"],
      ["./store $(date)", "( needs a shell"],
      ["./store $NONE", "NONE is not set"],
      ["  ", "names no program"],
      ["A=1", "names no program"],
    ] as const
  ) {
    const error = assertThrows(() => words(text), CommandLineError);
    assertStringIncludes(error.message, reason);
  }
});

Deno.test("BoundedLog keeps the head and the tail of oversized output", () => {
  const path = Deno.makeTempFileSync();
  const log = new BoundedLog(path);
  const chunk = new Uint8Array(60_000).fill(120);
  for (let bytes = 0; bytes < HEAD_BYTES_MAX + 4 * TAIL_BYTES_MAX; bytes += chunk.length) {
    log.write(chunk);
  }
  log.write(new TextEncoder().encode("\nthe last words\n\n"));
  assertEquals(log.lastLine, "the last words");
  log.close();
  log.write(new TextEncoder().encode("what the pipe still held"));
  const text = Deno.readTextFileSync(path);
  Deno.removeSync(path);
  assert(text.length < HEAD_BYTES_MAX + TAIL_BYTES_MAX + 100);
  assertStringIncludes(text, "bytes omitted");
  assert(text.endsWith("\nthe last words\n\n"));
});

Deno.test("leaderIn() parses names, IDs, addresses and booleans", () => {
  const layout = loopbackLayout(["n1", "n2"], "x", { peersByHttp: true, proxied: true });
  const [n1, n2] = layout.locations;
  const link = layout.dialAddress("n1", "n2");
  for (
    const [text, leader] of [
      ["n2\n", "n2"],
      ['"n2"', "n2"],
      ["2", "n2"],
      [n2!.http, "n2"],
      [`"http://${link}/"`, "n2"],
      ["true", "n1"],
      ["false", undefined],
      ["", undefined],
      ['{"leader":null}', undefined],
    ] as const
  ) assertEquals(parseLeaderResponse(text, n1!, layout), { leader }, text);
  assertEquals(parseLeaderResponse('{"leader":2,"term":7}', n1!, layout), {
    leader: "n2",
    term: 7,
  });
  const error = assertThrows(() => parseLeaderResponse('{"role":"follower"}', n1!, layout), Error);
  assertStringIncludes(error.message, '{"role":"follower"}');
});

/** Runs `use` on a system that has not been started, and always stops the system afterwards. */
async function withSystem(
  command: string,
  nodes: number,
  use: (system: System, dir: string) => Promise<void>,
): Promise<void> {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  const system = await createSystem({ name: `cmd:${command}`, nodes, dir, net: "proxy", seed: 1 });
  try {
    await use(system, dir);
  } finally {
    await system.stop();
    Deno.removeSync(dir, { recursive: true });
  }
}

/** A server that responds 200 to every GET and prints 1 MB each time. */
const SERVER = `
import http.server, sys
class H(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        print("x" * 1000000)
        self.send_response(200); self.end_headers()
    def log_message(self, *a): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), H).serve_forever()`;

Deno.test({
  name: "kill and pause reach all descendants of a program, including daemons",
  ...needsPython,
  async fn() {
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
    Deno.writeTextFileSync(`${dir}/a server.py`, SERVER);
    // The root process exits soon. The server runs in a new session without the environment marker,
    // like a program that overwrites its environment with a process title.
    const command =
      `sh -c 'env -i PATH="$PATH" HOME="$HOME" setsid python3 "$0" "$1" & sleep 1; exit 0' ` +
      `"${dir}/a server.py" {port}`;
    try {
      await withSystem(command, 1, async (system) => {
        await system.start();
        const [node] = system.nodes;
        const ask = (timeoutMs = 10_000) =>
          fetch(`http://${node!.http}/`, { signal: AbortSignal.timeout(timeoutMs) })
            .then(async (response) => (await response.text(), true), () => false);
        await until("the server responds", 20_000, () => ask());
        // These requests print far more than a pipe buffer holds.
        for (let i = 0; i < 4; i++) assert(await ask());
        assert(node!.running);
        await system.pause(node!);
        assert(!await ask(1000));
        system.resume(node!);
        assert(await ask());
        await system.kill(node!);
        assert(!await ask());
        assertEquals(system.ends, []);
        await system.restart(node!);
        await system.ready(20_000);
        assert(processesWith(dir).length > 0);
      });
      assertEquals(processesWith(dir), []);
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  },
});

Deno.test({
  name: "a killed runner leaves no process, not even a paused daemon",
  ...needsPython,
  async fn() {
    const manual = manualStore();
    const tool = new ChaosProcess([
      ...[
        "--system",
        `cmd:sh -c 'setsid python3 "$0" "$1" "$2" & exit 0' '${manual}' {port} {data}`,
      ],
      ...["--nemesis", "pause-all", "--time-limit", "60s", "--nodes", "1"],
    ]);
    try {
      await tool.prints("active faults: pause");
      Deno.kill(tool.runner(), "SIGKILL");
      await until("all processes have exited", 20_000, () => processesWith(tool.dir).length === 0);
    } finally {
      await tool.dispose();
      Deno.removeSync(manual);
    }
  },
});

Deno.test("a program that exits on every start is reported with its last output", async () => {
  await withSystem("sh -c 'echo no room for {port} >&2; exit 3'", 1, async (system) => {
    const text = await system.start().then(() => "", String);
    assertStringIncludes(text, "n1 exits on every start: no room for ");
    assertStringIncludes(text, "(exit code 3)");
  });
});

Deno.test("a missing or non-executable program is reported with the reason", async () => {
  for (
    const [command, reason] of [
      ["./no-such-store {port}", "Cannot find the program ./no-such-store in "],
      ["no-such-store {port}", "Cannot find the program no-such-store on the PATH"],
      ["checker/README.md {port}", "it is not executable"],
    ] as const
  ) {
    await withSystem(command, 1, async (system) => {
      assertStringIncludes(await system.start().then(() => "", String), reason);
    });
  }
});

function judged(options: Partial<RunOptions>): Promise<RunRecord> {
  return runEnough({
    ...{ system: "", workload: "register", nemeses: [], nodes: 3, concurrency: 10, keys: 5 },
    ...{ rate: 300, clients: "mixed", net: "proxy", expect: [], timeLimitMs: 3000, seed: 3 },
    ...options,
  });
}

/** Writes the example store of the how-to guide to a file and returns its path. */
function manualStore(change: (source: string) => string = (source) => source): string {
  const source = pageFile("docs/how-to/test-your-own-system.md", "store.py");
  const path = Deno.makeTempFileSync({ prefix: "pontoon store ", suffix: ".py" });
  Deno.writeTextFileSync(path, change(source));
  return path;
}

Deno.test({
  name: "the how-to guide's example store passes under kills",
  ...needsPython,
  async fn() {
    const path = manualStore();
    const system = `cmd:python3 '${path}' {port} {data}`;
    try {
      const { valid, reason } = await judged({ system, nodes: 1, nemeses: ["kill"] });
      assertEquals([valid, reason], [true, "linearizable"]);
    } finally {
      Deno.removeSync(path);
    }
  },
});

Deno.test({
  name: "a non-conforming response is reported as an adapter error, not as a violation",
  ...needsPython,
  async fn() {
    for (
      const [from, to, reason] of [
        ['{"value": values', '{"val": values', '"value": 1, after a PUT of 1; got 200 {"val": 1}'],
        ['{"value": values.get(self.path)}', "values.get(self.path)", "got 200 1"],
        [
          "200 if found else 404",
          "200",
          'expected 404, because the key was never written; got 200 {"',
        ],
        ["do_PUT", "do_POST", "expected 200 or 201; got 501"],
      ] as const
    ) {
      const path = manualStore((source) => source.replace(from, to));
      const system = `cmd:python3 '${path}' {port} {data}`;
      try {
        const record = await judged({ system, nodes: 1, timeLimitMs: 500 });
        assertEquals(record.valid, "unknown");
        assertStringIncludes(record.reason, "the adapter does not conform to the API");
        assertStringIncludes(record.reason, reason);
        assertEquals(record.calls.length, 0);
      } finally {
        Deno.removeSync(path);
      }
    }
  },
});

Deno.test({
  name: "an invalid leader endpoint is reported before the workload starts",
  ...needsPython,
  async fn() {
    const path = manualStore();
    const system = `cmd:python3 '${path}' {port} {data}`;
    try {
      const record = await judged({ system, nodes: 1, leader: "/leader" });
      assertEquals([record.valid, record.calls.length], ["unknown", 0]);
      assertStringIncludes(
        record.reason,
        "n1, GET /leader: expected a response that names the leader; got 404",
      );
    } finally {
      Deno.removeSync(path);
    }
  },
});

Deno.test({
  name: "a store that does not distinguish creates from updates can still pass",
  ...needsPython,
  async fn() {
    for (const status of ["200", "201", "204"]) {
      const path = manualStore((source) =>
        source.replace("200 if self.path in values else 201", status)
      );
      const system = `cmd:python3 '${path}' {port} {data}`;
      try {
        const { valid, reason } = await judged({ system, nodes: 1, timeLimitMs: 700 });
        assertEquals([valid, reason], [true, "linearizable"]);
      } finally {
        Deno.removeSync(path);
      }
    }
  },
});

/** Writes a module for a store in files. With `dialsDirectly`, nodes connect to real addresses. */
function writeModule(dir: string, dialsDirectly: boolean): string {
  Deno.writeTextFileSync(
    `${dir}/node.js`,
    `const [port, dir, dials] = Deno.args;
    const listener = Deno.listen({ hostname: "127.0.0.1", port: +port });
    Deno.writeTextFileSync(dir + "/port" + port, "");
    const kept = [];
    setInterval(async () => {
      for (const { name } of dials === "true" && kept.length < 200 ? Deno.readDirSync(dir) : []) {
        if (!name.startsWith("port")) continue;
        kept.push(await Deno.connect({ hostname: "127.0.0.1", port: +name.slice(4) }));
      }
    }, 500);
    for await (const connection of listener) kept.push(connection);`,
  );
  Deno.writeTextFileSync(
    `${dir}/system.ts`,
    `const values = new Map<string, { value: string; revision: number }>();
    let last = 0;
    const put = (key: string, value: string) => (values.set(key, { value, revision: ++last }), last);
    export default {
      ports: ["peer"],
      command: ({ ports }) =>
        [Deno.execPath(), "run", "-A", "node.js", ports.peer, import.meta.dirname, ${dialsDirectly}],
      connect: () => ({
        get: async (key) => values.get(key),
        put: async (key, value) => put(key, value),
        cas: async (key, value, revision) => values.get(key)?.revision === revision && put(key, value),
      }),
    };`,
  );
  return `${dir}/system.ts`;
}

Deno.test("a module outside the repository is a system, and a bypass makes it inconclusive", async () => {
  for (const dialsDirectly of [false, true]) {
    const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
    try {
      const { valid, reason } = await judged({
        system: writeModule(dir, dialsDirectly),
        workload: "cas-register",
        ...dialsDirectly && { nemeses: ["partition-one"], timeLimitMs: 8000 },
      });
      assertEquals(valid, dialsDirectly ? "unknown" : true, reason);
      assertStringIncludes(reason, dialsDirectly ? "connected directly to port" : "linearizable");
    } finally {
      Deno.removeSync(dir, { recursive: true });
    }
  }
});

Deno.test("a module can offer transactions, locks and watches, which run together", async () => {
  const system = Deno.makeTempFileSync({ suffix: ".ts" });
  Deno.writeTextFileSync(
    system,
    `import { memoryClient } from "${new URL("../memory_client.ts", import.meta.url)}";
    const client = memoryClient();
    export default { command: () => ["sleep", "600"], connect: () => client };`,
  );
  try {
    const { passed, reason } = await judged({
      system,
      workload: "bank+mutex+watch",
      timeLimitMs: 1500,
    });
    assertEquals(passed, ["bank", "mutex", "watch"], reason);
  } finally {
    Deno.removeSync(system);
  }
});

Deno.test("a module whose followers refuse reads starts, and suffers its own fault", async () => {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  Deno.writeTextFileSync(
    `${dir}/system.ts`,
    `const values = new Map();
    const script = "for await (const one of Deno.listen({ hostname: '127.0.0.1', port: +Deno.args[0] })) one.close();";
    const command = ({ port }) => [Deno.execPath(), "eval", script, port];
    const refuse = () => Promise.reject(Object.assign(new Error("not primary"), { notApplied: true }));
    export default {
      interfaces: ["setup"],
      command,
      setup({ host, port, members }) {
        if (members[0].address !== host + ":" + port) throw new Error("setup got a proxy");
      },
      connect: ({ name }) => name !== "n1" ? { get: refuse, put: refuse } : {
        get: async (key) => values.get(key),
        put: async (key, value) => void values.set(key, value),
      },
      faults: {
        upgrade: {
          inject: ({ name }) => name + " is upgraded",
          whileStopped: (node) => ["sh", "-c", 'touch upgraded; exec "$@"', "sh", ...command(node)],
        },
      },
    };`,
  );
  try {
    const { valid, reason, faults } = await judged({
      system: `${dir}/system.ts`,
      ...{ nemeses: ["upgrade"], timeLimitMs: 2000, recoveryMs: 30_000 },
    });
    assertEquals(valid, true, reason);
    assertStringIncludes(faults[0]!.detail, "is upgraded");
    assert(Deno.statSync(`${dir}/upgraded`).isFile);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a missing or incomplete module is reported with the reason", async () => {
  const system = Deno.makeTempFileSync({ suffix: ".ts" });
  Deno.writeTextFileSync(system, "export default { command: () => [] };");
  assertStringIncludes((await judged({ system })).reason, "must have the function connect(node)");
  Deno.removeSync(system);
  assertStringIncludes((await judged({ system })).reason, "Cannot find the module");
});

for (const [flag, expected] of [["--read-copies", false], ["", true]] as const) {
  Deno.test({
    name: `a replicated store in Python ${expected ? "passes" : "with stale reads is caught"}`,
    ...needsPython,
    async fn() {
      const program = `${ROOT}chaos/examples/replicated.py`;
      const system = `cmd:python3 '${program}' {port} {peers} {data} ${flag}`;
      // The long time limit is not reached, because the first violation ends the run.
      const time = expected ? {} : { timeLimitMs: 20_000 };
      const { valid, reason } = await judged({ system, ready: "/health", ...time });
      assertEquals(valid, expected, reason);
    },
  });
}
