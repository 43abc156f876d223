// Tests handshake authentication, version negotiation and the reasons reported for rejections.

import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { FrameType } from "../../src/transport/frame.ts";
import { FrameWriter } from "../../src/transport/frame_writer.ts";
import type { ProtocolVersions } from "../../src/transport/parameters.ts";
import { type NodeSettings, TestBench, type TestNode } from "./harness.ts";

/** Asserts that node "b" cannot link to node "a", and returns the reason that each side logged. */
async function refusal(dialler: NodeSettings, acceptor: NodeSettings) {
  const bench = new TestBench(1);
  const a = await bench.node("a", acceptor);
  const b = await bench.node("b", dialler);
  b.transport.setPeers([{ nodeId: "a", address: a.address }]);
  await bench.scheduler.runFor(3000);
  assertEquals(b.transport.isUp("a"), false);
  assertEquals(a.transport.isInboundUp("b"), false);
  assertEquals(a.events, []);
  const failures = b.log.of("cannot link to peer");
  assert(failures.length >= 2, "the dialler must keep retrying");
  assertEquals(
    failures.filter(({ level }) => level === "warn").length,
    1,
    "the dialler must warn only once",
  );
  return {
    atDialler: String(failures[0].fields.reason),
    atAcceptor: String(a.log.of("peer connection refused")[0]?.fields.reason ?? ""),
  };
}

Deno.test("a node from another cluster is rejected and both sides log the reason", async () => {
  const { atDialler, atAcceptor } = await refusal({ clusterId: "x" }, { clusterId: "y" });
  for (const text of [atDialler, atAcceptor]) {
    assertStringIncludes(text, `"y"`);
    assertStringIncludes(text, `"x"`);
  }
});

Deno.test("a wrong, missing or unexpected secret is rejected", async () => {
  for (const [dialler, acceptor] of [["x", "y"], ["", "y"], ["x", ""]]) {
    const { atDialler, atAcceptor } = await refusal({ secret: dialler }, { secret: acceptor });
    assertStringIncludes(atDialler, "secret");
    assertStringIncludes(atAcceptor, "rejected by the peer (secret)");
  }
});

Deno.test("nodes in adjacent steps of a rotation of the secret link", async () => {
  for (const secrets of [["old", "old,new"], ["old,new", "new,old"], ["new,old", "new"]]) {
    const bench = new TestBench(2);
    const nodes = [];
    for (const secret of secrets) nodes.push(await bench.node(`n${nodes.length}`, { secret }));
    bench.introduce(nodes);
    await bench.linked(nodes);
  }
  assertStringIncludes((await refusal({ secret: "x,y" }, { secret: "z,w" })).atDialler, "secret");
});

Deno.test("nodes link when neither has a secret", async () => {
  const bench = new TestBench(2);
  const nodes = [await bench.node("a", { secret: "" }), await bench.node("b", { secret: "" })];
  bench.introduce(nodes);
  await bench.linked(nodes);
});

Deno.test("a node cannot link in either direction until it is in a cluster", async () => {
  assertStringIncludes((await refusal({ clusterId: "" }, {})).atDialler, "no cluster yet");
  assertStringIncludes((await refusal({}, { clusterId: "" })).atDialler, "no cluster yet");
  const bench = new TestBench(3);
  const a = await bench.node("a");
  const b = await bench.node("b", { clusterId: "" });
  bench.introduce([a, b]);
  await bench.scheduler.runFor(500);
  b.clusterId = "c1";
  await bench.linked([a, b]);
});

Deno.test("a link to the wrong node is rejected and the error names that node", async () => {
  const { atDialler } = await refusal({}, { nodeId: "other" });
  assertStringIncludes(atDialler, "other");
});

Deno.test("a node that dials its own address for another node rejects the link", async () => {
  const bench = new TestBench(4);
  const a = await bench.node("a");
  a.transport.setPeers([{ nodeId: "b", address: a.address }, { nodeId: "a", address: a.address }]);
  await bench.scheduler.runFor(1000);
  assertEquals(a.events, []);
  assertStringIncludes(String(a.log.of("cannot link to peer")[0].fields.reason), "not b");
});

