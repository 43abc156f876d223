// Tests commands that one frontend forwards to another, also when requests or responses are lost.

import { assert, assertEquals, assertMatch } from "@std/assert";
import {
  REDIS_FORWARDED_SIZE_BYTES_MAX,
  REDIS_RECEIPTS_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { NOT_INTEGER, WRONG_TYPE } from "../../../src/redis/errors.ts";
import {
  decodeRequests,
  encodeRequest,
  encodeResponse,
  NOT_EXECUTED,
  TOO_LARGE_TO_FORWARD,
} from "../../../src/redis/forwarding/codec.ts";
import { executeForwarded } from "../../../src/redis/forwarding/receiver.ts";
import { CommandSender } from "../../../src/redis/forwarding/sender.ts";
import { DECLINED } from "../../../src/redis/speculation/speculative_command.ts";
import { EncodedReply, ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { failureOf } from "../../http/fake_node.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { createClient, sizedReply, spy } from "../doubles.ts";
import { toCommand, writing } from "../keyspace/fake_keyspace.ts";
import { openContext } from "../pipeline/pipeline_driver.ts";

const LOST = failureOf("timeout", "unknown");
const losesResponse = async (deliver) => (await deliver(), LOST);
const declines = () => respond({ failure: failureOf("unavailable") });

function respond(head: object, reply = "") {
  return { ok: true, bytes: encodeResponse({ head, reply }) };
}

function show(attempt) {
  if (!attempt.ok) return attempt;
  const { reply } = attempt;
  return reply instanceof EncodedReply ? reply.text.replaceAll("\r\n", " ").trim() : reply;
}

/** Forwards from a new client. Each of `faults` carries one request, in place of the network. */
async function openForwarding(handlers = {}, ...faults) {
  const opened = await openContext(handlers);
  const { context, clock } = opened;
  // The clock skips only the shortest timers, and so the pause between two attempts too.
  const setTimer = clock.setTimer.bind(clock);
  clock.setTimer = (delayMs, callback) => setTimer(delayMs <= 10 ? 1 : delayMs, callback);
  const { client, pushes } = createClient();
  const requests = [];
  const ask = async (_, request, { timeoutMs }) => {
    requests.push({ request, timeoutMs });
    const deliver = async () => ({ ok: true, bytes: await executeForwarded(context, request) });
    return await (faults.shift() ?? deliver)(deliver);
  };
  const random = new SeededRandom(2);
  const sender = new CommandSender({ forwarder: { ask }, random, requestTimeoutMs: 100 });
  const toOutgoing = (line, more = {}, database = 0) => {
    const words = Array.isArray(line) ? line : line.split(" ");
    return { key: "k", forwardable: { call: { client, context, words, database }, ...more } };
  };
  const run = async (...rest) => show(await sender.run(toOutgoing(...rest), () => {}));
  const offload = async (...lines) =>
    (await sender.offload(lines.map((line) => toOutgoing(line)))).map(show);
  return { ...opened, client, pushes, requests, faults, sender, run, offload };
}

Deno.test("a forwarded command runs with its client's protocol, database and principal", async () => {
  const seen = spy(toCommand("", () => 1));
  const { run, client, node } = await openForwarding({ probe: { speculate: seen } });
  const principal = { name: "app", roles: new Set(["read", "write"]) };
  Object.assign(client, { resp: 3, principal });
  assertEquals(
    [await run("set k v", {}, 2), await run("get k"), await run("probe")],
    ["+OK", "_", ":1"],
  );
  assertEquals(node.store.get("redis-select-2/k").value, "v");
  assertEquals(seen.calls[0][0].client.principal, principal);
});

Deno.test("a forwarded command may fail before it runs", async () => {
  const { run } = await openForwarding();
  assertEquals(await run("incrby k x"), new ErrorReply(NOT_INTEGER));
});

Deno.test("a transaction carries its watched keys and local replies, whose effects follow its commit", async () => {
  const { run, toQueued } = await openForwarding();
  const after = spy();
  const queued = toQueued("client id", "rpush l a");
  const exec = (watched) =>
    run("exec", { queued, watched: new Map(watched), local: [{ reply: 77, after }, undefined] });
  assertEquals([await exec([["w", { revision: 5 }]]), after.calls.length], ["*-1", 0]);
  assertEquals([await exec([]), after.calls.length], ["*2 :77 :1", 1]);
});

Deno.test("a long command is sent once more, with more time", async () => {
  const isLong = () => respond({ isLong: true });
  const { run, requests } = await openForwarding({}, isLong, () => respond({}, ":1\r\n"));
  assertEquals(await run("lpop k"), ":1");
  assertEquals(requests.map(({ request }) => decodeRequests(request).head.isBrief), [true, false]);
  assert(requests[1].timeoutMs > 100 * requests[0].timeoutMs);
});

Deno.test("a request or a reply above the forwarding limit has no effect", async () => {
  const reply = sizedReply(REDIS_FORWARDED_SIZE_BYTES_MAX + 1);
  const execute = (txn) => (writing().execute(txn), reply);
  const { run, offload, node } = await openForwarding({
    large: { speculate: () => ({ keys: ["k"], execute }) },
  });
  for (const line of ["large", `set k ${"x".repeat(REDIS_FORWARDED_SIZE_BYTES_MAX)}`]) {
    assertEquals([await run(line), await offload(line)], [TOO_LARGE_TO_FORWARD, [DECLINED]]);
  }
  assertEquals(node.store.get("k"), undefined);
});

Deno.test("a blocking command makes one attempt, returns its resolved arguments, and is returned on an error if offloaded", async () => {
  const { run, offload } = await openForwarding();
  const noteWords = spy();
  await run("xadd k 1-1 f v");
  assertEquals(await run("xread block 0 streams k $", { noteWords }), "*-1");
  assertEquals(noteWords.calls[0][0].at(-1), "1-1");
  assertEquals(
    [await run("blpop k 0"), await offload("blpop k 0")],
    [new ErrorReply(WRONG_TYPE), [
      DECLINED,
    ]],
  );
});

Deno.test("commands whose response is lost get their replies from their receipts", async () => {
  const { offload } = await openForwarding({}, losesResponse);
  assertEquals(await offload("lpop k", "rpush k a b", "lpop k"), ["$-1", ":2", "$1 a"]);
  assertEquals(await offload("lpop k", "lpop k"), ["$1 b", "$-1"]);
});

Deno.test("a command that arrives after its sender has given it up never commits", async () => {
  let deliverLate;
  const { offload } = await openForwarding({}, (deliver) => (deliverLate = deliver, LOST));
  assertEquals(await offload("rpush k a", "rpush k b"), [DECLINED, DECLINED]);
  await deliverLate();
  assertEquals(await offload("rpush k c"), [":1"]);
  // The later command has acknowledged the void receipts, which are then dropped.
  await deliverLate();
  assertEquals(await offload("rpush k d"), [":2"]);
});

Deno.test("a command that only the leader can commit is sent again until it has a result", async () => {
  const { run } = await openForwarding({}, declines, () => LOST, declines, losesResponse);
  assertEquals([await run("rpush k a"), await run("llen k")], [":1", ":1"]);
});

Deno.test("the messages of a command whose response is lost are published once", async () => {
  const { offload, context, client, pushes } = await openForwarding({}, losesResponse);
  context.channels.subscribe(client, "channel", "news");
  const script = "redis.call('PUBLISH', 'news', redis.call('INCR', KEYS[1]))";
  for (let i = 0; i < 2; i++) await offload(["eval", script, "1", "k"]);
  assertEquals(pushes.map((push) => String(push.items ?? push).at(-1)), ["1", "2"]);
});

Deno.test("the outcome stays unknown while the partition does not respond", async () => {
  const silent = await openForwarding({}, losesResponse);
  silent.context.dispatcher.submitAsNode = () => Promise.resolve(failureOf("no-leader"));
  assertEquals(await silent.offload("rpush k a"), [LOST]);
});

Deno.test("a reply that is too large for a receipt stays on its node, or else is sent only once", async () => {
  const reply = sizedReply(REDIS_RECEIPTS_SIZE_BYTES_MAX + 1);
  const execute = (txn) => (writing().execute(txn), reply);
  const handlers = { large: { speculate: () => ({ keys: ["k"], execute }) } };
  const { run, offload, faults } = await openForwarding(handlers);
  assertEquals(await offload("large"), [DECLINED]);
  faults.push(declines);
  assert((await run("large")).length >= REDIS_RECEIPTS_SIZE_BYTES_MAX / 2);
  faults.push(declines, losesResponse);
  const { outcome, detail } = await run("large");
  assertEquals(outcome, "unknown");
  assertMatch(detail, /too large/);
});

Deno.test("a stopping server finishes the commands of other nodes, and declines further ones", async () => {
  const gate = Promise.withResolvers();
  const handlers = { slow: { speculate: () => gate.promise } };
  const { server, node, offload, faults, requests } = await openForwarding(handlers);
  const viaServer = async () => (
    { ok: true, bytes: await server.executeForwarded(requests.at(-1).request) }
  );
  faults.push(viaServer, viaServer);
  const running = offload("slow");
  const stopped = server.stop(5000).then(() => node.store.get("k") !== undefined);
  assertEquals(await offload("rpush k a"), [DECLINED]);
  gate.resolve(writing());
  assertEquals([await running, await stopped], [["$2 OK"], true]);
});

Deno.test("an older leader declines a request to collect garbage, without an internal error", async () => {
  const { sender, context, faults, requests } = await openForwarding();
  faults.push(async () => {
    const { head, ...rest } = decodeRequests(requests.at(-1).request);
    const understood = encodeRequest({ head: { ...head, untidy: undefined }, ...rest });
    return { ok: true, bytes: await executeForwarded(context, understood) };
  });
  assertEquals(await sender.requestCollection(1, "k"), respond({ failure: NOT_EXECUTED }));
});
