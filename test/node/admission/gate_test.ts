// Checks who waits at the admission gate, for how long, and in which order.

import { assert, assertEquals } from "@std/assert";
import { Cost, estimateCost } from "../../../src/node/admission/cost.ts";
import { AdmissionGate } from "../../../src/node/admission/gate.ts";
import { NodeMetrics } from "../../../src/node/metrics.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { ConnectionAdmission } from "../../../src/redis/connection/admission.ts";
import { largeTest } from "../../support/scale.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const MiB = 1024 * 1024;
const IDLE = { lagMs: 0, isBusy: false, roundTripMs: 0 };
const LARGER = { cost: estimateCost(Cost.call, 6144) };
const BUSY = { lagMs: 40, isBusy: true, roundTripMs: 0 };

function setUp(deps = {}) {
  const clock = new VirtualClock();
  const ledger = new MemoryLedger(512 * MiB);
  const gate = new AdmissionGate({ clock, meters: new NodeMetrics(), ledger, ...deps });
  /** Sends a request, whose `state` is "waits", "runs" or the code of its rejection. */
  const send = (fields = {}) => {
    const request = {
      ...{ flow: "heavy", cost: Cost.call, isWrite: true, state: "waits" },
      permit: gate.createPermit(Cost.call),
      start: () => request.state = "runs",
      reject: ({ code, outcome }) => request.state = `${code} ${outcome}`,
      ...fields,
    };
    gate.wait(request);
    return request;
  };
  const sendMany = (length, fields) => Array.from({ length }, () => send(fields));
  const tick = async (sample, count = 1) => {
    for (let i = 0; i < count; i++) {
      await clock.advance(50);
      gate.tick(clock.nowMs, sample);
      await clock.advance();
    }
  };
  const finish = async (requests) => {
    for (const request of running(requests)) {
      request.state = "done";
      request.permit.finish();
    }
    await clock.advance();
  };
  return { clock, gate, ledger, send, sendMany, tick, finish };
}

const running = (requests) => requests.filter(({ state }) => state === "runs");

Deno.test("requests that never finish hold nobody back while no node lacks CPU time", async () => {
  const { sendMany, tick } = setUp();
  const requests = sendMany(20_000);
  await tick(IDLE, 5);
  assertEquals(running(requests).length, requests.length);
});

Deno.test("fewer requests run after late ones, and more after prompt ones", async () => {
  const { sendMany, tick, finish } = setUp();
  const requests = sendMany(5000, LARGER);
  const counts = [running(requests).length];
  for (const ticks of [8, 8, 1, 1]) {
    await tick(BUSY, ticks);
    await finish(requests);
    counts.push(running(requests).length);
  }
  assertEquals(counts.slice(1).map((count, i) => Math.sign(count - counts[i])), [-1, -1, 1, 1]);
});

Deno.test("pipelines enter in smaller parts while they are very late", async () => {
  const { gate, send, tick, finish } = setUp();
  const wholeSize = gate.partSize;
  const pipeline = send({ cost: wholeSize });
  pipeline.permit.isPipeline = true;
  await tick(BUSY, 60);
  await finish([pipeline]);
  assert(gate.partSize < wholeSize);
  await tick(IDLE, 60);
  assertEquals(gate.partSize, wholeSize);
});

Deno.test("a busy node starts no pipeline beside a slow one, and then only a smaller part", async () => {
  const { gate, tick } = setUp();
  const requests = Array(gate.partSize).fill({ words: ["SET", "k", "v"] });
  const [first, second] = [1, 2].map(() => new ConnectionAdmission(gate, {}, {}));
  assertEquals(await first.enter(requests), requests.length);
  let count;
  second.enter(requests).then((admitted) => count = admitted);
  await tick(BUSY, 80);
  assertEquals(count, undefined);
  first.finish();
  await tick(BUSY);
  assert(count > 0 && count < requests.length, `${count}`);
});

