// Tests replica selection in `kv recover`, with two scripted survivors of a five-node cluster.

import { assertEquals, assertMatch } from "@std/assert";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { BlockType, dumpBlocks, encodeBlock, encodeMetadata } from "../../src/backup/mod.ts";
import { encodeEnvelope, Store } from "../../src/store/mod.ts";
import { Folder, LoopbackCluster, seen } from "./backup/loopback_cluster.ts";
import { run } from "./terminal.ts";

/** An address with no listener. */
const NOWHERE = "127.0.0.1:1";
const NAMES = ["n1", "n2", "n3", "n4", "n5"];

interface Held {
  readonly term: number;
  readonly index: number;
  readonly health?: string;
  readonly leads?: boolean;
  /** A further key, whose value the replica cannot read. */
  readonly damaged?: string;
}

/** Starts a fake node with the given replicas. Each holds one key, the node's name. */
function survivor(
  name: string,
  held: Readonly<Record<number, Held>>,
  addresses: string[],
  edit = (view) => view,
) {
  const requested: string[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, (request) => {
    const { pathname, search } = new URL(request.url);
    const partition = Number(/partitions\/(\d+)\/copy/.exec(pathname)?.[1]);
    if (held[partition] === undefined) return Response.json(edit(viewOf(name, held, addresses)));
    requested.push(`${partition}${search.includes("leaderless=true") ? " leaderless" : ""}`);
    const store = new Store(undefined, NEWEST_LEVEL);
    const put = { kind: "put", key: name, value: new Uint8Array(1), contentType: "a/b" } as const;
    store.apply(1, encodeEnvelope({ timeMs: 5, command: put }));
    const source = { partition, nodeId: name, copy: "c", applied: 1, state: store.freeze() };
    const blocks = [...dumpBlocks(source, { want: "records" })].flatMap((one) => one ?? []);
    const { damaged: key } = held[partition];
    if (key !== undefined) {
      const payload = encodeMetadata({ key, isTransient: true });
      blocks.splice(1, 0, { ...blocks[0], type: BlockType.Damaged, payload });
    }
    const encoded = blocks.map((block, sequence) => encodeBlock({ ...block, sequence }));
    return new Response(new Blob(encoded).stream());
  });
  return { server, asked: requested, address: `127.0.0.1:${server.addr.port}` };
}

function viewOf(name: string, held: Readonly<Record<number, Held>>, addresses: string[]) {
  const slots = [[[0, 4096]], [[4096, 8192]], [[8192, 12288]], [[12288, 16384]]];
  return {
    clusterId: "c".repeat(32),
    nodeId: name,
    name,
    version: "0",
    epoch: 9,
    members: NAMES.map((one, i) => ({ nodeId: one, name: one, http: addresses[i] ?? NOWHERE })),
    partitions: Object.entries(held).map(([partition, { term, index, health, leads }]) => ({
      partition: Number(partition),
      health: health ?? "no-leader",
      last: { term, index },
      ...(leads ? { leaderNodeId: name } : {}),
    })),
    routing: slots.map((own, i) => ({ partition: i + 1, slots: own, replicas: NAMES })),
  };
}

Deno.test("recover picks the replica with the most up-to-date log and reports lost partitions", async () => {
  const addresses: string[] = [];
  const first = survivor("n1", {
    1: { term: 3, index: 10 },
    2: { term: 4, index: 20 },
    3: { term: 9, index: 99, health: "corrupt: x" },
    4: { term: 2, index: 5, leads: true, health: "ok" },
  }, addresses);
  const second = survivor("n2", {
    // The log is longer but has an older term, so its extra entries were never committed.
    1: { term: 2, index: 50 },
    2: { term: 4, index: 21 },
    // A move had just begun.
    3: { term: 0, index: 0 },
    4: { term: 2, index: 5, health: "ok" },
  }, addresses);
  addresses.push(first.address, second.address);
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-" });
  try {
    const file = `${dir}/left.kvb`;
    const command = ["recover", file, "--lost", "n3,n4,n5", "-e", first.address];
    const { code, out, err } = await run([...command, "-o", "json"]);
    assertEquals(code, 0, err);
    const { partitions, lostPartitions } = JSON.parse(out);
    assertEquals(partitions.map(({ from }: { from?: string }) => from), ["n1", "n2", undefined]);
    assertEquals(lostPartitions, [3]);
    assertEquals(first.asked.filter((one) => one !== "4"), ["1 leaderless"]);
    assertEquals(second.asked.filter((one) => one !== "4"), ["2 leaderless"]);
    assertMatch(err, /start a new cluster with empty data directories/);
    assertMatch((await run([...command, "--force"])).out, /partition 3: lost.* 25 % of all keys/);
  } finally {
    await Promise.all([first.server.shutdown(), second.server.shutdown()]);
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("recover stops at a damaged value, and --skip-damaged restores all other keys", async () => {
  using folder = new Folder();
  await using target = new LoopbackCluster("target");
  const addresses: string[] = [];
  const { server, address } = survivor(
    "n1",
    { 1: { term: 1, index: 1, damaged: "bad" } },
    addresses,
  );
  await using _ = server;
  addresses.push(address);
  const file = folder.file("left.kvb");
  const command = ["recover", file, "--lost", "n2,n3,n4,n5", "-e", address, "--into", target.url];
  const stopped = await run(command);
  assertMatch(stopped.err, /The value of bad is damaged.*--skip-damaged/);
  assertEquals([stopped.code, seen(target).size], [5, 0]);
  const { code, err } = await run([...command, "--force", "--skip-damaged"]);
  assertMatch(err, /left out with a damaged value: bad\n.*lacks 1 key/);
  assertEquals([code, [...seen(target).keys()]], [1, ["n1"]]);
  assertMatch((await run(["verify", file])).err, /left out with a damaged value: bad/);
});

Deno.test("recover leaves out and names the absent members without replicas, and ignores a stranger", async () => {
  using folder = new Folder();
  const addresses: string[] = [];
  const withReplicas = (view) => ({
    ...view,
    members: view.members.map((member, i) => ({ ...member, replicas: i % 2 === 0 ? 4 : 0 })),
  });
  const first = survivor("n1", { 1: { term: 1, index: 1 } }, addresses, withReplicas);
  // A node of another cluster has the address of n2.
  const stranger = survivor("x", { 1: { term: 9, index: 9 } }, addresses, (view) => (
    { ...view, clusterId: "d".repeat(32) }
  ));
  await using _first = first.server;
  await using _stranger = stranger.server;
  addresses.push(first.address, stranger.address);
  const recover = (...flags) =>
    run(["recover", folder.file("left.kvb"), "--force", "-e", first.address, "--lost", ...flags]);
  assertMatch((await recover("n3")).err, /n5 is unreachable/);
  const { code, out, err } = await recover("n3,n5");
  assertEquals(code, 0, err);
  assertMatch(out, /partition 1: from n1.*left out: n2, n4,/s);
  assertEquals(JSON.parse((await recover("n2,n3,n5", "-o", "json")).out).leftOut, ["n4"]);
});
