// Tests the HTTP routes of KV Connect: paths, metadata, error statuses and response memory.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { KV_CONNECT_WATCHES_MAX, READ_SIZE_BYTES_MAX } from "../../src/base/limits.ts";
import { ENTRY_SIZE_BYTES_MAX } from "../../src/kv_connect/databases.ts";
import { encodeVersionstamp } from "../../src/kv_connect/key_layout.ts";
import {
  atomicWriteOutput,
  checkFailureOutput,
  watchFrame,
} from "../../src/kv_connect/messages.ts";
import { MessageWriter } from "../../src/kv_connect/protobuf.ts";
import {
  KvConnectRoutes,
  parseDatabaseTag,
  parseKvConnectPath,
} from "../../src/kv_connect/routes.ts";
import { ResponseBudget } from "../../src/node/api/response_budget.ts";
import { failureOf } from "../http/fake_node.ts";
import { largeTest } from "../support/scale.ts";
import { flush, VirtualClock } from "../support/virtual_clock.ts";
import { ScriptedNode, unmet } from "./support.ts";
import { BufferBudget } from "../../src/node/buffer_budget.ts";
import { ConnectionBudget } from "../../src/node/connection_budget.ts";

const VERSIONS = '{"supportedVersions":[1,2,3]}';
const WATCH = new MessageWriter().bytes(1, new MessageWriter().latin1(1, "k").take()).take();

function encodeRead(limit) {
  const range = new MessageWriter().latin1(1, "a").latin1(2, "z").number(3, limit).take();
  return new MessageWriter().bytes(1, range).take();
}

/** Returns routes on a scripted node. A body that is an error fails to be read. */
function setUp({ node = new ScriptedNode(), ...options } = {}) {
  const clock = new VirtualClock();
  const budget = new ResponseBudget(clock, new BufferBudget(Infinity));
  const logged = [];
  const routes = new KvConnectRoutes({
    ...node.options,
    clock,
    responseBudget: budget,
    log: { log: (level, _, { event }) => logged.push(`${level}: ${event}`) },
    readBody({ body }) {
      if (body instanceof Error) throw body;
      return typeof body === "string" ? utf8Bytes(body) : body;
    },
    ...options,
  });
  const post = (path, body = "", headers = {}) => {
    const request = { body, headers: { get: (name) => headers[name] ?? null } };
    return routes.handle(request, node, { path: `/kv/${path}`, client: { name: "me" } });
  };
  return { node, clock, budget, logged, post };
}

async function assertText(promise, status, text) {
  const response = await promise;
  assertStringIncludes(await response.text(), text);
  assertEquals(
    [response.status, response.headers.get("content-type")],
    [status, "text/plain; charset=utf-8"],
  );
  assertEquals(response.headers.get("connection"), status === 408 ? "close" : null);
}

Deno.test("a path has a name, an optional consistency and one of three actions", () => {
  assertEquals(parseKvConnectPath("/kv/db"), { name: "db", action: "", isEventual: false });
  assertEquals(parseKvConnectPath("/kv/db:eventual/watch"), {
    name: "db",
    action: "watch",
    isEventual: true,
  });
  for (const path of ["/kvs", "/kv/db/other", "/kv/db/watch/more"]) {
    assertEquals(parseKvConnectPath(path), undefined);
  }
  assertEquals(["/kv/db:eventual", "/kv/a b", "/key"].map(parseDatabaseTag), [
    "{deno/db}",
    undefined,
    undefined,
  ]);
});

Deno.test("a malformed request gets a status that the client does not retry", async () => {
  const { post, logged } = setUp();
  const rows = [
    ["db/other", "", 404, "Unknown KV Connect path"],
    ["a b", "", 404, "A database name must"],
    ["db", "{", 400, "Expected"],
    ["db", '{"supportedVersions":"3"}', 400, "Expected"],
    ["db", '{"supportedVersions":[1]}', 400, "versions 3 and 2"],
    ["db/snapshot_read", Uint8Array.of(8), 400, "Cannot read message"],
    ["db/watch", "", 400, "at least one key"],
    ["db", Object.assign(new Error("slow"), { status: 408 }), 408, "slow"],
  ];
  for (const [path, body, status, text] of rows) await assertText(post(path, body), status, text);
  assertEquals(logged, []);
});

Deno.test("an internal error is logged, and reported as an unknown outcome", async () => {
  for (const status of [undefined, null, 500]) {
    const { post, logged } = setUp();
    await assertText(post("db", Object.assign(new Error(), { status })), 409, "outcome is unknown");
    assertEquals(logged, ["error: kv_connect.request_failed"]);
  }
});