/** Sends raw frames to a new node and returns the rejection reason that it logged. */
async function sendRaw(frames: (out: FrameWriter) => void): Promise<string> {
  const bench = new TestBench(5);
  const a = await bench.node("a");
  const b = await bench.node("b");
  const connection = await bench.scheduler.settle(b.network.dial(a.address, 100));
  const out = new FrameWriter();
  frames(out);
  connection.write(out.view().slice()).catch(() => {});
  const reply: number[] = [];
  const into = new Uint8Array(1000);
  const ended = (async () => {
    for (let got = await connection.read(into); got !== null; got = await connection.read(into)) {
      reply.push(...into.subarray(0, got));
    }
  })();
  await bench.scheduler.settle(ended.catch(() => {}));
  const lines = a.log.of("peer connection refused");
  assertEquals(lines.length, 1);
  if (reply.length > 0) assertEquals(reply[4], FrameType.Refuse);
  return String(lines[0].fields.reason);
}

Deno.test("an unsupported protocol version is reported without parsing the rest of HELLO", async () => {
  const reason = await sendRaw((out) => {
    out.open(FrameType.Hello);
    out.payload.u32(0x504e544e).u16(99).raw(new Uint8Array(77).fill(0xab));
    out.complete();
  });
  assertStringIncludes(reason, "version 99");
  assertStringIncludes(reason, `${NEWEST_LEVEL}`);
});

/** Returns the protocol version of each link that the node has logged. */
function linkedBy(node: TestNode): unknown[] {
  return node.log.of("peer link up").map(({ fields }) => fields.version);
}

const THIS: ProtocolVersions = { oldest: 4, newest: 4 };
const PREVIOUS: ProtocolVersions = { oldest: 2, newest: 3 };
const NEXT: ProtocolVersions = { oldest: 4, newest: 5 };

Deno.test("nodes of adjacent versions negotiate their newest common version in both directions", async () => {
  const bench = new TestBench(6);
  const a = await bench.node("a", { protocol: { oldest: 3, newest: 4 } });
  const b = await bench.node("b", { protocol: PREVIOUS });
  const c = await bench.node("c", { protocol: THIS });
  a.transport.setPeers([b, c].map(({ name, address }) => ({ nodeId: name, address })));
  b.transport.setPeers([{ nodeId: "a", address: a.address }]);
  c.transport.setPeers([{ nodeId: "a", address: a.address }]);
  await bench.linked([a, b]);
  await bench.linked([a, c]);
  assertEquals([linkedBy(a).toSorted(), linkedBy(b), linkedBy(c)], [[3, 4], [3], [4]]);
  assertEquals(
    a.log.of("cannot link to peer"),
    [],
    "version negotiation must not be logged as a failure",
  );
  a.sendMark("b", 17);
  b.sendMark("a", 18);
  await bench.scheduler.runFor(100);
  assertEquals([b.marksFrom("a"), a.marksFrom("b")], [[17], [18]]);
  const reply = b.transport.callAddress(c.address, Uint8Array.of(7), 1000);
  await bench.scheduler.settle(reply.catch(() => {}));
  await assertRejects(() => reply, Error, "version 2", "no common version");
  const call = a.transport.callAddress(b.address, Uint8Array.of(7), 1000);
  assertEquals(await bench.scheduler.settle(call), Uint8Array.of(8));
});

Deno.test("a link uses the newer version after the peer is upgraded", async () => {
  const bench = new TestBench(7);
  const a = await bench.node("a", { protocol: NEXT });
  const b = await bench.node("b", { protocol: THIS });
  bench.introduce([a, b]);
  await bench.linked([a, b]);
  assertEquals([linkedBy(a), linkedBy(b)], [[4], [4]]);
  b.incarnation.kill();
  await bench.scheduler.runUntil("the link to b is down", 5000, () => !a.transport.isUp("b"));
  const again = await bench.node("b", { protocol: NEXT });
  again.transport.setPeers([{ nodeId: "a", address: a.address }]);
  await bench.linked([a, again]);
  assertEquals([linkedBy(a), linkedBy(again)], [[4, 5], [5]]);
});

