// Tests of batched independent writes: how they are grouped, and that each gets its own result.

import { assertEquals, assertRejects } from "@std/assert";
import { busy, failure, NOT_LEADER } from "../../../src/node/api/errors.ts";
import { BatchProposal } from "../../../src/node/serving/batch_proposal.ts";
import { writeBatch } from "../../../src/node/routing/write_batch.ts";
import { ChangeCursor, decodeEnvelope } from "../../../src/store/mod.ts";
import { createStub, flush, OVERLOADED, peek, repeat } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const OPTIONS = { forward: "forward", timeoutMs: 1000 };
const SESSION = { kind: "key", key: "k", fingerprint: new Uint8Array(16) };

function put(key, idempotency) {
  const command = { kind: "put", key, value: new Uint8Array(1), contentType: "text/plain" };
  return idempotency === undefined ? { command } : { command, idempotency };
}

/** Returns a successful response that is identified by `index`. */
function responded(index) {
  const applied = { result: { kind: "put", created: true, revision: index }, appliedIndex: index };
  return { ok: true, partition: 1, applied: { ...applied, replayed: false } };
}

/** Records the writes that are sent. A key's first digit is its partition. */
class Rig {
  readonly runs = [];
  readonly singles = [];
  locked = [];
  /** The leader's response to a batch, if overridden. */
  outcome = undefined;

  write(...keys) {
    return this.#write(keys, false);
  }

  writeOvertaking(...keys) {
    return this.#write(keys, true);
  }

  #write(keys, overtakes) {
    const changes = keys.map((key) => typeof key === "string" ? put(key) : key);
    return writeBatch(
      {
        clock: { monotonicMs: () => 0 },
        service: {
          partitionOf: (key) => Number(key[0]),
          write: ({ key }) => {
            this.singles.push(key);
            return Promise.resolve(responded(this.singles.length));
          },
        },
        router: {
          writeMany: (partition, bytes, count, isRepeatable, { failFastOnLock }) => {
            const own = [];
            const change = new ChangeCursor(bytes);
            while (change.next()) own.push(decodeEnvelope(change.envelope).command.key);
            this.runs.push({ partition, keys: own, isRepeatable });
            const done = { ok: true, count, at: (place) => responded(100 * partition + place) };
            const locked = own.filter((key) => this.locked.includes(key));
            if (failFastOnLock && locked.length > 0) return Promise.resolve(busy(locked));
            return Promise.resolve(this.outcome ?? done);
          },
        },
        pack: (change) => change,
        refusal: (partition) => partition === 9 ? failure("disk-full", "none", "full") : undefined,
      },
      changes,
      OPTIONS,
      overtakes,
    );
  }
}

const revisions = (responses) =>
  responses.map((one) => one.ok ? one.applied.appliedIndex : one.code);

Deno.test("writes are batched by partition in order, and results are returned in request order", async () => {
  const rig = new Rig();
  assertEquals(revisions(await rig.write("1a", "2a", "1b", "2b", "3a", "9x", "9y")), [
    ...[100, 200, 101, 201],
    1, // alone in its partition
    ...["disk-full", "disk-full"],
  ]);
  assertEquals(rig.runs, [
    { partition: 1, keys: ["1a", "1b"], isRepeatable: false },
    { partition: 2, keys: ["2a", "2b"], isRepeatable: false },
  ]);
});

Deno.test("idempotent and non-idempotent writes go in separate batches", async () => {
  const rig = new Rig();
  await rig.write(put("1a"), put("1b", SESSION), put("1c"), put("1d", SESSION));
  assertEquals(rig.runs.map(({ keys, isRepeatable }) => [...keys, isRepeatable]), [
    ["1a", "1c", false],
    ["1b", "1d", true],
  ]);
});

Deno.test("writes are sent individually while memory is full", async () => {
  const full = new Rig();
  full.outcome = failure("memory-full", "none", "full");
  assertEquals(
    revisions(await full.write("1a", "1b")),
    [1, 2],
    "deletes in the batch could succeed",
  );
});

Deno.test("writes of a batch that were rejected with not-leader are retried individually", async () => {
  const rig = new Rig();
  const responses = [
    responded(100),
    failure("not-leader", "none", ""),
    failure("timeout", "unknown", ""),
  ];
  rig.outcome = { ok: true, count: 3, at: (place) => responses[place] };
  assertEquals(revisions(await rig.write("1a", "1b", "1c")), [100, 1, "timeout"]);
  assertEquals(rig.singles, ["1b"]);
});

Deno.test("writes to locked keys wait separately, in order for each key", async () => {
  const rig = new Rig();
  rig.locked = ["1x", "1y"];
  const responses = await rig.writeOvertaking("1a", "1x", "1b", "1y", "1x");
  assertEquals(revisions(responses), [100, 100, 101, 1, 101]);
  assertEquals(rig.runs.slice(1).map(({ keys }) => keys), [["1a", "1b"], ["1x", "1x"]]);
  assertEquals(rig.singles, ["1y"]);
  rig.runs.length = 0;
  await rig.write("1a", "1x");
  assertEquals(rig.runs.length, 1, "without overtaking, the batch waits as a unit");
});