Deno.test("a pipeline that never finishes does not keep the window of a busy node", async () => {
  for (const [isStuck, ticks] of [[false, 200], [true, 40]]) {
    const { gate, send, tick } = setUp({ lacksMajority: () => isStuck });
    const requests = Array(gate.partSize).fill({ words: ["SET", "k", "v"] });
    await new ConnectionAdmission(gate, {}, {}).enter(requests);
    const next = send({ cost: Cost.range });
    assertEquals(next.state, "waits");
    await tick(BUSY, ticks);
    assertEquals(next.state, "runs");
  }
});

Deno.test("late requests narrow the window from what was in flight, even if they never finish", async () => {
  for (const finishes of [true, false]) {
    const { sendMany, tick, finish } = setUp();
    const late = sendMany(100, LARGER);
    await tick(BUSY, finishes ? 8 : 40);
    if (finishes) await finish(late);
    assert(running(sendMany(5000, LARGER)).length < late.length);
  }
});

Deno.test("a narrow window holds back large values, but lets small ones form a batch", async () => {
  const costs = [];
  for (const [cost, isPipeline] of [[16, false], [16, true], [Cost.request, false]]) {
    const { gate, send, sendMany, tick, finish } = setUp();
    const late = sendMany(200);
    await tick(BUSY, 20);
    await finish(late);
    const createPermit = () => Object.assign(gate.createPermit(Cost.call), { isPipeline });
    const requests = Array.from({ length: 1000 }, () => send({ cost, permit: createPermit() }));
    costs.push(cost * running(requests).length);
  }
  const [large, ...small] = costs;
  assert(small.every((cost) => cost > 2 * large && cost < 1600), `${costs}`);
});

Deno.test("small requests do not open a narrow window for large ones", async () => {
  const { send, sendMany, tick, finish } = setUp();
  const large = sendMany(1000, { cost: 64 });
  await tick(BUSY, 20);
  await finish(large);
  const before = running(large).length;
  for (let i = 0; i < 5; i++) await finish([send({ flow: "light" })]);
  assert(running(large).length <= before + 1);
});

Deno.test("large values that stay late end up running one at a time", async () => {
  const { sendMany, tick, finish } = setUp();
  const requests = sendMany(1000, { cost: estimateCost(Cost.call, 32_000) });
  for (let i = 0; i < 10; i++) {
    await tick(BUSY, 10);
    await finish(requests);
  }
  assertEquals(running(requests).length, 1);
});

Deno.test("the round trips to distant voters do not count as delay", async () => {
  const { sendMany, tick, finish } = setUp();
  const requests = sendMany(5000);
  const before = running(requests).length;
  await tick({ ...BUSY, roundTripMs: 200 }, 8);
  await finish(requests);
  assert(running(requests).length >= before);
});

Deno.test("a light client does not wait, and heavy clients share the rest equally", async () => {
  const { send, sendMany, tick, finish } = setUp();
  const first = sendMany(10_000);
  await tick(BUSY);
  assertEquals(send({ flow: "light" }).state, "runs");
  const second = sendMany(10_000, { flow: "second", cost: 4 * Cost.call })
    .filter(({ state }) => state === "waits");
  await finish(first);
  const ratio = running(first).length / running(second).length;
  assert(ratio > 3.5 && ratio < 4.5, `${ratio}`);
});

Deno.test("fewer large requests run at once than small ones", () => {
  const [small, large] = [100, 60_000].map((sizeBytes) =>
    running(setUp().sendMany(5000, { cost: estimateCost(Cost.call, sizeBytes) })).length
  );
  assert(10 * large < small, `${large} against ${small}`);
});

Deno.test("only a request that names a timeout is rejected, and in time", async () => {
  const { send, sendMany, tick } = setUp();
  sendMany(10_000);
  const [hasty, patient, gone] = [{ timeoutMs: 500 }, {}, { isGone: () => true }].map(send);
  await tick(BUSY, 9);
  assertEquals([hasty.state, patient.state], ["overloaded none", "waits"]);
  assert(gone.state.endsWith("none"));
});

