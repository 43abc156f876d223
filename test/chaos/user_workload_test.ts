// Tests of a user's workload without a cluster: outcomes, routes and checks.

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { checkWorkload } from "../../checker/mod.ts";
import { checkWorkloadFile } from "../../checker/cli/workload.ts";
import { toHistory } from "../../chaos/workloads/module/calls.ts";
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
    const { outcome } = await performOperation({ perform }, { f }, {
      name: "n1",
      address,
      gateway,
    });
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
