// Tests the requests and responses of commands that are forwarded to a leader.

import { assertEquals } from "@std/assert";
import { BytesReader, BytesWriter } from "../../../src/base/codec.ts";
import {
  REDIS_FORWARDED_SIZE_BYTES_MAX,
  REDIS_LONG_TOTAL_MS_MAX,
} from "../../../src/base/limits.ts";
import { NOT_INTEGER, WRONG_TYPE } from "../../../src/redis/errors.ts";
import { TOO_LARGE_TO_FORWARD } from "../../../src/redis/scheduling/forwarded_limits.ts";
import {
  executeForwarded,
  forwardCommand,
  RETURNED,
} from "../../../src/redis/scheduling/forwarding.ts";
import { DECLINED } from "../../../src/redis/speculation/speculative_command.ts";
import { EncodedReply, ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { failureOf } from "../../http/fake_node.ts";
import { asyncSpy, createClient, sizedReply, spy } from "../doubles.ts";
import { toCommand } from "../keyspace/fake_keyspace.ts";
import { openContext } from "../pipeline/pipeline_driver.ts";

function toResponse(head: object, text = "") {
  const json = JSON.stringify(head);
  return { ok: true, bytes: new BytesWriter(64).u32(json.length).latin1(json).latin1(text).take() };
}

function parseHead(bytes: Uint8Array) {
  const reader = new BytesReader(bytes);
  return JSON.parse(reader.latin1(reader.u32()));
}

/** Forwards from a new client to a context with these handlers, unless `responses` are given. */
async function openForwarding(handlers = {}, ...responses: unknown[]) {
  const opened = await openContext(handlers);
  const { context } = opened;
  const { client } = createClient();
  const deliver = async (_, request) => ({
    ok: true,
    bytes: await executeForwarded(context, request),
  });
  const ask = asyncSpy(...responses, deliver);
  const forward = async (line: string, more = {}, database = 0) => {
    const call = { client, context, words: line.split(" "), database };
    const result = await forwardCommand({ ask }, 7, { call, ...more }, 100);
    return result.ok ? result.reply : result;
  };
  return { ...opened, client, ask, forward };
}

Deno.test("a forwarded command runs with its client's protocol, database and principal", async () => {
  const seen = spy(1);
  const { forward, client, node } = await openForwarding({ probe: { steps: seen } });
  const principal = { name: "app", roles: new Set(["read", "write"]) };
  Object.assign(client, { resp: 3, principal });
  assertEquals(await forward("set k v", {}, 2), new EncodedReply("+OK\r\n", false));
  assertEquals([await forward("get k"), node.store.get("redis-select-2/k").value], [
    new EncodedReply("_\r\n", true),
    "v",
  ]);
  for (const isOptional of [undefined, true]) await forward("probe", { isOptional });
  assertEquals(
    seen.calls.map((
      [{ client }],
    ) => [client.principal, client.isForwarded, client.isOffloaded, client.mustBeBrief]),
    [[principal, true, false, true], [principal, true, true, true]],
  );
});

Deno.test("a forwarded command may have no keys, and may fail before it runs", async () => {
  const { forward } = await openForwarding({
    keyless: { speculate: () => toCommand("", () => 5) },
  });
  assertEquals([await forward("keyless"), await forward("incrby k x")], [
    new EncodedReply(":5\r\n", false),
    new ErrorReply(NOT_INTEGER),
  ]);
});

Deno.test("a transaction carries its watched keys and local replies, whose effects follow its commit", async () => {
  const { forward, toQueued, ask } = await openForwarding();
  const after = spy();
  const queued = toQueued("client id", "rpush l a");
  const exec = (watched, local) => forward("exec", { queued, watched: new Map(watched), local });
  assertEquals(
    await exec([["w", { revision: 5 }]], [{ reply: 77, after }, undefined]),
    new EncodedReply("*-1\r\n", true),
  );
  assertEquals(after.calls.length, 0);
  assertEquals([await exec([], [{ reply: 77, after }, undefined]), after.calls.length], [
    new EncodedReply("*2\r\n:77\r\n:1\r\n", false),
    1,
  ]);
  await exec([], [undefined, undefined]);
  assertEquals(ask.calls.map(([, request]) => parseHead(request).replies), [[":77\r\n", null], [
    ":77\r\n",
    null,
  ], undefined]);
});

Deno.test("an error or a failure of the leader is passed on, without local effects", async () => {
  const timeout = failureOf("timeout");
  for (
    const [response, expected] of [
      [timeout, timeout],
      [toResponse({ failure: timeout }), timeout],
      [toResponse({ error: "ERR x" }), new ErrorReply("ERR x")],
    ]
  ) {
    const [{ forward }, after, noteWords] = [await openForwarding({}, response), spy(), spy()];
    assertEquals([
      await forward("exec", { local: [{ reply: 1, after }], noteWords }),
      after.calls,
      noteWords.calls,
    ], [expected, [], []]);
  }
});

Deno.test("a long command is sent once more, with the timeout of a long request", async () => {
  const { forward, ask } = await openForwarding(
    {},
    toResponse({ isLong: true }),
    toResponse({}, ":1\r\n"),
  );
  assertEquals(await forward("lpop k"), new EncodedReply(":1\r\n", false));
  assertEquals(
    ask.calls.map(([, request, { timeoutMs }]) => [parseHead(request).isBrief, timeoutMs]),
    [[true, 100], [false, REDIS_LONG_TOTAL_MS_MAX + 200]],
  );
});

Deno.test("a request may fill the forwarding limit, and a larger one stays on its node", async () => {
  const { forward, ask } = await openForwarding({}, ...Array(3).fill(failureOf("timeout")));
  await forward("echo ");
  const roomBytes = REDIS_FORWARDED_SIZE_BYTES_MAX - ask.calls[0][1].length;
  assertEquals(await forward(`echo ${"x".repeat(roomBytes)}`), failureOf("timeout"));
  const line = `echo ${"x".repeat(roomBytes + 1)}`;
  assertEquals([await forward(line), await forward(line, { isOptional: true })], [
    TOO_LARGE_TO_FORWARD,
    RETURNED,
  ]);
});

Deno.test("the leader reports a declined command, a failure and an oversized reply", async () => {
  const { forward, context } = await openForwarding();
  for (
    const [result, expected] of [
      [{ ok: true, reply: DECLINED }, RETURNED],
      [failureOf("timeout"), failureOf("timeout")],
      [{ ok: true, reply: sizedReply(REDIS_FORWARDED_SIZE_BYTES_MAX + 1) }, TOO_LARGE_TO_FORWARD],
    ]
  ) {
    context.speculate = asyncSpy(result);
    assertEquals(await forward("lpop k"), expected);
  }
});

Deno.test("a blocking command makes one attempt, returns its resolved arguments, and is returned on an error if offloaded", async () => {
  const { forward, context } = await openForwarding();
  const noteWords = spy();
  await forward("xadd s 1-1 f v");
  assertEquals(
    await forward("xread block 0 streams s $", { noteWords }),
    new EncodedReply("*-1\r\n", true),
  );
  assertEquals(noteWords.calls[0][0].at(-1), "1-1");
  assertEquals([await forward("blpop s 0"), await forward("blpop s 0", { isOptional: true })], [
    new ErrorReply(WRONG_TYPE),
    RETURNED,
  ]);
  context.speculate = asyncSpy(failureOf("timeout"));
  assertEquals(await forward("blpop s 0", { isOptional: true }), failureOf("timeout"));
});
