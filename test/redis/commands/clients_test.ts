// Tests the CLIENT subcommands that name, list, unblock and close connections.

import { assertEquals, assertObjectMatch, assertRejects } from "@std/assert";
import { Client } from "../../../src/redis/client.ts";
import { ClientDirectory } from "../../../src/redis/client_directory.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { replies } from "../client.ts";
import { ManualClock, TestRedisServer } from "../harness.ts";
import { readFields } from "../report_fields.ts";
import { createPrincipal, handle, openGuarded, show } from "./calls.ts";

Deno.test("CLIENT INFO and CLIENT LIST report names, ages and modes", async () => {
  const clock = new ManualClock();
  await using test = await TestRedisServer.open({ clock });
  const [client, other] = [await test.client(), await test.client()];
  await client.call("PING");
  clock.nowMs = 2000;
  assertEquals(
    await replies(
      client,
      "CLIENT SETNAME n",
      "CLIENT SETINFO lib-name library",
      "CLIENT SETINFO LIB-VER 1.2",
      "CLIENT SETINFO other x",
    ),
    ["OK", "OK", "OK", "ERR Unrecognized option 'other'"],
  );
  assertObjectMatch(await readFields(client, "CLIENT INFO"), {
    flags: "N",
    multi: "-1",
    redir: "-1",
    user: "default",
    name: "n",
    "lib-name": "library",
    "lib-ver": "1.2",
  });
  await replies(client, "CLIENT TRACKING ON BCAST", "MULTI", "GET k");
  clock.nowMs = 5999;
  const expected = { id: "1", age: "5", idle: "3", flags: "xtB", multi: "1" };
  assertObjectMatch(await readFields(other, "CLIENT LIST ID 1"), expected);
});

Deno.test("CLIENT KILL closes the connections that match every filter", async () => {
  for (
    const [filters, reply, closed] of [
      ["ID 2", 1, [2]],
      ["ID 1", 0, []],
      ["ID 1 SKIPME no", 1, [1]],
      ["LADDR 127.0.0.1:2", 1, [3]],
      ["LADDR 127.0.0.1:2 ID 2", 0, []],
      ["ADDR client:1 SKIPME yes", 2, [2, 3]],
      ["ADDR client:2", 0, []],
      ["USER default", 2, [2, 3]],
      ["client:1", "OK", [1]],
    ] as const
  ) {
    await using test = await TestRedisServer.openUnhurried();
    const clients = [];
    for (const isClusterMode of [false, false, true]) {
      clients.push(await test.client({ isClusterMode }));
    }
    assertEquals(await replies(clients[0], `CLIENT KILL ${filters}`), [reply], filters);
    const found = [];
    for (const [i, client] of clients.entries()) {
      if (await Promise.race([client.closed, client.call("PING").catch(() => {})])) continue;
      found.push(i + 1);
    }
    assertEquals(found, [...closed], filters);
  }
});

/** Creates a client for each set of properties, and a function that the first one sends with. */
function createClients(...properties) {
  const closed = [];
  const clients = properties.map((own, i) => {
    const line = { close: () => closed.push(i + 1) };
    return Object.assign(new Client(i + 1, `remote:${i + 1}`, "local:1", false, 0, line), own);
  });
  const peers = { on() {}, gatherBriefly: () => [] };
  const directory = new ClientDirectory({
    clients: () => clients.values(),
    clock: new ManualClock(),
    peers,
  });
  const send = async (kind, request) =>
    show(await handle(kind, `CLIENT ${request}`, { client: clients[0], context: { directory } }));
  const list = async (field, filter = "") =>
    [...(await send("steps", `LIST${filter}`)).matchAll(new RegExp(`\\b${field}=(\\S*)`, "g"))]
      .map(([, value]) => value).join(" ");
  return { clients, closed, send, list };
}

Deno.test("each state of a connection has its flag, and only subscribers have the type pubsub", async () => {
  const { clients, list } = createClients(
    {},
    {},
    {},
    { transaction: { queued: [] } },
    { endWait() {} },
    { tracked: { options: {} } },
    { tracked: { options: { prefixes: [] }, isRedirectBroken: true } },
  );
  clients[1].listening.pattern.add("p");
  clients[2].listening.shard.add("s");
  assertEquals(await list("flags"), "N P P x b t tRB");
  const filters = [" TYPE pubsub", " type NORMAL", " ID 7 2"];
  assertEquals(await Promise.all(filters.map((filter) => list("id", filter))), [
    "2 3",
    "1 4 5 6 7",
    "2 7",
  ]);
});

Deno.test("a token with prefixes lists and kills only its own connections", async () => {
  for (const [prefixes, ids, killed] of [[undefined, "1 2 3 4", [2, 3, 4]], [["a"], "1 3", [3]]]) {
    const [own, other] = ["own", "other"].map((name) => createPrincipal(name, { prefixes }));
    const { closed, send, list } = createClients(
      { principal: own },
      { principal: other },
      { principal: own },
      {},
    );
    assertEquals(
      [await list("id"), await send("steps", "KILL TYPE normal"), closed],
      [ids, killed.length, killed],
    );
  }
});

Deno.test("CLIENT KILL finds a connection by its address or its user", async () => {
  const { closed, send } = createClients({}, {}, { principal: createPrincipal("ann") });
  assertEquals(
    [await send("steps", "KILL remote:2"), await send("steps", "KILL USER ann")],
    ["OK", 1],
  );
  assertEquals(closed, [2, 3]);
  await assertRejects(() => send("steps", "KILL ID 2 ADDR"), CommandError, "ERR syntax error");
});

Deno.test("CLIENT UNBLOCK ends a wait with a timeout or with an error", async () => {
  const ended = [];
  const { send } = createClients({}, { endWait: (reply) => ended.push(show(reply)) });
  const answers = await Promise.all(
    ["1", "2", "2 timeout", "2 ERROR"].map((rest) => send("steps", `UNBLOCK ${rest}`)),
  );
  assertEquals(answers, [0, 1, 1, 1]);
  assertEquals(ended, [null, null, "error: UNBLOCKED client unblocked via CLIENT UNBLOCK"]);
  await assertRejects(() => send("steps", "UNBLOCK 2 ERROR x"), CommandError, "ERR");
});

Deno.test("CLIENT REPLY SKIP does not turn replies back on", () => {
  const { clients: [client], send } = createClients({});
  const modes = ["SKIP", "OFF", "SKIP", "ON"].map((mode) => {
    send("steps", `REPLY ${mode}`);
    return client.silence;
  });
  assertEquals(modes, ["this and next", "all", "all", "none"]);
});

Deno.test("an empty name removes the name of a connection", async () => {
  const { send } = createClients({});
  const answers = await Promise.all(
    ["SETNAME a", "GETNAME", "SETNAME ", "GETNAME"].map((one) => send("respond", one)),
  );
  assertEquals(answers, ["OK", "a", "OK", null]);
});

Deno.test("a token without the admin role lists only its own connections, and closes none", async () => {
  await using test = await openGuarded({
    app: { roles: ["read", "write"] },
    ops: { roles: ["admin"] },
  });
  const [app, , ops] = await Promise.all(["app", "app", "ops"].map(test.login));
  const listUsers = async (client) => `${await client.call("CLIENT", "LIST")}`.match(/user=\S+/g);
  assertEquals(await listUsers(app), ["user=app", "user=app"]);
  assertEquals(await listUsers(ops), ["user=app", "user=app", "user=ops"]);
  await assertRejects(() => app.call("CLIENT", "KILL", "USER", "app"), Error, "NOPERM");
});