/** Creates a proposal of three writes, and records its responses. */
function proposed() {
  const reported = [];
  const proposal = new BatchProposal({
    partition: 1,
    data: new Uint8Array(),
    count: 3,
    shares: true,
    deadlineMs: 0,
    store: { timeMs: 5 },
    done: (response) => reported.push(response),
  });
  return { proposal, told: reported };
}

const APPLIED = { at: (place) => responded(10 + place).applied };

Deno.test("a batch that spans two entries gets one response with a result per write", () => {
  const { proposal, told } = proposed();
  proposal.failed(2, 1, { kind: "unknown", reason: "" });
  assertEquals(told, []);
  proposal.applied(0, 2, APPLIED, 4, 7);
  const [response] = told;
  assertEquals(revisions([0, 1, 2].map((place) => response.at(place))), [14, 15, "timeout"]);
  assertEquals(told.length, 1);
});

Deno.test("a batch in which every write failed gets a single failure", () => {
  const rejected = proposed();
  rejected.proposal.failed(0, 1, { kind: "none", reason: "not-leader" });
  rejected.proposal.failed(1, 2, { kind: "none", reason: "not-leader" });
  assertEquals(rejected.told, [NOT_LEADER]);
  const doubtful = proposed();
  doubtful.proposal.failed(0, 1, { kind: "none", reason: "superseded" });
  doubtful.proposal.failed(1, 1, { kind: "unknown", reason: "" });
  doubtful.proposal.failed(2, 1, { kind: "none", reason: "superseded" });
  assertEquals(
    doubtful.told,
    [failure("timeout", "unknown", "")],
    "an unknown outcome takes precedence over none",
  );
});

/** Starts writes to one partition, whose requests stay open until the test answers them. */
function startWrites(keys, { overtakes = false, pack = (command) => command, ...options } = {}) {
  const clock = new VirtualClock();
  const write = createStub(({ key }, _, { timeoutMs }) => `${key} ${timeoutMs}`);
  const writeMany = createStub((_, __, count, ___, { failFastOnLock }) => [count, failFastOnLock]);
  const service = { partitionOf: () => 1, write };
  const deps = { clock, service, pack, router: { writeMany }, refusal: () => {} };
  const changes = [...keys].map((key) => put(key));
  const responses = writeBatch(deps, changes, { ...OPTIONS, ...options }, overtakes);
  return { clock, write, writeMany, responses };
}

Deno.test("a rejected member is retried alone only with time left and leave to forward", async () => {
  const members = [responded(1), busy(["b"]), NOT_LEADER, OVERLOADED];
  const rows = [["forward", 999, ["b 1", "c 1"]], ["forward", 1000, []], ["never", 0, []]];
  for (const [forward, nowMs, retried] of rows) {
    const { clock, write, writeMany } = startWrites("abcd", { forward });
    clock.nowMs = nowMs;
    await writeMany.answer({ ok: true, at: (place) => members[place] });
    assertEquals(write.open(), retried);
  }
});

Deno.test("a batch's failure is each write's result, unless it names locks to overtake", async () => {
  const rows = [
    [busy(["a"]), false],
    [failure("busy", "none", "no keys"), true],
    [{ ...OVERLOADED, keys: ["a"] }, true],
  ];
  for (const [rejection, overtakes] of rows) {
    const { writeMany, responses } = startWrites("ab", { overtakes });
    await writeMany.answer(rejection);
    assertEquals(await peek(responses), [rejection, rejection]);
  }
});

Deno.test("free writes keep failing fast only if a locked one was split off", async () => {
  const rows = [["a", [[2, undefined], [2, true]]], ["z", [[4, undefined]]]];
  for (const [locked, expected] of rows) {
    const { writeMany } = startWrites("aabc", { overtakes: true });
    await writeMany.answer(busy([locked]));
    assertEquals(writeMany.open(), expected);
  }
});

Deno.test("writes go individually after a damaged value or if one cannot be encoded", async () => {
  const damaged = startWrites("ab");
  await damaged.writeMany.answer(failure("value-damaged", "none", "damaged"));
  const invalid = startWrites("ab", { pack: (one) => ({ ...one, contentType: "t".repeat(256) }) });
  await flush();
  for (const { write } of [damaged, invalid]) assertEquals(write.open(), ["a 1000", "b 1000"]);
  await assertRejects(() => startWrites("ab", { pack: () => null }).responses, TypeError);
});

Deno.test("a batch's write reports its own lock conflict or missing result", () => {
  const { proposal, told } = proposed();
  const results = [{ result: { kind: "busy", keys: ["k"] } }, undefined, APPLIED.at(0)];
  for (const place of [1, 2, 0]) proposal.applied(place, 1, results, place, 7);
  const [first, second, third] = repeat(3, (place) => told[0].at(place));
  assertEquals([first, second.code, third.ok], [busy(["k"]), "internal", true]);
});
