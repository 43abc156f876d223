// Tests of a module's gateway and of the transactional workloads on top of it, in one process.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { summarizeAnomalies } from "../../chaos/check/anomalies.ts";
import { checkRun } from "../../chaos/check/check.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { findPortClash } from "../../chaos/check/recovery.ts";
import { renderTransactions } from "../../chaos/report/transactions.ts";
import { until } from "../../chaos/base/sleep.ts";
import type { Client, Interface, NativeStep } from "../../chaos/system_module.ts";
import { clientApi } from "../../chaos/systems/module/client_api.ts";
import { Interfaces } from "../../chaos/systems/module/interfaces.ts";
import type { SystemNode } from "../../chaos/types.ts";
import { findWorkload, type WorkloadVariant } from "../../chaos/workloads/mod.ts";
import { Recorder } from "../../chaos/workloads/recorder.ts";
import { Session } from "../../chaos/workloads/session.ts";
import { largeTest } from "../support/scale.ts";
import { memoryClient } from "./memory_client.ts";

/** Returns a connected gateway, and a count of its connections. */
async function connectGateway(client: object, declared?: Interface[]) {
  let connections = 0;
  const connect = () => (connections++, client as Client);
  const handler = clientApi(connect, () => {}, new Interfaces(declared));
  const send = async (path: string, body?: unknown, method = "POST") => {
    const init = body === undefined ? {} : { method, body: JSON.stringify(body) };
    return (await handler(new Request(`http://n1${path}`, init))).status;
  };
  await until("the gateway connects", 20_000, async () => await send("/health/ready") === 200);
  return { handler, send, countConnections: () => connections };
}

/** Runs a workload in rounds of four concurrent calls, and returns its anomalies. */
async function runWorkload(client: object, name: string, variant: WorkloadVariant) {
  const { handler } = await connectGateway(client, ["transact", "runTransaction"]);
  await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, handler);
  const node = { name: "n1", http: `127.0.0.1:${server.addr.port}` } as SystemNode;
  const recorder = new Recorder(() => performance.now(), () => {});
  const run = findWorkload(name, variant).start({
    ...{ keys: 1, nodes: () => [node], random: seededRandom(1), now: () => 0 },
    ...{ promisesApplied: false, hasIdempotency: false },
  });
  const timeouts = { serverTimeoutMs: 60_000, clientTimeoutMs: 60_000 };
  for (let round = 0; round < 25; round++) {
    await Promise.all([0, 1, 2, 3].map(async (process) => {
      const call = run.next(process);
      const recorded = recorder.invoke(process, process, call, "n1");
      const session = new Session({ pick: () => node, ...timeouts, id: "", stopped: () => false });
      recorder.complete(recorded, await call.perform(session), 1, session.statements);
    }));
  }
  const { calls } = recorder;
  const result = await checkRun(run, { calls, faults: [], elections: [] }, false);
  assertEquals(result.problem, undefined);
  return { calls, anomalies: summarizeAnomalies(result, calls, []) };
}

/** Returns a function that resolves once no other call has arrived for a moment. */
function createBarrier(): () => Promise<void> {
  let [waiting, timer] = [Promise.withResolvers<void>(), setTimeout(() => {})];
  return () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      waiting.resolve();
      waiting = Promise.withResolvers();
    }, 10);
    return waiting.promise;
  };
}

/** A store whose transactions read first, and commit later without checking for conflicts. */
function createRacyStore(): Client {
  const [store, values, gather] = [memoryClient(), new Map<string, string>(), createBarrier()];
  return {
    ...store,
    async transact(conditions, then, otherwise) {
      const checked = await store.transact!(conditions, [], []);
      const succeeded = "succeeded" in checked && checked.succeeded;
      if (conditions.length > 0) await gather();
      return { ...await store.transact!([], succeeded ? then : otherwise, []), succeeded };
    },
    async runTransaction(steps, log) {
      const results = [];
      let hasWritten = false;
      for (const step of steps) {
        log(`<${step.op}> ${step.key}`);
        if (step.op !== "get") {
          if (!hasWritten) await gather();
          hasWritten = true;
          const before = step.op === "append" ? values.get(step.key) ?? "" : "";
          values.set(step.key, before + step.value);
        }
        results.push(values.get(step.key));
      }
      return results;
    },
  };
}

