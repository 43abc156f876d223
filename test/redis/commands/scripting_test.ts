// Tests EVAL and SCRIPT: shebangs, the commands that a script may call, and the script cache. The
// expected replies are those of Redis 7.0.

import { assert, assertEquals, assertRejects, assertThrows } from "@std/assert";
import { REDIS_SCRIPT_MEMORY_BYTES_MAX } from "../../../src/base/limits.ts";
import { expandEvalsha } from "../../../src/redis/commands/scripting.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { Reroute, SpeculationError } from "../../../src/redis/speculation/speculation_error.ts";
import { LimitExceeded } from "../../../src/redis/lua/limits.ts";
import { CommandError } from "../../../src/redis_data/command_error.ts";
import { DeferredString, ErrorReply } from "../../../src/redis_data/resp/reply.ts";
import { replies } from "../client.ts";
import { defineExchanges } from "../exchanges.ts";
import { createPrincipal, handle, openGuarded, show } from "./calls.ts";

/** Runs EVAL on a stand-in for the engine, which passes the script's host to `run`. */
function runWithHost(run, { text = "", client = {}, context = {}, txn = {} } = {}) {
  const engine = { run: (_code, _keys, _values, host) => run(host) };
  engine.runInSlices = (...given) => Promise.resolve().then(() => engine.run(...given));
  const scripts = {
    cache: { add: () => ({ digest: "", text }) },
    engine: () => engine,
    withSpareEngine: (use) => use(engine),
    pacer: { measure: (work) => work() },
  };
  const slices = { count: () => false, run: (command) => command(), ...txn.slices };
  return handle("speculate", ["EVAL", text, "0"], {
    client,
    context: { scripts, monitors: {}, commands: COMMAND_TABLE, ...context },
  }).execute(Object.assign(txn, { slices, messages: [] }));
}

const callOnce = (request, options) =>
  runWithHost((host) => host.call(request.split(" "), true), options);

Deno.test(defineExchanges("a shebang names Lua and known flags, and keeps line numbers", [
  [["EVAL", "#!lua", "0"], "error: ERR Invalid script shebang"],
  [["EVAL", "#!js\nreturn 1", "0"], "error: ERR Unexpected engine in script shebang: #!js"],
  [["EVAL", "#!lua other=1\nreturn 1", "0"], "error: ERR Unknown lua shebang option: other=1"],
  [
    ["EVAL", "#!lua flags=allow-oom,other\nreturn 1", "0"],
    "error: ERR Unexpected flag in script shebang: other",
  ],
  [["EVAL", "#!lua flags=allow-oom\nreturn redis.call('set', 'k', 1)", "0"], "OK"],
  [
    ["EVAL", "#!lua flags=allow-stale,no-writes\nreturn redis.pcall('del', 'k')", "0"],
    "error: ERR Write commands are not allowed from read-only scripts.",
  ],
  [["EVAL_RO", "#!lua flags=no-writes\nreturn redis.call('get', 'k')", "0"], "1"],
  [["EVAL", "#!lua\nreturn select(2, pcall(function() error('e') end))", "0"], "user_script:2: e"],
  [["SCRIPT", "LOAD", "#!js\nreturn 1"], "error: ERR Unexpected engine in script shebang: #!js"],
  [
    ["SCRIPT", "LOAD", "#!lua\nreturn +"],
    "error: ERR Error compiling script (new function): user_script:2: unexpected symbol near '+'",
  ],
]));

Deno.test("a shebang has at most 1,024 characters", () => {
  const run = (length) => runWithHost(() => "ran", { text: `${"#!lua".padEnd(length)}\n` });
  assertEquals(run(1024), "ran");
  assertThrows(() => run(1025), CommandError, "ERR Invalid script shebang");
});

Deno.test(defineExchanges("a script is cached by LOAD or EVAL until a flush", [
  ["SCRIPT LOAD return(1)", "930269f31393d0be681588b6ab08dccee7d6bb67"],
  ["EVAL return(2) 0", 2],
  ["SCRIPT EXISTS 930269F31393D0BE681588B6AB08DCCEE7D6BB67 none", [1, 0]],
  ["EVALSHA_RO 930269f31393d0be681588b6ab08dccee7d6bb67 0", 1],
  ["SCRIPT FLUSH SYNC", "OK"],
  [
    "EVALSHA 930269f31393d0be681588b6ab08dccee7d6bb67 0",
    "error: NOSCRIPT No matching script. Please use EVAL.",
  ],
  ["SCRIPT FLUSH async", "OK"],
  ["SCRIPT FLUSH", "OK"],
]));

Deno.test("SCRIPT FLUSH takes at most one option", () => {
  const call = { context: { scripts: {} } };
  assertThrows(() => handle("respond", "SCRIPT FLUSH SYNC x", call), CommandError, "ERR");
});

Deno.test("the first script waits until the engine has loaded", async () => {
  const scripts = {
    cache: { add: () => ({ digest: "", text: "" }) },
    engine: () => Promise.resolve({ run: (_code, keys, values) => [keys, values] }),
    pacer: { measure: (work) => work() },
  };
  const { execute } = await handle("speculate", "EVAL script 1 k v", {
    context: { scripts, monitors: {} },
  });
  assertEquals(execute({ slices: { count: () => false } }), [["k"], ["v"]]);
});

Deno.test("script debugging can only be turned off", () => {
  const debug = (mode) => () => handle("respond", `SCRIPT DEBUG ${mode}`);
  assertThrows(debug("sync"), CommandError, "not supported");
  assertThrows(debug("other"), CommandError, "ERR syntax error");
});

