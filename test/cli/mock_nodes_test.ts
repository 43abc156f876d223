// Tests commands against nodes that are too old, that reject writes or whose clock estimate lags.

import { assertEquals, assertMatch } from "@std/assert";
import { fileURLToPath } from "node:url";
import { BlockType, encodeBlock, writeChanges } from "../../src/backup/mod.ts";
import { BytesWriter } from "../../src/base/codec.ts";
import { BackupSource } from "../../src/cli/backup/source.ts";
import { Context } from "../../src/cli/context.ts";
import type { Io } from "../../src/cli/io.ts";
import { connect } from "../../src/client/mod.ts";
import { problem } from "../../src/http/problem.ts";
import { Folder, LoopbackCluster, seen } from "./backup/loopback_cluster.ts";
import { run } from "./terminal.ts";

function serve(handle: (request: Request) => Response | Promise<Response>) {
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, handle);
  return { url: `127.0.0.1:${server.addr.port}`, [Symbol.asyncDispose]: () => server.shutdown() };
}

Deno.test("drain --check tells a node that is too old from one that must not be stopped", async () => {
  let respond = () => problem("no-such-route", "There is no such route");
  await using node = serve(() => respond());
  const old = await run(["drain", "--check", "-e", node.url]);
  assertEquals(old.code, 1);
  assertMatch(old.err, /is too old to say whether it may be stopped/);
  respond = () => Response.json({ stoppable: false, reason: "no majority" }, { status: 503 });
  const needed = await run(["drain", "--check", "-e", node.url]);
  assertEquals(needed.code, 5);
  assertMatch(needed.err, /should not be stopped now: no majority/);
});

Deno.test("a command that lacks a token says how to pass one", async () => {
  await using node = serve(() => problem("unauthorized", "A bearer token is required"));
  const { code, err } = await run(["get", "key", "-e", node.url]);
  assertEquals(code, 1);
  assertMatch(err, /token is required\nPass a valid token with --token-file or PONTOON_TOKEN/);
});

Deno.test("status shows the margins, and fails if a required one is missing", async () => {
  const limit = "without zone a, partition 1 would lose its majority";
  const view = {
    tolerates: { node: { failures: 1, limit: "…" }, zone: { failures: 0, limit } },
    brokenLinks: [{ between: ["n1", "n2"], isRelayed: true, forMs: 9000 }],
    stalledDisks: [],
    silent: ["n4"],
  };
  await using node = serve(({ url }) =>
    url.endsWith("/cluster/status") ? Response.json(view) : problem("no-such-route", "")
  );
  const status = (...args: string[]) => run(["status", ...args, "-e", node.url]);
  const { code, out } = await status("-o", "table", "--require", "node");
  assertEquals(code, 0);
  assertMatch(
    out,
    /^Tolerates +1 node, 0 zones\n[^]*no response from n4\nLinks +the link between n1 and n2 /,
  );
  const zone = await status("--require", "zone");
  assertEquals([zone.code, zone.err.includes(limit)], [5, true]);
  assertEquals((await status("--require", "host")).code, 5);
  Object.assign(view, { slowFollowers: ["n3"] });
  assertMatch((await status("-o", "table")).out, /\nLagging +n3 cannot keep up/);
  const belowReplication = { partitions: 8, voters: 3, replication: 5 };
  Object.assign(view, { dead: ["n4"], belowReplication });
  assertMatch(
    (await status("-o", "table")).out,
    /8 partitions are below the replication factor of 5.*\nMembers +all living.*\n +declared dead: n4/,
  );
  const reason = "n2 has no disk space for a replica of 90 MiB, and needs 41 MiB more";
  Object.assign(view, { unfitMoves: [{ partition: 3, reason, missingBytes: 42_000_000 }] });
  assertMatch((await status("-o", "table")).out, /\nMoves +partition 3 does not fit: n2 .* 41 MiB/);
  Object.assign(view, { narrowLinks: [{ name: "n1", to: ["n2", "n3"] }] });
  assertMatch(
    (await status("-o", "table")).out,
    /\n +the link from n1 to n2 and n3 was too narrow/,
  );
  const overloaded = [{ name: "n2", waiting: 840, delayMs: 1200, rejected: 7 }];
  Object.assign(view, { overloaded, slowCpus: ["n3"] });
  assertMatch(
    (await status("-o", "table")).out,
    /\nLoad +n2 is overloaded: 840 waiting, for about 1200 ms; 7 rejected.*\n +n3 is short of CPU/,
  );
  view.tolerates.node.failures = -1;
  assertEquals((await status()).code, 5);
});

