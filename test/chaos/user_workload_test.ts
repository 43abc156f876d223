// Tests of a user's workload without a cluster: outcomes, routes and checks.

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { checkWorkload } from "../../checker/mod.ts";
import { checkWorkloadFile } from "../../checker/cli/workload.ts";
import { toHistory } from "../../chaos/workloads/module/calls.ts";
import { Clients } from "../../chaos/workloads/clients.ts";
import { HostProcess } from "../../chaos/workloads/module/host_process.ts";
import { performOperation } from "../../chaos/workloads/module/perform.ts";
import { Recorder } from "../../chaos/workloads/recorder.ts";

Deno.test("an operation has failed only if none of its calls can have changed anything", async () => {
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ url }) => new Response("text", { status: Number(url.slice(-3)) }),
  );
  const refusal = Object.assign(new Error("not primary"), { notApplied: true });
  const client = { work: (then) => then(), refuse: () => Promise.reject(refusal) };
  const target = { name: "n1", address: `127.0.0.1:${server.addr.port}`, client };
  const send = (...requests) => async (node) => {
    for (const request of requests) await node.request(...request.split(" "));
  };
  const decide = async (perform, f = "write") => {
    const workload = { reads: ["read"], perform: (_, node) => perform(node) };
    return (await performOperation(workload, { f }, target)).outcome.type;
  };
  for (
    const [perform, type, f] of [
      [send("PUT /409"), "ok"],
      [send("PUT /503"), "fail"],
      [send("PUT /504"), "info"],
      [send("GET /200", "PUT /503"), "fail"],
      [send("PUT /200", "PUT /503"), "info"],
      [send("PUT /200", "GET /503"), "info"],
      [send("POST /504"), "fail", "read"],
      [async (node) => (await node.request("PUT", "/200")).json(), "info"],
      [({ client }) => client.work(() => 1), "ok"],
      [({ client }) => client.work(() => Promise.reject(new Error("reset"))), "info"],
      [({ client }) => client.refuse(), "fail"],
      [({ client }) => client.work(() => 1) && client.refuse(), "info"],
      [() => Promise.reject({ outcome: "none" }), "fail"],
      [() => Promise.reject({ outcome: "unknown" }), "info"],
    ]
  ) assertEquals(await decide(perform, f), type, String(perform));
  await assertRejects(() => decide(({ client }) => client.missing()), TypeError);
  await assertRejects(
    () => decide(({ request }) => request("GET", "/200", { json: 1 })),
    Error,
    "body",
  );
});

Deno.test("the key API goes to a system's gateway, and every other path to the system", async () => {
  const serve = (respond) => Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, respond);
  await using own = serve(() => new Response("own"));
  await using front = serve(({ url }) =>
    new Response("gateway", { status: /txn/.test(url) ? 501 : 200 })
  );
  const [address, gateway] = [own, front].map(({ addr }) => `127.0.0.1:${addr.port}`);
  const perform = async ({ f }, node) => [(await node.request("POST", f)).text, node.port];
  for (const [f, server] of [["/key/a", "gateway"], ["/v3/kv/put", "own"], ["/txn", "own"]]) {
    const { outcome } = await performOperation(
      { perform },
      { f },
      { name: "n1", address, gateway },
    );
    assertEquals(outcome.output, [server, own.addr.port]);
  }
});

Deno.test("a check gets the same entries, with f, from a run and from its history file", async () => {
  const lines = [];
  const recorder = new Recorder(() => 0, (line) => lines.push(line));
  const outcomes = {
    order: { type: "ok", output: 1 },
    ship: { type: "ok", output: null, openCall: { message: "a call was in flight" } },
    list: { type: "info", error: "timeout" },
  };
  for (const [f, outcome] of Object.entries(outcomes)) {
    recorder.complete(recorder.invoke(0, 0, { input: { f } }, "n1"), outcome, 1);
  }
  const live = toHistory(recorder.calls);
  assertEquals(live.map(({ f }) => f), ["order", "ship", "list"]);
  const path = Deno.makeTempFileSync();
  Deno.writeTextFileSync(path, lines.join("\n"));
  let reread;
  await checkWorkloadFile({ path }, "mine.ts", {}, (_, history) => {
    reread = history;
    return { violations: [], holds: "nothing was found" };
  }).finally(() => Deno.removeSync(path));
  assertEquals(reread, live);
});

