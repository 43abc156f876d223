// End-to-end tests of `deno task cluster` with real nodes: its output, restarts, membership changes
// and one-line errors.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { ClusterTool, freePortRange, processesWith, ROOT } from "../cluster_tool.ts";
import { until } from "../../../scripts/support/wait.ts";

const RUN_TIMEOUT_MS = 60_000;
const linux = Deno.build.os === "linux";

/** Returns the non-empty output lines, excluding the command line that `deno task` echoes. */
function linesOf(output: string): string[] {
  return output.split("\n").filter((line) => line !== "" && !line.startsWith("Task cluster "));
}

async function refusal(args: string[], dir?: string): Promise<string> {
  const tool = new ClusterTool("task", args, dir);
  const { code, output } = await tool.ended();
  assertEquals(code, 1, output);
  const lines = linesOf(output);
  assertEquals(lines.length, 1, output);
  return lines[0];
}

async function put(port: number, key: string, value: string): Promise<number> {
  const response = await fetch(`http://127.0.0.1:${port}/key/${key}`, {
    method: "PUT",
    body: value,
  });
  await response.body?.cancel();
  return response.status;
}

Deno.test({
  name: "cluster reports a dead node, keeps serving, and retains data across restarts",
  ignore: !linux,
  fn: async () => {
    const port = freePortRange(3);
    const args = ["--port", `${port}`];
    const dir = ClusterTool.tempDir();
    const tool = new ClusterTool("task", [...args, "--no-restart"], dir);
    let again: ClusterTool | undefined;
    try {
      await tool.prints("cluster ready");
      await tool.prints("status: n1 ready, n2 ready, n3 ready");
      for (const n of [0, 1, 2]) {
        assertStringIncludes(tool.output, `http://127.0.0.1:${port + n}  `);
      }
      assertEquals(tool.output.match(/^ {2}curl /gm)?.length, 3);
      assertStringIncludes(tool.output, `${tool.dataDir}/n2/node.log`);
      assertEquals(await put(port, "hello", "world"), 201);

      const [victim] = processesWith(`--data ${tool.dataDir}/n2 `);
      Deno.kill(victim.pid, "SIGKILL");
      await tool.prints("n2 died: killed by SIGKILL");
      await tool.prints("n2 ended");
      await until("a write succeeds", RUN_TIMEOUT_MS, async () => await put(port, "a", "1") < 300);

      Deno.kill(tool.runner().pid, "SIGINT");
      assertEquals((await tool.ended()).code, 0);
      again = new ClusterTool("task", args, dir);
      await again.prints("cluster ready");
      const response = await fetch(`http://127.0.0.1:${port + 1}/key/hello?raw`);
      assertEquals(await response.text(), "world");
      const [killed] = processesWith(`--data ${tool.dataDir}/n2 `);
      Deno.kill(killed.pid, "SIGKILL");
      await again.prints("restarting it");
      await until("n2 serves again", RUN_TIMEOUT_MS, async () => {
        const ready = await fetch(`http://127.0.0.1:${port + 1}/health/ready`).catch(() =>
          undefined
        );
        await ready?.body?.cancel();
        return ready?.status === 200;
      });
    } finally {
      await (again ?? tool).dispose();
    }
  },
});

Deno.test({
  name: "cluster reports a port in use and a locked directory in one line each; --fresh erases",
  ignore: !linux,
  fn: async () => {
    const port = freePortRange(1);
    let tool = new ClusterTool("task", ["--nodes", "1", "--port", `${port}`]);
    try {
      await tool.prints("cluster ready");
      const other = ClusterTool.tempDir();
      assertMatch(
        await refusal(["--nodes", "1", "--port", `${port}`], other),
        new RegExp(`^pontoon: port ${port} .* is in use`),
      );
      Deno.removeSync(other, { recursive: true });
      const elsewhere = ["--nodes", "1", "--port", `${freePortRange(1)}`];
      assertMatch(
        await refusal(elsewhere, tool.dir),
        RegExp(`is locked.*127.0.0.1:${port};.*--data`),
      );
      assertMatch(
        await refusal([...elsewhere, "--fresh"], tool.dir),
        /^pontoon: data directory \S+ is locked/,
      );
      assertEquals(await put(port, "still", "here"), 201);
      Deno.kill(tool.runner().pid, "SIGTERM");
      await tool.ended();
      tool = new ClusterTool("task", ["--nodes", "1", "--port", `${port}`, "--fresh"], tool.dir);
      await tool.prints("cluster ready");
      const response = await fetch(`http://127.0.0.1:${port}/key/still`);
      await response.body?.cancel();
      assertEquals(response.status, 404);
    } finally {
      await tool.dispose();
    }
  },
});

/** Runs `deno task cluster:add` or `cluster:remove`, and returns its exit code and output. */
async function member(dir: string, ...args: string[]): Promise<{ code: number; output: string }> {
  const [operation, ...rest] = args;
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["task", "--quiet", `cluster:${operation}`, ...rest, "--data", `${dir}/data`],
    cwd: ROOT,
    stdin: "null",
    env: { NO_COLOR: "1" },
  }).output();
  const decoder = new TextDecoder();
  return { code, output: decoder.decode(stdout) + decoder.decode(stderr) };
}

