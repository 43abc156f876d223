// Checks that the SDK never reports outcome "none" for a call that had an effect.

import { assertEquals, assertRejects } from "@std/assert";
import { connect, PontoonError } from "../../src/client/mod.ts";
import { FakeCluster, Gate, problemResponse, VALUES_BY_PATH } from "./fake_cluster.ts";

const REJECTIONS = [
  [401, "unauthorized"],
  [403, "forbidden"],
  [409, "feature-level"],
  [413, "value-too-large"],
  [421, "misdirected"],
  [422, "idempotency-key-reused"],
];
const WRITES = {
  largeSet: (kv) => kv.set("a", VALUES_BY_PATH.get("separately")),
  set: (kv) => kv.set("a", "x"),
  delete: (kv) => kv.delete("a"),
  increment: (kv) => kv.increment("n"),
  commit: (kv) => kv.atomic().set("a", "x").commit(),
  clear: (kv) => kv.clear("a"),
  rateLimit: (kv) => kv.rateLimit("r", { limit: 5, windowMs: 1000 }),
  send: (kv) => kv.queue("q").send(1),
  batch: async (kv) => {
    throw (await kv.batch([{ op: "put", key: "a", value: 1 }]))[0].error;
  },
};

Deno.test("a rejected retry of a write whose response was lost is unknown", async () => {
  const cluster = new FakeCluster();
  const reported = [];
  await using kv = await cluster.connect({
    timeoutMs: 60_000,
    hooks: { onCall: ({ error }) => reported.push(error?.outcome) },
  });
  for (const [name, write] of Object.entries(WRITES)) {
    for (const [status, code] of REJECTIONS) {
      let attempts = 0;
      cluster.fate = () => attempts++ === 0 ? "after" : problemResponse(status, code);
      const error = await assertRejects(() => write(kv), PontoonError);
      assertEquals([error.code, error.status, error.outcome], [code, status, "unknown"], name);
    }
  }
  assertEquals(new Set(reported), new Set(["unknown"]));
  cluster.fate = () => problemResponse(401, "unauthorized");
  assertEquals((await assertRejects(() => kv.set("a", "x"), PontoonError)).outcome, "none");
});

Deno.test("close() waits for every round of a batch", async () => {
  const kv = await new FakeCluster().connect();
  const batch = kv.batch([
    { op: "put", key: "a", value: 1 },
    { op: "get", key: "a" },
    { op: "delete", key: "a" },
  ]);
  await kv.close();
  assertEquals((await batch).map(({ op }) => op), ["put", "get", "delete"]);
  const error = await assertRejects(() => kv.batch([{ op: "get", key: "a" }]), PontoonError);
  assertEquals([error.code, error.outcome], ["closed", "none"]);
});

for (const [canLeave, outcome] of [[true, "none"], [false, "unknown"]]) {
  Deno.test(`a failed lock attempt is ${outcome} if it can${canLeave ? "" : "not"} leave the wait queue`, async () => {
    for (const method of ["lock", "tryLock"]) {
      const cluster = new FakeCluster();
      await using holder = await cluster.connect();
      await using _lease = await holder.lock("l");
      await using kv = await cluster.connect();
      let requests = 0;
      cluster.fate = ({ target }) =>
        requests++ === 0 || canLeave && target === "/txn"
          ? undefined
          : problemResponse(401, "unauthorized");
      const error = await assertRejects(() => kv[method]("l"), PontoonError);
      cluster.fate = () => undefined;
      assertEquals([error.code, error.outcome], ["unauthorized", outcome], method);
      assertEquals(await holder.count("{lock/l}"), canLeave ? 1 : 2);
    }
  });
}

Deno.test("a receive that fails after moving a dead letter is unknown", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect();
  const queue = kv.queue("q", { maxAttempts: 1 });
  await queue.send("job");
  await (await queue.tryReceive()).giveBack();
  let hasMoved = false;
  cluster.fate = ({ target }) => {
    if (hasMoved) return problemResponse(401, "unauthorized");
    hasMoved = target === "/txn";
  };
  assertEquals((await assertRejects(() => queue.tryReceive(), PontoonError)).outcome, "unknown");
  cluster.fate = () => undefined;
  assertEquals((await queue.deadLetters()).length, 1);
});

/**
 * Serves the cluster map on kept-alive connections, and closes the connection on the first write. A
 * later write is rejected, as by another node behind a load balancer; with `dies`, it finds no listener.
 */
function startFlakyNode(dies) {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${listener.addr.port}`;
  const map = new FakeCluster(1).map();
  map.members[0].http = address;
  const sockets = new Set();
  let isListening = true;
  let writes = 0;
  const stopListening = () => {
    if (isListening) listener.close();
    isListening = false;
  };
  const serve = async (socket) => {
    const respond = (status, document) => {
      const body = JSON.stringify(document);
      const head = `HTTP/1.1 ${status} X\r\ncontent-length: ${body.length}\r\n\r\n`;
      return socket.write(new TextEncoder().encode(head + body));
    };
    const buffer = new Uint8Array(4096);
    for (let length; (length = await socket.read(buffer)) !== null;) {
      const text = new TextDecoder().decode(buffer.subarray(0, length));
      if (text.startsWith("GET")) await respond(200, map);
      else if (!/^(PUT|POST|DELETE) /.test(text)) continue;
      else if (writes++ > 0) await respond(503, { code: "no-leader", outcome: "none" });
      else {
        if (dies) stopListening();
        break;
      }
    }
    sockets.delete(socket);
    socket.close();
  };
  const accepting = (async () => {
    for await (const socket of listener) {
      sockets.add(socket);
      serve(socket).catch(() => {});
    }
  })();
  return {
    url: `http://${address}`,
    async [Symbol.asyncDispose]() {
      stopListening();
      await accepting;
      for (const socket of sockets) socket.close();
    },
  };
}