Deno.test("a history is judged by the model and the check, and is undecided without results", async () => {
  const model = {
    init: () => new Set(),
    step: (taken, { input: { seat }, output }) =>
      output === taken.has(seat) ? undefined : new Set([...taken, seat]),
  };
  const book = (call, output, type = "ok") => ({
    ...{ process: call, call, type, input: { f: "book", seat: 1 } },
    ...type === "ok" && { return: call + 1, output },
  });
  const judge = async (workload, history, isComplete = true) => {
    const { violations, undecided } = await checkWorkload(workload, history, isComplete, 10_000);
    return violations[0]?.message ?? undecided ?? "held";
  };
  assertEquals(await judge({ model }, [book(0, true), book(2, false)]), "held");
  assertEquals(await judge({ model }, [book(0, null, "info"), book(2, false)]), "held");
  assertStringIncludes(
    await judge({ model }, [book(0, true), book(2, true)]),
    "book seat=1 -> true",
  );
  assertStringIncludes(await judge({ model }, [book(0, null, "fail"), book(2, false)]), "no order");
  assertEquals(await judge({ model, check: () => ["wrong"] }, [book(0, true)]), "wrong");
  assertStringIncludes(await judge({ check: () => [] }, [book(0, null, "info")]), "no operation");
  assertStringIncludes(await judge({ check: () => ["early"] }, [book(0, true)], false), "final");
  await assertRejects(() => judge({ check() {} }, [book(0, true)]), TypeError, "must return");
});

/** Checks a serial history of operations of the form `[f, value, output]`. */
function judgeSerial(workload, ...operations) {
  const history = operations.map(([f, value, output = null], i) => ({
    ...{ process: 0, call: 2 * i, return: 2 * i + 1, type: "ok" },
    ...{ input: { f, key: "a", value }, output },
  }));
  return checkWorkload(workload, history, true, 10_000)
    .then(({ violations }) => violations.length > 0 ? "accused" : "held", ({ message }) => message);
}

Deno.test("an output of the wrong type is a mistake, and a wrong value is still a violation", async () => {
  const step = (state, { input, output }) =>
    input.f === "write" ? input.value : output === state ? state : undefined;
  const own = { reads: ["read"], model: { init: () => null, step } };
  const lists = { model: "list-append" };
  const append = ["txn", [["append", "x", 1]], [["append", "x", 1]]];
  const readList = (list) => ["txn", [["r", "x", null]], [["r", "x", list]]];
  const register = { model: "cas-register" };
  for (
    const [workload, expected, ...operations] of [
      [register, 'read returned "1" in place of 1', ["write", 1], ["read", null, "1"]],
      [register, 'read returned 1 in place of "1"', ["write", "1"], ["read", null, 1]],
      [register, 'in place of {"a":1}', ["write", { a: 1 }], ["read", null, '{"a":1}']],
      [register, "held", ["write", "1"], ["read", null, "1"]],
      [register, "accused", ["write", 1], ["write", 2], ["read", null, "1"]],
      [register, "accused", ["write", "1"], ["write", "2"], ["read", null, "1"]],
      [register, "true or false", ["write", 1], ["cas", [2, 3], 0], ["cas", [1, 2], 1]],
      [register, "true or false", ["write", 1], ["cas", [2, 3], null], ["cas", [1, 2], "OK"]],
      [register, "false, and read", ["write", 1], ["cas", [2, 3], 0], ["read", null, "1"]],
      [register, "accused", ["write", 1], ["cas", [2, 3], 0], ["cas", [2, 3], 1]],
      [register, "accused", ["write", 1], ["cas", [2, 3]]],
      [{ model: "mutex" }, "true or false", ["acquire", null, "OK"], ["acquire"]],
      [{ model: "set" }, "in place of 1", ["add", 1], ["read", null, ["1"]]],
      [{ model: "fifo-queue" }, "in place of 1", ["enqueue", 1], ["dequeue", null, "1"]],
      [lists, "in place of 1", append, readList(["1"])],
      [lists, "accused", append, readList(["1", "7"])],
      [own, "in place of 1", ["write", 1], ["read", null, "1"]],
      [own, "accused", ["write", 1], ["write", 2], ["read", null, "1"]],
    ]
  ) {
    const verdict = await judgeSerial(workload, ...operations);
    assertStringIncludes(verdict, expected, JSON.stringify([operations, verdict]));
  }
});