Deno.test("status gives its verdict first at a terminal, and last in a pipe", async () => {
  const margin = { failures: 1, limit: "…" };
  const view = { tolerates: { node: margin }, brokenLinks: [], stalledDisks: [], silent: [] };
  await using node = serve(({ url }) =>
    url.endsWith("/cluster/status") ? Response.json(view) : problem("no-such-route", "")
  );
  const status = async (terminal) => (await run(["status", "-e", node.url], { terminal })).out;
  assertMatch(await status(true), /^Cluster +healthy/);
  assertMatch(await status(false), /^Tolerates[^]*\nCluster +healthy.*\n$/);
  view.silentReadReplicas = ["tokyo"];
  assertMatch(await status(true), /^Cluster +healthy[^]*no response from tokyo \(read replica\)/);
  view.silent.push("n3");
  view.pendingRebuilds = [{ from: "n3", to: ["n4"] }];
  assertMatch(await status(true), /^Cluster +degraded[^]*n4 can take .*\n.*kv member remove n3/);
  margin.failures = -1;
  assertMatch(await status(true), /^Cluster +unavailable/);
});

const findFixture = (name) => fileURLToPath(new URL(`../formats/v1/${name}`, import.meta.url));

Deno.test("commands that reach no node give the same message, with the address", async () => {
  const node = serve(() => new Response());
  await node[Symbol.asyncDispose]();
  for (const words of [["get", "a"], ["status"], ["restore", findFixture("backup.kvb")]]) {
    const { code, err } = await run([...words, "-e", node.url, "--timeout", "100ms"]);
    assertEquals(code, 5);
    assertMatch(
      err,
      RegExp(`kv: Cannot connect to ${node.url}: (connection refused|timed out)\n`),
    );
  }
});

Deno.test("a file that is no backup is named, with the command that reads it", async () => {
  assertMatch((await run(["verify", findFixture("expected.jsonl")])).err, /use kv import/);
  assertMatch((await run(["verify", findFixture("node.zst")])).err, /zstd -dc/);
});

Deno.test("drain --check --zone asks about all members of the zone", async () => {
  await using node = serve(({ url }) => {
    const zone = new URL(url).searchParams.get("zone");
    if (zone === "a&b") return Response.json({ stoppable: true, reason: "ok" });
    if (zone === "c") return Response.json({ stoppable: false, reason: "no" }, { status: 503 });
    return problem("unknown-member", `there is no member in zone ${zone}`);
  });
  const code = async (...args: string[]) => (await run(["drain", ...args, "-e", node.url])).code;
  const check = (zone: string) => code("--check", "--zone", zone);
  assertEquals([await check("a&b"), await check("c"), await check("d")], [0, 5, 3]);
  assertEquals(await code("--zone", "c"), 2);
});

Deno.test("import does not move its checkpoint past a write that failed", async () => {
  await using cluster = new LoopbackCluster("1".repeat(32));
  using folder = new Folder();
  const file = folder.file("keys.ndjson");
  // The list has no last part, so the import must delete it.
  const contentType = "application/x-redis-list+json";
  const lines = [
    { key: "list", value: '["a"]', encoding: "json", contentType, part: 1, more: true },
    { key: "plain", value: "b" },
  ];
  Deno.writeTextFileSync(file, lines.map((line) => JSON.stringify(line)).join("\n"));
  let hasRefused = false;
  cluster.cut = () => {
    if (hasRefused || !seen(cluster).has("list")) return undefined;
    hasRefused = true;
    return "refuse";
  };
  const command = ["import", file, "-e", cluster.url];
  assertMatch((await run(command)).err, /not here, not now/);
  const resumed = await run([...command, "--resume"]);
  assertEquals(resumed.code, 0, resumed.err);
  await using kv = await connect([cluster.url]);
  assertEquals([(await kv.get("list")).revision, (await kv.get("plain")).value], [0, "b"]);
});

Deno.test("changes from a follower whose time lags have at least the time of the last cut", async () => {
  await using cluster = new LoopbackCluster("1".repeat(32));
  const [partition] = cluster.node.partitions;
  const position = { revision: 1, subIndex: 0 };
  await using node = serve((request) => {
    const { pathname } = new URL(request.url);
    if (pathname === "/cluster/moment") {
      return Response.json({ partitions: [{ partition, applied: 1, timeMs: 90_000 }] });
    }
    if (!pathname.endsWith("/changes")) return Response.json(cluster.node.cluster());
    const writer = new BytesWriter();
    writeChanges(writer, { from: position, to: position, timeMs: 1000, wallMs: 0, events: [] });
    const payload = writer.take();
    return new Response(
      encodeBlock({ type: BlockType.Changes, partition, run: 0, sequence: 0, payload }),
    );
  });
  cluster.node.http = node.url;
  const io = { env: () => undefined, onSignal: () => () => {} } as unknown as Io;
  await using context = new Context(io, { endpoints: node.url });
  const source = new BackupSource(context);
  await source.map();
  await source.heads();
  assertEquals((await source.changes(partition, position)).timeMs, 90_000);
});
