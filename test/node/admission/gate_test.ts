// Checks who waits at the admission gate, for how long, and in which order.

import { assert, assertEquals } from "@std/assert";
import { ADMISSION_WAITING_BYTES_MAX } from "../../../src/base/limits.ts";
import { Cost } from "../../../src/node/admission/cost.ts";
import { AdmissionGate } from "../../../src/node/admission/gate.ts";
import { NodeMetrics } from "../../../src/node/metrics.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const MiB = 1024 * 1024;
const IDLE = { lagMs: 0, isBusy: false, roundTripMs: 0 };
const BUSY = { lagMs: 40, isBusy: true, roundTripMs: 0 };

function setUp() {
  const clock = new VirtualClock();
  const gate = new AdmissionGate({ clock, meters: new NodeMetrics(), memoryMaxBytes: 512 * MiB });
  /** Sends a request, whose `state` is "waits", "runs" or the code of its rejection. */
  const send = (fields = {}) => {
    const request = {
      ...{ flow: "heavy", cost: Cost.call, isWrite: true, state: "waits" },
      ticket: gate.createTicket(Cost.call),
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
      request.ticket.finish();
    }
    await clock.advance();
  };
  return { clock, gate, send, sendMany, tick, finish };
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
  const requests = sendMany(20_000);
  const counts = [running(requests).length];
  for (const ticks of [8, 8, 1, 1]) {
    await tick(BUSY, ticks);
    await finish(requests);
    counts.push(running(requests).length);
  }
  assertEquals(counts.slice(1).map((count, i) => Math.sign(count - counts[i])), [-1, -1, 1, 1]);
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

Deno.test("only a request that names a timeout is rejected, and in time", async () => {
  const { send, sendMany, tick } = setUp();
  sendMany(10_000);
  const [hasty, patient, gone] = [{ timeoutMs: 500 }, {}, { isGone: () => true }].map(send);
  await tick(BUSY, 9);
  assertEquals([hasty.state, patient.state], ["overloaded none", "waits"]);
  assert(gone.state.endsWith("none"));
});

Deno.test("beyond the bound on waiting bytes, a request with a timeout is rejected", () => {
  const { send, sendMany } = setUp();
  sendMany(10_000);
  const requests = sendMany(3, { heldBytes: 0.4 * ADMISSION_WAITING_BYTES_MAX, timeoutMs: 60_000 });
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

Deno.test("large bodies wait for each other, but not for a slow uploader", async () => {
  const { send, sendMany, tick, finish } = setUp();
  const uploads = sendMany(8, { cost: 0, uploadBytes: 8 * MiB });
  assertEquals([running(uploads).length, send().state], [2, "runs"]);
  for (const { ticket } of running(uploads)) ticket.receive(8 * MiB);
  await tick(IDLE, 10);
  assertEquals(running(uploads).length, 2);
  await finish(uploads);
  assertEquals(running(uploads).length, 2);
  // Neither of these two ever sends its body.
  await tick(IDLE, 6);
  assertEquals(running(uploads).length, 4);
});

Deno.test("slow uploads that flow are bounded too, and those that stall count as they are", async () => {
  const { sendMany, tick } = setUp();
  const uploads = sendMany(64, { cost: 0, uploadBytes: 8 * MiB });
  for (let step = 1; step <= 60; step++) {
    for (const { ticket } of running(uploads)) ticket.recordProgress(step * 20_000);
    await tick(IDLE);
  }
  const count = running(uploads).length;
  assert(count > 2 && count <= 10, `${count} uploads are arriving`);
  await tick(IDLE, 20);
  assert(running(uploads).length > count);
});

Deno.test("renewals always pass, but few requests that claim a reservation do", async () => {
  const { gate, tick } = setUp();
  const countPassing = (urgency) =>
    Array.from({ length: 100 }).filter(() =>
      gate.tryEnterUrgently(gate.createTicket(Cost.document), Cost.document, urgency)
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