largeTest("a request of fewer rounds may wait longer", async () => {
  const { gate, send, sendMany, tick } = setUp();
  sendMany(100_000);
  const [put, txn] = [Cost.call, Cost.document].map((baseCost) =>
    send({ timeoutMs: 3000, permit: gate.createPermit(baseCost) })
  );
  while (txn.state === "waits") await tick(BUSY);
  assertEquals([put.state, txn.state], ["waits", "overloaded none"]);
});

Deno.test("beyond the budget of connections, a request with a timeout is rejected", () => {
  const { ledger, send, sendMany } = setUp();
  sendMany(10_000);
  const requests = sendMany(3, {
    heldBytes: 0.4 * ledger.buffers.sizeBytes,
    timeoutMs: 60_000,
  });
  assertEquals(requests.map(({ state }) => state), ["waits", "waits", "overloaded none"]);
  assertEquals(send({ heldBytes: 1000 }).state, "waits");
});

Deno.test("nothing starts while the node's tick is overdue", async () => {
  const { clock, send, tick } = setUp();
  await tick(IDLE);
  await clock.advance(1000);
  const request = send();
  assertEquals(request.state, "waits");
  await tick(BUSY);
  assertEquals(request.state, "runs");
});

Deno.test("a request starts even if each turn of the event loop outlasts a tick", async () => {
  const { clock, gate, send, tick } = setUp();
  await tick(IDLE);
  await clock.advance(1000);
  const request = send();
  gate.tick(clock.nowMs, BUSY);
  clock.nowMs += 1000;
  await clock.advance();
  assertEquals(request.state, "runs");
});

const LARGE = { cost: 0, uploadBytes: 8 * MiB };

Deno.test("bodies that trickle count by their announced size, and all get their turn", async () => {
  const { ledger, sendMany, tick, finish } = setUp();
  const uploads = sendMany(64, LARGE);
  for (let step = 1; step <= 200; step++) {
    for (const { permit } of running(uploads)) permit.recordProgress(step, 8 * MiB);
    await tick(IDLE);
  }
  assert(ledger.read().uploads <= ledger.maxBytes / 8);
  assertEquals(Math.round(ledger.read().uploads / MiB), running(uploads).length * 8);
  while (running(uploads).length > 0) await finish(uploads);
  assert(uploads.every(({ state }) => state === "done"));
  assertEquals(ledger.read().uploads, 0);
});

Deno.test("smaller bodies pass larger ones that wait", () => {
  const { send, sendMany } = setUp();
  for (const uploadBytes of [8 * MiB, 2 * MiB, 80_000]) {
    assertEquals(send({ cost: 0, uploadBytes }).state, "runs");
    assertEquals(sendMany(1000, { cost: 0, uploadBytes }).at(-1).state, "waits");
  }
  assertEquals(send().state, "runs");
});

Deno.test("bodies that arrive together are executed a few at a time", async () => {
  const { send, sendMany, tick, finish } = setUp();
  const requests = running(sendMany(64, LARGE)).map(({ permit }) => {
    permit.receive(8 * MiB);
    return send({ permit, isWrite: false });
  });
  const count = running(requests).length;
  assert(count > 0 && count < requests.length / 2, `${count} of ${requests.length} run`);
  await finish(requests);
  assertEquals(running(requests).length, count);
  await tick(IDLE, 50);
  assert(running(requests).length > count, "requests that hang hold nobody back");
});

Deno.test("a body whose copies do not fit waits for room, but not for ever", async () => {
  const { ledger, send, tick, finish } = setUp();
  for (const isFreed of [true, false]) {
    let fits = false;
    ledger.onAnnounced = () => fits;
    const { permit } = send(LARGE);
    permit.receive(8 * MiB);
    const request = send({ permit, isWrite: false });
    await tick(IDLE, 4);
    assertEquals(request.state, "waits");
    fits = isFreed;
    await tick(IDLE, isFreed ? 1 : 40);
    assertEquals(request.state, "runs");
    await finish([request]);
  }
});