for (const dies of [true, false]) {
  Deno.test(`a write on a broken connection is unknown when a resend would be ${dies ? "refused" : "rejected"}`, async () => {
    for (const name of ["set", "delete", "commit"]) {
      await using node = startFlakyNode(dies);
      await using kv = await connect(node.url, { timeoutMs: 600 });
      const error = await assertRejects(() => WRITES[name](kv), PontoonError);
      assertEquals(error.outcome, "unknown", name);
    }
  });
}

Deno.test("a refused connection proves nothing with a custom fetch that may resend", async () => {
  await using node = startFlakyNode(true);
  await using kv = await connect(node.url, { timeoutMs: 600, fetch: (...args) => fetch(...args) });
  assertEquals((await assertRejects(() => kv.set("a", "x"), PontoonError)).outcome, "unknown");
});

Deno.test("a write that never finds a listener has outcome none", async () => {
  const node = startFlakyNode(true);
  await using kv = await connect(node.url, { timeoutMs: 600 });
  await assertRejects(() => kv.set("a", "x"), PontoonError);
  await node[Symbol.asyncDispose]();
  assertEquals((await assertRejects(() => kv.set("a", "x"), PontoonError)).outcome, "none");
});

Deno.test("a write that is aborted in flight is unknown, whatever the abort reason", async () => {
  const reasons = [
    // A lease's signal aborts with this error.
    new PontoonError("lost", { code: "lease-lost", outcome: "none", retryable: true }),
    Object.assign(new Error("another service is down"), { syscall: "connect" }),
  ];
  for (const value of VALUES_BY_PATH.values()) {
    for (const reason of reasons) {
      const cluster = new FakeCluster();
      await using kv = await cluster.connect({ timeoutMs: 60_000 });
      const controller = new AbortController();
      const gate = new Gate();
      cluster.fate = () => {
        queueMicrotask(() => controller.abort(reason));
        return gate.pass();
      };
      const { signal } = controller;
      const error = await assertRejects(() => kv.set("a", value, { signal }), PontoonError);
      assertEquals(error.outcome, "unknown", reason.message);
      gate.open();
    }
  }
});

Deno.test("a batched write is unknown if the resend that status 0 requests is rejected", async () => {
  const cluster = new FakeCluster();
  cluster.showsBatches = true;
  await using kv = await cluster.connect({ timeoutMs: 60_000 });
  cluster.fate = ({ target }) =>
    target === "/calls"
      ? new Response('{"line":0,"answers":[[0,0,0,null]]}\n')
      : problemResponse(401, "unauthorized");
  assertEquals((await assertRejects(() => kv.set("a", "x"), PontoonError)).outcome, "unknown");
});

Deno.test("a gateway's JSON error does not prove that a write had no effect", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ timeoutMs: 60_000 });
  for (const status of [429, 500, 502, 503, 504]) {
    let attempts = 0;
    cluster.fate = () =>
      attempts++ === 0
        ? Response.json({ code: "upstream_error" }, { status })
        : problemResponse(401, "unauthorized");
    const error = await assertRejects(() => kv.set("a", "x"), PontoonError);
    assertEquals(error.outcome, "unknown", `${status}`);
  }
});

Deno.test("a write is retried if a proxy replaces its response with a page", async () => {
  const cluster = new FakeCluster();
  await using kv = await cluster.connect({ timeoutMs: 60_000 });
  for (const [name, write] of Object.entries(WRITES)) {
    let attempts = 0;
    cluster.fate = () =>
      attempts++ === 0 ? new Response("<html>") : problemResponse(401, "unauthorized");
    assertEquals((await assertRejects(() => write(kv), PontoonError)).outcome, "unknown", name);
  }
});

Deno.test("a rejection proves nothing with a custom fetch that wraps Deno's", async () => {
  await using node = startFlakyNode(false);
  await using kv = await connect(node.url, { timeoutMs: 600, fetch: (...args) => fetch(...args) });
  assertEquals((await assertRejects(() => kv.set("a", "x"), PontoonError)).outcome, "unknown");
});

for (const [transport, isBrowser] of [["a browser", true], ["a declared fetch", false]]) {
  Deno.test(`a rejected write is unknown if ${transport} may have resent it`, async () => {
    for (const value of VALUES_BY_PATH.values()) {
      const cluster = new FakeCluster();
      if (isBrowser) globalThis.document = {};
      await using kv = await cluster.connect(isBrowser ? {} : { fetchMayResend: true })
        .finally(() => delete globalThis.document);
      const outcome = async (call) => (await assertRejects(call, PontoonError)).outcome;
      await kv.set("a", "x");
      // The first copy would have been rejected in the same way.
      assertEquals(await outcome(() => kv.increment("a")), "none");
      cluster.fate = () => problemResponse(413, "value-too-large");
      assertEquals(await outcome(() => kv.set("a", value)), "none");

      cluster.fate = () => problemResponse(401, "unauthorized");
      assertEquals(await outcome(() => kv.set("a", value)), "unknown");
      assertEquals(await outcome(() => kv.get("a")), "none");
      cluster.fate = () => problemResponse(409, "conflict");
      assertEquals(await outcome(() => kv.admin.drain("n1")), "unknown");
    }
  });
}