Deno.test("nodes without a common version fail to link and both log the versions", async () => {
  for (const [dialler, acceptor] of [[PREVIOUS, NEXT], [NEXT, PREVIOUS]]) {
    const { atDialler, atAcceptor } = await refusal({ protocol: dialler }, { protocol: acceptor });
    // The acceptor first logs the dialler's newest version. The dialler logs only its last attempt.
    assertStringIncludes(atAcceptor, `version ${dialler.newest}`);
    assertStringIncludes(atDialler, `version ${dialler.oldest}`);
    for (const text of [atDialler, atAcceptor]) {
      assertStringIncludes(text, `versions ${acceptor.oldest} to ${acceptor.newest}`);
    }
  }
});

Deno.test("connections that use another protocol are rejected", async () => {
  const http = new TextEncoder().encode("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  assertStringIncludes(await sendRaw((out) => out.payload.raw(http)), "damaged frame header");
  for (
    const tls of [
      Uint8Array.of(0x16, 3, 1, 0, 40, ...Array(40).fill(1)),
      Uint8Array.of(0x15, 3, 3, 0, 2, 2, 50),
    ]
  ) {
    assertStringIncludes(await sendRaw((out) => out.payload.raw(tls)), "the peer uses TLS");
  }
  assertStringIncludes(
    await sendRaw((out) => out.append(FrameType.Hello, new Uint8Array(60))),
    "magic",
  );
  assertStringIncludes(
    await sendRaw((out) => out.append(FrameType.Raft, new Uint8Array(60))),
    "unexpected frame",
  );
  assertStringIncludes(
    await sendRaw((out) => out.append(FrameType.Hello, new Uint8Array(60_000))),
    "oversized",
  );
});

Deno.test("a replayed handshake proof is rejected", async () => {
  const bench = new TestBench(6, { splitChance: 0 });
  const a = await bench.node("a");
  const b = await bench.node("b");
  const recorded: Uint8Array[] = [];
  const dial = b.network.dial;
  (b.network as { dial: typeof dial }).dial = async (address, timeoutMs) => {
    const connection = await dial(address, timeoutMs);
    return {
      remote: connection.remote,
      read: (into) => connection.read(into),
      close: () => connection.close(),
      write: (bytes) => {
        recorded.push(bytes.slice());
        return connection.write(bytes);
      },
    };
  };
  b.transport.setPeers([{ nodeId: "a", address: a.address }]);
  await bench.scheduler.runUntil("the link", 100, () => b.transport.isUp("a"));
  b.incarnation.kill();
  const c = await bench.node("c", { secret: "unknown" });
  const connection = await bench.scheduler.settle(c.network.dial(a.address, 100));
  for (const bytes of recorded.slice(0, 2)) {
    await bench.scheduler.settle(connection.write(bytes));
    await bench.scheduler.runFor(5);
  }
  await bench.scheduler.runFor(100);
  const [line] = a.log.of("peer connection refused");
  assertEquals(line.fields.code, "secret");
});

Deno.test("repeated rejections are logged as one warning per minute with a count", async () => {
  const bench = new TestBench(5);
  const a = await bench.node("a", { secret: "x" });
  const b = await bench.node("b", { secret: "y" });
  b.transport.setPeers([{ nodeId: "a", address: a.address }]);
  await bench.scheduler.runFor(59_000);
  const loud = () => a.log.of("peer connection refused").filter(({ level }) => level === "warn");
  assertEquals(loud().length, 1);
  await bench.scheduler.runFor(61_000);
  assertEquals(loud().length, 2);
  assert(Number(loud()[1].fields.repeated) > 10, JSON.stringify(loud()[1]));
});