Deno.test("the metadata has the best common version and echoes the token", async () => {
  const rows = [
    [VERSIONS, { authorization: "bearer  t" }, 3, "t"],
    ['{"supportedVersions":[2]}', {}, 2, "none"],
  ];
  for (const [body, headers, ...expected] of rows) {
    const { version, token } = await (await setUp().post("db", body, headers)).json();
    assertEquals([version, token], expected);
  }
});

Deno.test("an eventual endpoint is offered on request and by a read replica", async () => {
  const [plain, eventual] = ["/kv/db", "/kv/db:eventual"];
  const rows = [
    ["db", false, [plain]],
    ["db", true, [plain, eventual]],
    ["db:eventual", false, [
      eventual,
      eventual,
    ]],
  ];
  for (const [path, isReadReplica, urls] of rows) {
    const { post } = setUp({ node: Object.assign(new ScriptedNode(), { isReadReplica }) });
    const { endpoints } = await (await post(path, VERSIONS)).json();
    assertEquals(
      endpoints,
      urls.map((url, i) => ({ url, consistency: ["strong", "eventual"][i] })),
    );
  }
});

Deno.test("no metadata is issued for a database that cannot be opened", async () => {
  const { node, post } = setUp();
  node.readResponses.push(failureOf("no-leader"));
  await assertText(post("db", VERSIONS), 503, "no-leader");
});

Deno.test("a database ID from another cluster makes the client exchange metadata again", async () => {
  const { post } = setUp();
  const { databaseId } = await (await post("db", VERSIONS)).json();
  for (const name of ["x-denokv-database-id", "x-transaction-domain-id"]) {
    assertEquals((await post("db/snapshot_read", "", { [name]: databaseId })).status, 200);
    await assertText(post("db/snapshot_read", "", { [name]: "other" }), 401, "exchange metadata");
  }
});

Deno.test("an eventual endpoint reads locally, but writes through the leader", async () => {
  const { node, post } = setUp();
  node.results.push(undefined, unmet({ record: { value: "3 c" } }));
  assertEquals([...await (await post("db:eventual/snapshot_read")).bytes()], [0x20, 0, 0x40, 1]);
  for (const expected of [atomicWriteOutput(encodeVersionstamp(3, 9)), checkFailureOutput()]) {
    assertEquals(await (await post("db:eventual/atomic_write")).bytes(), expected);
  }
  assertEquals(node.reads.map(({ forward }) => forward), ["local-reads", "forward"]);
});

Deno.test("a watch or a read that may exceed a chunk needs memory from the budget", async () => {
  const wanted = [];
  const { post } = setUp({
    responseBudget: {
      connections: new ConnectionBudget(),
      maySendWhole: () => true,
      begin: (_, sizeBytes) => void wanted.push(sizeBytes),
    },
  });
  assertEquals((await post("db/snapshot_read", encodeRead(1))).status, 200);
  for (
    const [action, body] of [
      ["snapshot_read", encodeRead(2)],
      ["snapshot_read", encodeRead(9999)],
      ["watch", WATCH],
    ]
  ) {
    await assertText(post(`db/${action}`, body), 503, "too many large responses");
  }
  assertEquals(wanted, [2 * ENTRY_SIZE_BYTES_MAX, READ_SIZE_BYTES_MAX, ENTRY_SIZE_BYTES_MAX]);
});

Deno.test("a read or a watch that fails returns its memory", async () => {
  for (const [action, body] of [["snapshot_read", encodeRead(2)], ["watch", WATCH]]) {
    const { node, post, budget } = setUp();
    node.readResponses.push(failureOf("no-leader"));
    await assertText(post(`db/${action}`, body), 503, "no-leader");
    assertEquals(budget.sizeBytes, 0);
  }
});

Deno.test("a stopping node ends a watch cleanly", async () => {
  const { node, post, budget } = setUp();
  const reader = (await post("db/watch", WATCH)).body.getReader();
  assertEquals((await reader.read()).value, watchFrame([undefined]));
  for (const stop of node.stopListeners) stop();
  assertEquals(
    [(await reader.read()).done, node.stopListeners.size, budget.sizeBytes],
    [true, 0, 0],
  );
});

largeTest(
  "a node rejects a watch at its limit, and accepts one again after another ends",
  async () => {
    let endLast;
    const signal = { addEventListener: (_, listener) => endLast = listener };
    const { node, post } = setUp({
      responseBudget: {
        connections: new ConnectionBudget(),
        begin: () => ({ signal, countAs() {} }),
      },
    });
    let count = 0;
    const never = new Promise(() => {});
    node.readMany = () => (count++, never);
    for (let i = 0; i < KV_CONNECT_WATCHES_MAX; i++) post("db/watch", WATCH);
    await flush();
    await assertText(post("db/watch", WATCH), 503, "too many watches");
    endLast();
    post("db/watch", WATCH);
    await flush();
    assertEquals(count, KV_CONNECT_WATCHES_MAX + 1);
  },
);
