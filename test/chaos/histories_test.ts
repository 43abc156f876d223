// Tests of the history file formats (NDJSON and Jepsen's EDN) and of the server-sent events parser.

import { assertEquals } from "@std/assert";
import { check, checkTransactions, kv, modelNamed, parseHistory } from "../../checker/mod.ts";
import { main } from "../../checker/cli/command.ts";
import { EdnReader } from "../../checker/history/edn.ts";
import { convertToEdn } from "../../chaos/report/edn.ts";
import { listRechecks } from "../../chaos/report/recheck.ts";
import { seededRandom } from "../../chaos/base/random.ts";
import { clientApi } from "../../chaos/systems/module/client_api.ts";
import type { SystemNode } from "../../chaos/types.ts";
import { findWorkload } from "../../chaos/workloads/mod.ts";
import { Session } from "../../chaos/workloads/session.ts";
import { largeTest } from "../support/scale.ts";
import { memoryClient } from "./memory_client.ts";
import { EventParser } from "../../chaos/workloads/event_stream.ts";
import { kvCall } from "../../chaos/workloads/kv_calls.ts";
import { Recorder } from "../../chaos/workloads/recorder.ts";

function recorded(): string[] {
  const lines: string[] = [];
  let now = 0;
  const recorder = new Recorder(() => now += 1.5, (line) => lines.push(line));
  const first = recorder.process();
  const second = recorder.process();
  const put = recorder.invoke(first, 0, kvCall({ f: "put", key: "a", value: 1 }), "n1");
  const lost = recorder.invoke(
    second,
    1,
    kvCall({ f: "put", key: "a", value: 2 }, { kind: "write" }),
    "n2",
  );
  const output = { status: 201, revision: 4 };
  recorder.complete(put, { type: "ok", output, applied: 4, partition: "1" }, 1);
  const fault = {
    kind: "kill",
    targets: ["n1"],
    atMs: 0,
    untilMs: Infinity,
    bit: true,
    detail: "",
  };
  recorder.fault(fault, "start");
  recorder.complete(lost, { type: "info", error: 'no "answer"' }, 2);
  recorder.fault(fault, "heal");
  const get = recorder.invoke(first, 0, kvCall({ f: "get", key: "a" }), "n1");
  recorder.complete(get, { type: "ok", output: { status: 200, value: 1, revision: 4 } }, 1);
  const rejected = recorder.invoke(first, 0, kvCall({ f: "delete", key: "a" }), "n1");
  recorder.complete(rejected, { type: "fail", error: "503 no-leader" }, 1);
  return lines;
}

function toEdn(lines: string[]): string {
  const texts = lines.filter((line) => line !== "");
  const [calls, open] = [[], new Map()];
  for (const [call, event] of texts.map((text) => JSON.parse(text)).entries()) {
    if (event.type === "invoke") {
      calls.push(open.set(event.process, { ...event, call }).get(event.process));
    } else if (event.process !== "nemesis") open.get(event.process).outcome = event;
  }
  return [...convertToEdn(texts, calls)].map((line) => `${line}\n`).join("");
}

