// Tests of the clients that a user's workload opens: their life cycle, errors and forgotten calls.

import { assert, assertEquals, assertRejects } from "@std/assert";
import { isRefusal } from "../../chaos/check/success_rate.ts";
import { InputStream } from "../../chaos/workloads/module/input_stream.ts";
import { OwnClients } from "../../chaos/workloads/module/own_clients.ts";

const TARGET = { name: "n1", address: "127.0.0.1:1", ports: { sql: 2 }, isHttp: false };

class Library {
  #reply = 1;
  isClosed = false;
  send = () => new Promise((resolve) => setTimeout(resolve, 0, this.#reply));
  fail = (fields) => Promise.reject(Object.assign(new Error("connection lost"), fields));
  borrow = () => Promise.resolve(new Library());
  pipeline() {
    return this.#reply && new Library();
  }
}

function start() {
  const opened = [];
  const clients = new OwnClients({
    reads: ["read"],
    openClient: () => opened[opened.push(new Library()) - 1],
    closeClient: (client) => client.isClosed = true,
    perform: ({ use }, node) => use(node.client, node),
  });
  const perform = async (use, owner = 0, f = "write") =>
    (await clients.perform({ f, use }, TARGET, owner)).outcome;
  return { opened, clients, perform };
}

Deno.test("a client is opened once, replaced after an error, and closed at the end", async () => {
  const { opened, clients, perform } = start();
  for (const owner of [0, 1, 0, 1]) await perform((db) => db.send(), owner);
  await perform((db) => db.fail());
  await perform((db) => assert(db instanceof Library && !db.isClosed));
  assertEquals(opened.map(({ isClosed }) => isClosed), [true, false, false]);
  const [a, b] = await Promise.all([0, 0].map(() => perform((db) => [db])));
  assert(a.output[0] !== b.output[0], "concurrent operations shared a client");
  await clients.closeAll();
  assert(opened.every(({ isClosed }) => isClosed));
});

Deno.test("a library's error is an unknown outcome, unless the workload knows better", async () => {
  const { perform } = start();
  const markNone = (cause) => Promise.reject(Object.assign(cause, { outcome: "none" }));
  for (
    const [use, type, f] of [
      [(db) => db.fail(), "info"],
      [(db) => db.fail(), "fail", "read"],
      [async (db) => (await db.borrow()).fail(), "info"],
      [(db) => db.send().then(() => db.fail()).catch(markNone), "fail"],
      [(db) => db.fail({ outcome: "none" }), "fail"],
      [(db) => db.send().then(() => db.fail({ outcome: "none" })), "info"],
      [(db) => Promise.any([db.send(), db.send()]), "ok"],
    ]
  ) assertEquals((await perform(use, 0, f)).type, type, String(use));
  assert(!isRefusal((await perform((db) => db.fail())).error));
});

Deno.test("a forgotten await, a missing port and a slip of the workload get no outcome", async () => {
  for (
    const [use, message] of [
      [(db) => void db.send(), "send() was in flight"],
      [(db) => void db.pipeline().send(), "send() was in flight"],
      [async (db) => void (await db.borrow()).send(), "send() was in flight"],
      [(_, { ports }) => ports.redis, "no ports.redis: its nodes have only port, ports.sql"],
      [(_, node) => node.request("GET", "/orders"), "no HTTP API"],
      [(db) => db.snd(), "is not a function"],
      [() => assert(false, "sold out"), "sold out"],
    ]
  ) await assertRejects(() => start().perform(use), Error, message);
});

Deno.test("every generated operation is handed out, whichever kinds the runner asks for", async () => {
  let count = 0;
  const generate = () => Promise.resolve({ f: count % 3 ? "read" : "write", id: count++ });
  const inputs = new InputStream({ reads: ["read"] }, generate);
  const taken = [];
  for (const isRead of [true, true, true, false, false, true, ...Array(6)]) {
    taken.push(await inputs.take(isRead));
  }
  assertEquals(taken.slice(2, 6).map(({ f }) => f), ["read", "write", "write", "read"]);
  assertEquals(new Set(taken.map(({ id }) => id)).size, count);
});