Deno.test("a store is accused of a text if the same reads have returned written types", async () => {
  const judge = (...values) =>
    judgeSerial(
      { model: "register" },
      ...values.flatMap((value, i) => [
        ["write", value],
        ["read", null, i < values.length - 1 ? value : JSON.stringify(value)],
      ]),
    );
  assertEquals(await judge(1, 2, 3), "accused");
  assertEquals(await judge({ a: 1 }, { a: 2 }, { a: 3 }), "accused");
  // One value may be the workload's default for an absent key, and words need no conversion.
  assertStringIncludes(await judge(0, 0, 3), "in place of 3");
  assertStringIncludes(await judge("a", "b", 3), "in place of 3");
  // A transaction copies its own writes into its output.
  const write = (value) => ["txn", [["w", "x", value]], [["w", "x", value]]];
  const read = ["txn", [["r", "x", null]], [["r", "x", "2"]]];
  assertStringIncludes(
    await judgeSerial({ model: "rw-register" }, write(1), write(2), read),
    "in place of 2",
  );
});

Deno.test("a check that compares a number with a text is a mistake, unless it converts them", async () => {
  const checking = (isWrong) => ({
    check: ([write, read]) => isWrong(write.input.value, read.output) ? ["wrong"] : [],
  });
  const judge = (isWrong, output) =>
    judgeSerial(checking(isWrong), ["write", 1], ["read", null, output]);
  assertStringIncludes(await judge((value, output) => value !== output, "1"), "in place of 1");
  assertEquals(await judge((value, output) => value !== output, "2"), "accused");
  assertEquals(await judge((value, output) => String(value) === output, "1"), "accused");
  assertEquals(await judge((value, output) => value === Number(output), "1"), "accused");
});

Deno.test("a workload imports a TypeScript project, and gives each client its own generator", async () => {
  const dir = Deno.makeTempDirSync();
  Deno.mkdirSync(`${dir}/src`);
  const files = {
    "package.json": "{}",
    "src/names.ts": 'export const ACQUIRE: string = "acquire";',
    "src/lock.ts": 'export { ACQUIRE } from "./names.js";',
    "src/index.ts": 'export * from "./lock";',
    "mine.ts": `import { ACQUIRE } from "./src";
      let opened = 0;
      export default {
        kinds: [ACQUIRE, "release"], model: "mutex", perClient: true,
        openClient: () => ({ number: ++opened }),
        *generate({ client }) {
          for (;;) {
            const { type, output } = yield { f: ACQUIRE, client };
            if (type === "ok") yield { f: "release", token: output };
          }
        },
        perform({ error }, { client }) {
          if (error) throw Object.assign(new Error("held"), error);
          return client.number;
        },
      };`,
  };
  for (const [name, text] of Object.entries(files)) Deno.writeTextFileSync(`${dir}/${name}`, text);
  const host = new HostProcess("mine.ts", dir);
  const step = async (owner, error) => {
    const input = await host.ask("generate", { owner });
    const target = { name: "n1", address: "127.0.0.1:1" };
    const { outcome } = await host.ask("perform", { ...target, owner, input: { ...input, error } });
    return [input, outcome.output ?? outcome.type];
  };
  const rejection = { outcome: "none", keepClient: true };
  try {
    await host.ask("import", { keys: 1, seed: 1 });
    assertEquals(await step(0), [{ f: "acquire", client: 0 }, 1]);
    assertEquals(await step(1, rejection), [{ f: "acquire", client: 1 }, "fail"]);
    assertEquals(await step(1), [{ f: "acquire", client: 1 }, 2]);
    assertEquals(await step(0, { outcome: "none" }), [{ f: "release", token: 1 }, "fail"]);
    assertEquals(await step(0), [{ f: "acquire", client: 0 }, 3]);
    const unknown = { ...rejection, outcome: "unknown" };
    assertEquals(await step(1, unknown), [{ f: "release", token: 2 }, "info"]);
    assertEquals(await step(1), [{ f: "acquire", client: 1 }, 4]);
  } finally {
    await host.stop();
    Deno.removeSync(dir, { recursive: true });
  }
});

Deno.test("a sequence of calls keeps its process until an outcome is unknown", async () => {
  const recorder = new Recorder(() => 0, () => {});
  const types = ["ok", "ok", "info", "ok"];
  const next = () => ({
    ...{ kind: "acquire", input: {}, isInSequence: true },
    perform: () => ({ type: types.shift(), output: null, error: "conflict" }),
  });
  const options = { concurrency: 1, rate: 1000, habit: "stick", random: () => 0 };
  const clients = new Clients({ ...options, nodes: () => [{ name: "n1" }] }, { next }, recorder);
  await clients.drive(() => types.length < 4);
  await clients.drive(() => types.length === 0);
  const [first] = recorder.calls;
  assertEquals(recorder.calls.map(({ process }) => process === first.process), [
    true,
    true,
    true,
    false,
  ]);
});