Deno.test("stalled bodies make way, and go on within the bound", async () => {
  const { clock, ledger, send, sendMany, tick, finish } = setUp();
  const stalled = sendMany(16, LARGE);
  await tick(IDLE, 80);
  const prompt = send(LARGE);
  assertEquals([running(stalled).length, prompt.state], [16, "runs"]);
  await finish([prompt]);
  for (const upload of stalled) {
    upload.state = "waits";
    Promise.resolve(upload.permit.recordProgress(1, 8 * MiB)).then(() => upload.state = "runs");
  }
  await clock.advance();
  assert(running(stalled).length < 16 && ledger.read().uploads <= ledger.maxBytes / 8);
  while (running(stalled).length > 0) await finish(stalled);
  assert(stalled.every(({ state }) => state === "done"));
});

Deno.test("requests that outgrow their announcement stay bounded, and all finish", async () => {
  const { ledger, sendMany, tick } = setUp();
  let [peakBytes, finished] = [0, 0];
  for (const { permit } of sendMany(64, { cost: 0, uploadBytes: 100_000 })) {
    void (async () => {
      for (let sizeBytes = MiB; sizeBytes <= 16 * MiB; sizeBytes += MiB) {
        await permit.recordProgress(sizeBytes - MiB, sizeBytes);
        peakBytes = Math.max(peakBytes, ledger.read().uploads);
      }
      permit.finish();
      finished++;
    })();
  }
  for (let i = 0; i < 100 && finished < 64; i++) await tick(IDLE);
  assertEquals(finished, 64);
  assert(peakBytes < ledger.maxBytes / 4, `${peakBytes / MiB} MiB`);
});

Deno.test("a node without free memory reads one large body at a time", () => {
  const { ledger, sendMany } = setUp();
  ledger.setRoom(-MiB);
  assertEquals(running(sendMany(8, LARGE)).length, 1);
});

Deno.test("renewals always pass, but few requests that claim a reservation do", async () => {
  const { gate, tick } = setUp();
  const countPassing = (urgency) =>
    Array.from({ length: 100 }).filter(() =>
      gate.tryEnterUrgently(gate.createPermit(Cost.document), Cost.document, urgency)
    ).length;
  const holders = countPassing("reservation");
  assert(holders > 0 && holders < 100);
  assertEquals([countPassing("lease"), countPassing(undefined)], [100, 0]);
  await tick(BUSY);
  assertEquals(countPassing("reservation"), holders);
});

Deno.test("delayed writes start when the delay is lifted or has passed, and reads go on", async () => {
  const { clock, gate, send, tick } = setUp();
  gate.delayWrites(200);
  const [write, read] = [send(), send({ isWrite: false })];
  await tick(IDLE);
  assertEquals([write.state, read.state], ["waits", "runs"]);
  gate.delayWrites(0);
  await clock.advance();
  assertEquals(write.state, "runs");
  gate.delayWrites(200);
  const next = send();
  await tick(IDLE, 4);
  assertEquals(next.state, "runs");
});

Deno.test("a stopping node ends every wait", async () => {
  const { gate, send, sendMany, tick } = setUp();
  sendMany(10_000);
  const [http, redis] = [send(), send({ reject: undefined })];
  gate.close(100);
  await tick(BUSY, 2);
  assertEquals([http.state, redis.state, gate.waitingCount], ["stopping none", "runs", 0]);
});

Deno.test("a large body stays unread while freed memory leaves the process, but not for ever", async () => {
  const { ledger, send, tick, finish } = setUp();
  ledger.onAnnounced = () => false;
  for (const isReleased of [true, false]) {
    ledger.measureReleaseMs = () => 200;
    const requests = [send(LARGE), send({ ...LARGE, uploadBytes: MiB })];
    await tick(IDLE, 4);
    assertEquals(requests.map(({ state }) => state), ["waits", "runs"]);
    if (isReleased) ledger.measureReleaseMs = () => 0;
    await tick(IDLE, isReleased ? 1 : 40);
    assertEquals(requests[0].state, "runs");
    await finish(requests);
  }
});