Deno.test({
  name:
    "cluster:add and cluster:remove print the moves, and the membership survives a move to other ports",
  ignore: !linux,
  fn: async () => {
    const port = freePortRange(8);
    const dir = ClusterTool.tempDir();
    const args = ["--port", `${port}`];
    assertMatch((await member(dir, "remove", "n1")).output, /^pontoon: no cluster is running in /);
    let tool = new ClusterTool("task", [...args, "--partitions", "4"], dir);
    try {
      await tool.prints("cluster ready");
      for (let i = 0; i < 20; i++) assertEquals(await put(port, `k${i}`, `v${i}`), 201);
      const added = await member(dir, "add");
      assertEquals(added.code, 0, added.output);
      assertMatch(added.output, /^n4 starts: /);
      assertMatch(added.output, /^partition \d: n\d -> n4, /m);
      assertMatch(added.output, /^n4 holds 3 of 12 replicas, 3 moves$/m);
      const removed = await member(dir, "remove", "n2");
      assertEquals(removed.code, 0, removed.output);
      assertMatch(removed.output, /^n2 was removed, \d+ moves; /m);
      assertEquals(processesWith(`--data ${tool.dataDir}/n2 `).length, 0);
      const unknown = await member(dir, "remove", "n2");
      assertEquals(
        [unknown.code, unknown.output],
        [1, "pontoon: unknown node n2; the nodes are n1, n3, n4\n"],
      );
      Deno.kill(tool.runner().pid, "SIGINT");
      assertEquals((await tool.ended()).code, 0);
      tool = new ClusterTool("task", ["--port", `${port + 4}`, "--partitions", "2"], dir);
      await tool.prints("status: n1 ready, n3 ready, n4 ready");
      await tool.prints("--partitions 2 has no effect, because the existing cluster has 4");
      for (let i = 0; i < 20; i++) {
        const response = await fetch(`http://127.0.0.1:${port + 7}/key/k${i}?raw`);
        assertEquals(await response.text(), `v${i}`);
      }
    } finally {
      await tool.dispose();
    }
  },
});

Deno.test({
  name: "cluster names the reason and the log of a node that cannot start",
  ignore: !linux,
  fn: async () => {
    const dir = ClusterTool.tempDir();
    const args = ["--nodes", "1", "--port", `${freePortRange(1)}`, "--token-file", `${dir}/none`];
    const tool = new ClusterTool("task", args, dir);
    try {
      const { output } = await tool.ended();
      const [, log] = output.match(/n1 could not start: .*--token-file .* \(log (.*)\)$/m)!;
      assertStringIncludes(Deno.readTextFileSync(log), "--token-file");
    } finally {
      await tool.dispose();
    }
  },
});

Deno.test({
  name: "a cluster with --token-file starts without a token, and cluster:add asks for one",
  ignore: !linux,
  fn: async () => {
    const port = freePortRange(2);
    const dir = ClusterTool.tempDir();
    const sha256 = createHash("sha256").update("secret").digest("hex");
    const tokens = [{ name: "ops", sha256, roles: ["admin"] }];
    Deno.writeTextFileSync(`${dir}/tokens.json`, JSON.stringify({ tokens }));
    const args = ["--nodes", "1", "--partitions", "1", "--token-file", `${dir}/tokens.json`];
    const tool = new ClusterTool("task", [...args, "--port", `${port}`], dir);
    try {
      await tool.prints("cluster ready");
      assertEquals(await put(port, "a", "1"), 401);
      assertMatch((await member(dir, "add")).output, /^pontoon: .*set PONTOON_TOKEN/);
      Deno.env.set("PONTOON_TOKEN", "secret");
      assertMatch((await member(dir, "add")).output, /^n2 holds 1 of 2 replicas/m);
    } finally {
      Deno.env.delete("PONTOON_TOKEN");
      await tool.dispose();
    }
  },
});

Deno.test({
  name:
    "--site delays a read replica's peers, also an added one, and --client-site the map's addresses",
  ignore: !linux,
  fn: async () => {
    const port = freePortRange(3);
    const flags = "--nodes 1 --partitions 1 --replicas 1 --site eu=60,50mbit --client-site eu";
    const tool = new ClusterTool("task", [...flags.split(" "), "--port", `${port}`]);
    const listMembers = async (port: number) => {
      const { members } = await (await fetch(`http://127.0.0.1:${port}/cluster`)).json();
      return Object.fromEntries(members.map((one) => [one.name, one]));
    };
    try {
      await tool.prints("cluster ready");
      assertMatch(
        tool.output,
        RegExp(`n2  http://127.0.0.1:${port + 1} .* site eu .60 ms, 50 Mbit`),
      );
      assertEquals((await member(tool.dir, "add")).code, 0);
      const { n1, n2, n3 } = await until("n2 has measured its peers", RUN_TIMEOUT_MS, async () => {
        const members = await listMembers(port + 1);
        return members.n1.roundTripMs >= 60 && members.n3?.roundTripMs >= 60 && members;
      });
      assert((await listMembers(port)).n2.roundTripMs >= 60);
      assertEquals([n2.zone, n2.http], ["eu", `127.0.0.1:${port + 1}`]);
      for (const { name, http } of [n1, n3]) {
        const startMs = performance.now();
        assertEquals((await (await fetch(`http://${http}/cluster`)).json()).name, name);
        assert(performance.now() - startMs >= 60, `${name} is near the client`);
      }
    } finally {
      await tool.dispose();
    }
  },
});

Deno.test("cluster reports an invalid flag in one line", async () => {
  const dir = ClusterTool.tempDir();
  assertMatch(await refusal(["--nodes", "0"], dir), /^pontoon: --nodes takes .* got 0$/);
  assertMatch(await refusal(["--bogus"], dir), /^pontoon: .*--bogus.*--help/);
  assert([...Deno.readDirSync(dir)].length === 0);
  Deno.removeSync(dir, { recursive: true });
});
