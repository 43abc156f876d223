// Tests of workloads that return while a call is open: on purpose, or for lack of an `await`.

import { assertEquals, assertMatch } from "@std/assert";
import { checkWorkload } from "../../checker/mod.ts";
import { toHistory } from "../../chaos/workloads/module/calls.ts";
import { performOperation } from "../../chaos/workloads/module/perform.ts";
import { Recorder } from "../../chaos/workloads/recorder.ts";

const tick = () => new Promise((resolve) => setTimeout(resolve));
const ignore = () => {};

/** Writes and reads a register in turn, and returns the verdict or the mistake. */
async function judge({ write, read }, losesWrite, checks = { model: "register(init=0)" }) {
  let stored = 0;
  const release = Promise.withResolvers();
  const client = {
    put: (value) => tick().then(() => void (losesWrite && value === 3 || (stored = value))),
    get: () => Promise.resolve(stored),
    slow: (method, value) => tick().then(tick).then(() => client[method]?.(value)),
    fail: () => tick().then(() => Promise.reject(new Error("connection lost"))),
    hang: () => release.promise,
  };
  write ??= (db, value) => db.put(value);
  read ??= (db) => db.get();
  const perform = ({ f, value }, node) => (f === "read" ? read : write)(node.client, value);
  const workload = { reads: ["read"], perform, ...checks };
  const recorder = new Recorder(() => 0, ignore);
  const execute = (input) => performOperation(workload, input, { name: "n1", address: "", client });
  try {
    for (const input of [1, 2, 3].flatMap((value) => [{ f: "write", value }, { f: "read" }])) {
      const call = recorder.invoke(recorder.process(), 0, { input }, "n1");
      recorder.complete(call, (await execute(input)).outcome, 1);
      if (input.f === "read") await client.slow();
    }
    const verdict = await checkWorkload(workload, toHistory(recorder.calls), true, 10_000);
    return verdict.violations.length > 0 ? "violation" : verdict.undecided ?? "held";
  } catch ({ message }) {
    return message;
  } finally {
    release.resolve();
    await client.slow();
  }
}

/** Writes the first value with `write`, and the others plainly. */
const once = (write) => ({ write: (db, value) => value === 1 ? write(db, value) : db.put(value) });

const DELIBERATE = {
  "a timeout that returns": once((db, value) => Promise.race([db.put(value), "timeout"])),
  "a timeout that throws": once((db, value) =>
    Promise.race([db.slow("put", value), Promise.reject({ outcome: "unknown" })])
  ),
  "an early rejection": once((db, value) => Promise.all([db.fail(), db.slow("put", value)])),
  "an early rejection that is caught": once((db, value) =>
    db.put(value).then(() => Promise.all([db.fail(), db.slow().then(db.get)]).catch(ignore))
  ),
  "a hedged read": { read: (db) => Promise.any([db.slow("hang"), db.slow("get")]) },
  "a call in the background": {
    write: (db, value) => db.put(value).then(() => void db.put(value).catch(ignore)),
    read: (db) => (db.hang().catch(ignore), db.get()),
  },
  "a delayed call in the background": {
    write: (db, value) =>
      db.put(value).then(() => void tick().then(() => void db.get().catch(ignore))),
  },
  "a write in the background": { write: (db, value) => void db.put(value).catch(ignore) },
};

for (const [name, workload] of Object.entries(DELIBERATE)) {
  Deno.test(`a workload with ${name} tells a correct store from a broken one`, async () => {
    assertEquals(
      [await judge(workload, false), await judge(workload, true)],
      ["held", "violation"],
    );
  });
}

Deno.test("a call that nothing awaits does not keep a correct store from holding", async () => {
  for (
    const write of [
      (db, value) => void db.put(value),
      (db, value) => db.put(value).then(() => void db.slow()),
      (db, value) => db.put(value).then(() => void db.fail().catch(ignore)),
    ]
  ) assertEquals(await judge({ write }, false), "held", String(write));
});

Deno.test("a forgotten await is named, and never accuses a correct store", async () => {
  const getOrNull = async (db) => await db.slow("get").catch(() => null);
  for (
    const [workload, mistake] of [
      [once((db) => void db.fail().catch(ignore)), /while fail\(\) was in flight: await/],
      [once((db, value) => void db.slow().then(() => db.put(value))), /slow\(\) was in flight/],
      [once((db, value) => void setTimeout(db.put, 0, value)), /put\(\) began after its/],
      [{ read: (db) => db.get().then(() => getOrNull(db).value ?? 0) }, /slow\(\) was in flight/],
      [{ read: (db) => db.get().catch(ignore).status === 200 }, /read status of a promise/],
    ]
  ) assertMatch(await judge(workload, false), mistake);
});

Deno.test("a check does not pass on outputs that never came from the store", async () => {
  const read = (db) => db.slow("get").rows ?? [];
  assertMatch(await judge({ read }, true, { check: () => [] }), /in every read, .*await the call/);
});