/** Writes a run's folder, and returns the exit code of `check` without flags. */
async function checkFolder(workload: string, lines: string[], valid: unknown, recheck?: object[]) {
  const dir = Deno.makeTempDirSync();
  try {
    recheck ??= listRechecks({ options: { workload }, calls: [] } as never);
    Deno.writeTextFileSync(`${dir}/results.json`, JSON.stringify({ valid, reason: "", recheck }));
    Deno.writeTextFileSync(`${dir}/history.ndjson`, lines.join("\n"));
    Deno.writeTextFileSync(`${dir}/history.edn`, toEdn(lines));
    return await main([dir]);
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}

Deno.test("a run's folder is checked without flags, and never passes if the run did not", async () => {
  const stale = recorded().map((line) =>
    line.replace('"value":1,"revision"', '"value":7,"revision"')
  );
  const outside = [{ history: "../history.ndjson", model: "kv" }];
  assertEquals(
    [
      await checkFolder("register", recorded(), true),
      await checkFolder("register", stale, false),
      await checkFolder("register", recorded(), false),
      await checkFolder("lock", recorded(), true),
      await checkFolder("register", stale, false, outside),
    ],
    [0, 1, 2, 2, 2],
  );
});

Deno.test("the checker reads the same recorded history from NDJSON and from EDN", () => {
  const lines = recorded();
  const ndjson = parseHistory(lines.join("\n"), { format: "ndjson" });
  const edn = parseHistory(toEdn(lines), { format: "edn" });
  assertEquals(ndjson.operations.length, 3);
  const plain = (operations: typeof edn.operations) =>
    operations.map(({ process, input, output, applied }) => ({ process, input, output, applied }));
  assertEquals(plain(edn.operations), plain(ndjson.operations));
  assertEquals(check(edn.operations, kv()).verdict, "linearizable");
});

Deno.test("an EDN history uses Jepsen's event format", () => {
  const lines = toEdn(recorded()).trimEnd().split("\n");
  assertEquals(
    lines[0]!.startsWith(
      '{:index 0, :time 1500000, :process 0, :type :invoke, :f :write, :value ["a" 1]',
    ),
    true,
  );
  assertEquals(
    lines.filter((line) => line.includes(":process :nemesis")).map((line) => line.slice(0, 90)),
    [
      '{:index 3, :time 6000000, :process :nemesis, :type :info, :f :start-kill, :value ["n1"]}',
      '{:index 5, :time 9000000, :process :nemesis, :type :info, :f :heal-kill, :value ["n1"]}',
    ],
  );
  assertEquals(lines.every((line) => line.startsWith("{") && line.endsWith("}")), true);
});

Deno.test("a checker of release 0.2 finds that release's fields in an EDN history", () => {
  const read = (name: string) =>
    Deno.readTextFileSync(new URL(`released/${name}`, import.meta.url));
  const events = (text: string) =>
    [...new EdnReader(text).forms()].map(({ value }) => value as Record<string, unknown>);
  const exported = toEdn(read("history.ndjson").split("\n"));
  // That checker reads a string key like a keyword.
  const seen = events(exported.replaceAll(/, "(type|f|value)" /g, ", :$1 "));
  const expected = events(read("history.edn")).map((event) =>
    // It mistook this tuple for the stored value, and reported a violation.
    event.type === "ok" && event.f === "cas"
      ? { ...event, value: (event.value as unknown[])[1] }
      : event
  );
  assertEquals(seen.map(({ answered: _, ...released }) => released), expected);
  assertEquals(events(exported).some(({ f }) => f === "put"), false);
});

Deno.test("EventParser yields the same events for any chunk size", () => {
  const text =
    ': hello\n\nevent: put\nid: c1\ndata: {"a":\ndata: 1}\n\nevent: bye\r\ndata: x\r\n\r\n';
  for (const size of [1, 2, 7, 1000]) {
    const parser = new EventParser();
    const events = [];
    for (let at = 0; at < text.length; at += size) {
      events.push(...parser.push(text.slice(at, at + size)));
    }
    assertEquals(events, [
      { event: "put", data: '{"a":\n1}', id: "c1" },
      { event: "bye", data: "x", id: undefined },
    ]);
  }
});

largeTest(
  "each workload's EDN history, whole or reduced to Jepsen's fields, passes its Jepsen model",
  async () => {
    const client = memoryClient();
    const handler = clientApi(() => client, () => {});
    await using server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, handler);
    const node = { name: "n1", http: `127.0.0.1:${server.addr.port}` } as SystemNode;
    // The first request makes the gateway connect.
    await handler(new Request("http://n1/leader"));
    for (
      const [workload, model] of [
        ["register", "cas-register"],
        ["durability", "cas-register"],
        ["cas-register", "cas-register"],
        ["kv", "cas-register"],
        ["set", "set"],
        ["counter", "counter"],
        ["bank", "bank"],
        ["append", "list-append"],
        ["list-append", "list-append"],
        ["txn", "rw-register"],
      ] as const
    ) {
      const lines: string[] = [];
      const recorder = new Recorder(() => lines.length, (line) => lines.push(line));
      const run = findWorkload(workload).start({
        ...{ keys: 1, nodes: () => [node], random: seededRandom(1), now: () => 0 },
        ...{ promisesApplied: false, hasIdempotency: false },
      });
      const pending = [...run.before ?? []];
      for (let i = 0; i < 30; i++) {
        // Drawing calls ahead makes some conditions fail.
        while (pending.length < 3) pending.push(run.next(0));
        const call = pending.shift()!;
        const recorded = recorder.invoke(0, 0, call, "n1");
        const timeouts = { serverTimeoutMs: 60_000, clientTimeoutMs: 60_000 };
        const outcome = await call.perform(
          new Session({ pick: () => node, ...timeouts, id: `${i}`, stopped: () => false }),
        );
        recorder.complete(recorded, outcome, 1);
        run.saw?.(call, outcome);
      }
      const whole = toEdn(lines);
      const reduced = whole.replaceAll(/, :(input|output|node|error) .*$/gm, "}");
      const { operations } = parseHistory(reduced, { nil: "absent" });
      const { verdict } = model === "list-append" || model === "rw-register"
        ? checkTransactions(operations, { model })
        : check(operations, modelNamed({ name: model }));
      assertEquals(verdict === "linearizable" ? "legal" : verdict, "legal", reduced);
      const file = Deno.makeTempFileSync({ suffix: ".edn" });
      try {
        Deno.writeTextFileSync(file, whole);
        assertEquals(
          await main([file, "--model", model, "--jobs", "1"]),
          0,
          `${workload}: ${whole}`,
        );
      } finally {
        Deno.removeSync(file);
      }
      assertEquals(await checkFolder(workload, lines, true), 0, workload);
      const results = (text: string) =>
        parseHistory(text, { nil: "absent" }).operations.map((
          { input, output },
        ) => [input, output]);
      assertEquals(results(whole), results(lines.join("\n")), workload);
    }
  },
);