Deno.test("only an admin flushes the scripts of other tokens", async () => {
  await using test = await openGuarded({ admin: {}, ann: { roles: [] }, bob: { roles: [] } });
  const { cache } = test.door.scripts;
  const digests = ["ann", "bob"].map((owner) => cache.add(`-- ${owner}`, owner).digest).join(" ");
  for (const [token, cached] of [["ann", [0, 1]], ["admin", [0, 0]]]) {
    const answers = await replies(
      await test.login(token),
      "SCRIPT FLUSH",
      `SCRIPT EXISTS ${digests}`,
    );
    assertEquals(answers, ["OK", cached]);
  }
});

Deno.test("SCRIPT LOAD reports a limit that compiling reaches as its own error", async () => {
  for (
    const [error, type] of [
      [new LimitExceeded("time"), CommandError],
      [new TypeError("t"), TypeError],
    ]
  ) {
    const scripts = {
      digestOf() {},
      engine() {},
      pacer: { whenReady: () => Promise.reject(error) },
    };
    await assertRejects(
      () => handle("steps", "SCRIPT LOAD x", { context: { scripts } }),
      type,
      error.message,
    );
  }
});

Deno.test("EVALSHA is forwarded as EVAL if its script is cached", () => {
  const context = { scripts: { cache: new Map([["d", { text: "script" }]]) } };
  context.scripts.cache.peek = context.scripts.cache.get;
  const forwarded = ["evalsha d 0", "evalsha_ro d 1 k", "evalsha other 0", "get d"]
    .map((request) => expandEvalsha(context, request.split(" ")).join(" "));
  assertEquals(forwarded, ["eval script 0", "eval_ro script 1 k", "evalsha other 0", "get d"]);
});

Deno.test("a script cannot call unknown, multi-step, connection or blocking commands", () => {
  const notAllowed = "error: ERR This Redis command is not allowed from script";
  for (
    const [request, reply] of [
      ["nope", "error: ERR Unknown Redis command called from script"],
      ...["FLUSHALL", "EVAL x 0", "EXEC", "CLIENT ID", "BLPOP l 0"].map((one) => [one, notAllowed]),
      [
        "XREAD BLOCK 0 STREAMS s 0",
        "error: ERR XREAD command is not allowed with BLOCK option from scripts",
      ],
      ["SELECT 16", "error: ERR DB index is out of range"],
    ]
  ) assertEquals(show(callOnce(request)), reply);
  assertEquals(show(runWithHost((host) => host.call(["KEYS", "*"], false))), notAllowed);
});

Deno.test("a script needs its client's rights, also to list keys or to publish", () => {
  const reader = { principal: createPrincipal("r", { roles: ["read"] }) };
  const writer = { principal: createPrincipal("w", { roles: ["write"], prefixes: ["a"] }) };
  const txn = { argumentBytes: 0, afterCommit: () => assert(false, "nothing is published") };
  for (
    const [request, client] of [["DEL k", reader], ["KEYS *", writer], ["PUBLISH b m", writer]]
  ) {
    assertEquals(callOnce(request, { client, txn }).text.split(" ")[0], "NOPERM", request);
  }
});

Deno.test("SELECT applies to the later commands of a script, whose reads are tracked", () => {
  const seen = [];
  const txn = {
    runInSteps: ({ operations }) => [new DeferredString(1, () => operations[0].key), null],
  };
  const context = { tracking: { readsInScript: (_client, _command, words) => seen.push(words) } };
  const run = (host) =>
    [["SELECT", "2"], ["MGET", "a", "b"]].map((words) => host.call(words, true));
  const reply = runWithHost(run, { client: { tracked: {} }, context, txn });
  assertEquals([reply[1], seen], [["redis-select-2/a", null], [["mget", "a", "b"]]]);
});

Deno.test("the retained arguments of writes and publications may fill the memory limit", () => {
  const context = { channels: { listeners: () => 0 } };
  const argumentBytes = REDIS_SCRIPT_MEMORY_BYTES_MAX - "delk".length - "publishcm".length;
  const txn = { argumentBytes, runInSteps: () => 1, afterCommit() {} };
  for (const request of ["DEL k", "GET k", "PUBLISH c m"]) callOnce(request, { context, txn });
  assertEquals(txn.argumentBytes, REDIS_SCRIPT_MEMORY_BYTES_MAX);
  const { reply } = assertThrows(() => callOnce("DEL k", { txn }), SpeculationError);
  assertEquals(reply, new ErrorReply(new LimitExceeded("memory").message));
});

Deno.test("a command runs at once where the script cannot wait, and may fail after a wait", async () => {
  const slices = {
    run: () => Promise.reject(new CommandError("ERR later")),
    runAtOnce: () => "at once",
  };
  const run = (host) => [false, true].map((mayWait) => host.call(["PING"], mayWait));
  const answers = await Promise.all(runWithHost(run, { txn: { slices } }));
  assertEquals(answers, ["at once", new ErrorReply("ERR later")]);
});

Deno.test("a long request rests before a script if its slice has ended", async () => {
  for (const isRestDue of [false, true]) {
    const events = [];
    const slices = { mayYield: true, count: () => isRestDue, rest: () => events.push("rest") };
    await runWithHost(() => events.push("run"), { txn: { slices } });
    assertEquals(events, isRestDue ? ["rest", "run"] : ["run"]);
  }
});

Deno.test("an offloaded script is declined once it needs the state of its own node", () => {
  const client = { isOffloaded: true };
  assertEquals(callOnce("ECHO a", { client }), "a");
  assertThrows(() => callOnce("LASTSAVE", { client }), Reroute);
});