Deno.test("a client's own helpers named transact, lock and watch are not taken for interfaces", async () => {
  const { get, put } = memoryClient();
  let isLocked = false;
  for (
    const helpers of [
      { transact: (work: () => unknown) => work(), watch: () => Promise.resolve("OK") },
      { transact: (_: unknown, work: () => unknown) => Promise.try(work), watch: 5, lock: {} },
      {
        transact: () => Promise.resolve([]),
        lock: () => isLocked = true,
        unlock: () => isLocked = false,
      },
    ]
  ) {
    const { send } = await connectGateway({ get, put, ...helpers, runTransaction: () => [] });
    const statuses = [
      await send("/key/a", 1, "PUT"),
      await send("/key/a"),
      await send("/txn", {}),
      await send("/lock", { name: "a", ttl: 1 }),
      await send("/watch"),
      await send("/steps", { steps: [] }),
    ];
    assertEquals([statuses, isLocked], [[200, 200, 501, 501, 501, 501], false]);
  }
});

Deno.test("a module that declares its interfaces gets exactly those", async () => {
  for (const [declared, expected] of [[undefined, [200, 200]], [["lock"], [501, 200]]] as const) {
    const { send } = await connectGateway(memoryClient(), declared && [...declared]);
    assertEquals(
      [await send("/txn", {}), await send("/lock", { name: "a", ttl: 1 })],
      [...expected],
    );
  }
});

Deno.test("an aborted transaction has failed, and needs no new connection", async () => {
  const abort = () => Promise.resolve({ aborted: "deadlock" });
  const client = { ...memoryClient(), transact: abort, runTransaction: abort };
  const { send, countConnections } = await connectGateway(client, ["transact", "runTransaction"]);
  const endMs = performance.now() + 400;
  while (performance.now() < endMs) {
    assertEquals([await send("/steps", { steps: [] }), await send("/txn", {})], [503, 503]);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  assertEquals(countConnections(), 1);
});

for (
  const [name, isNative] of [["list-append", false], ["list-append", true], ["txn", true]] as const
) {
  largeTest(
    `${
      isNative ? "native" : "emulated"
    } ${name} reports lost updates only where they are forbidden`,
    async () => {
      const check = (consistency: string) =>
        runWorkload(createRacyStore(), name, { consistency, isNative });
      assertEquals((await check("read-committed")).anomalies, undefined);
      const { anomalies, calls } = await check("snapshot-isolation");
      assertMatch(anomalies!.headline, /^Lost update: T1/);
      assertEquals(anomalies!.examples![0], anomalies!.headline);
      assertEquals(anomalies!.counts["dirty write"], undefined);
      const section = String(renderTransactions(anomalies, calls));
      assertStringIncludes(section, '<svg class="cycle"');
      assertEquals(/;get(>|&)/.test(section), isNative);
    },
  );
}

Deno.test("a report counts the anomalies beyond those that it keeps as examples", async () => {
  const client = {
    ...memoryClient(),
    runTransaction: (steps: NativeStep[]) => steps.map(() => crypto.randomUUID()),
  };
  const { anomalies } = await runWorkload(client, "txn", { isNative: true });
  assert(anomalies!.counts["value never written"]! > 10, anomalies!.headline);
});

Deno.test("a node's log tells a clash of ports from other reasons for an exit", () => {
  const logFile = Deno.makeTempFileSync();
  const explain = (log: string) => {
    Deno.writeTextFileSync(logFile, log);
    return findPortClash([{ name: "n2", logFile } as SystemNode]);
  };
  try {
    assertMatch(explain("Error: listen EADDRINUSE\n\nNode.js v20\n")!, /^n2 .* --jobs 1/);
    assertEquals(explain("panic: log is corrupt\n"), undefined);
  } finally {
    Deno.removeSync(logFile);
  }
});
