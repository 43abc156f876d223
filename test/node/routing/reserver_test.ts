// Tests of how a holder acquires, renews and releases reservations, and commits with them.

import { assertEquals } from "@std/assert";
import { busy } from "../../../src/node/api/errors.ts";
import { estimateAccessesSize } from "../../../src/node/peer/reservation_codec.ts";
import { keepReserved, Reserver } from "../../../src/node/routing/reserver.ts";
import { RESERVATION_ID_MIN } from "../../../src/store/entries/envelope.ts";
import {
  RESERVATION_LEASE_MS,
  RESERVATION_MS_MAX,
  RESERVATION_TOKEN_SHARE,
  RESERVATIONS_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import {
  appliedAs,
  CallLog,
  createStub,
  LOST,
  OPTIONS,
  OVERLOADED,
  peek,
  reading,
  readingRange,
  writing,
} from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const ID = RESERVATION_ID_MIN;
const HELD = { ok: true, isHeld: true, appliedIndex: 7 };
const NOT_HELD = { ...HELD, isHeld: false };
const RESERVED = { ...busy(["k"]), isReserved: true };
const reservation = { id: ID, partitions: [1] };

/** Creates a reserver. A key's first digit is its partition. */
function createReserver() {
  const clock = new VirtualClock();
  const stubs = { reserve: createStub((partition) => partition) };
  for (const action of ["turn", "renew", "release"]) stubs[action] = createStub((id) => id);
  const sent = [];
  const read = (_, partition, request, options) => {
    sent.push({ partition, ...request, ...options });
    return stubs[request.action](partition);
  };
  const service = {
    partitionOf: (key) => Number(key.match(/\d/)),
    dataPartitions: () => [1, 2, 3],
  };
  const reserver = new Reserver({ clock, random: { float: () => 0 }, router: { read }, service });
  const acquire = (options = {}) =>
    reserver.acquire(
      "reserve",
      { accesses: [writing("2"), writing("1")] },
      { timeoutMs: 5000, ...options },
    );
  return { clock, reserver, acquire, sent, ...stubs };
}

Deno.test("partitions are reserved one at a time in ascending order", async () => {
  const { clock, acquire, reserve, sent } = createReserver();
  const acquired = acquire();
  assertEquals([reserve.open(), sent[0].client.hasGone], [[1], false]);
  await reserve.answer(HELD);
  await reserve.answer({ ...HELD, appliedIndex: 8 });
  const expected = { ok: true, id: ID, partitions: [1, 2], appliedIndexes: [7, 8] };
  assertEquals([await peek(acquired), clock.pendingMs], [expected, []]);
  assertEquals(sent[0].client.hasGone, true, "the router must not resend an ended attempt");
});

Deno.test("a range is reserved in every partition that can hold its keys", async () => {
  const rows = [
    [{ accesses: [readingRange("{2}a", "{2}b")] }, [2]],
    [{ accesses: [readingRange("{2}a")] }, [1, 2, 3]],
    [{ accesses: [readingRange("1", "2")] }, [1, 2, 3]],
    [{ accesses: [writing("1a"), reading("1b")] }, [1]],
  ];
  for (const [query, partitions] of rows) {
    const { reserver, reserve, sent } = createReserver();
    const acquired = reserver.acquire("reserve", query, OPTIONS);
    for (const _ of partitions) await reserve.answer(HELD);
    assertEquals((await peek(acquired)).partitions, partitions);
    assertEquals(sent[0].accesses, query.accesses);
  }
});

Deno.test("keys beyond a token's share cannot be reserved, but can wait for a turn", async () => {
  const bytesMax = RESERVATION_TOKEN_SHARE * RESERVATIONS_SIZE_BYTES_MAX;
  const rows = [["reserve", 0, undefined], ["reserve", 1, "overloaded"], ["turn", 1, undefined]];
  for (const [action, excessBytes, code] of rows) {
    const end = { length: bytesMax - estimateAccessesSize([writing("1")]) + excessBytes };
    const query = { accesses: [{ ...writing("1"), end }] };
    const acquired = createReserver().reserver.acquire(action, query, OPTIONS);
    assertEquals((await peek(acquired)).code, code);
  }
});

Deno.test("a failed acquisition releases every partition that it asked", async () => {
  const { acquire, reserve, release } = createReserver();
  const acquired = acquire();
  await reserve.answer(HELD);
  await reserve.answer(OVERLOADED);
  assertEquals([await peek(acquired), release.open()], [OVERLOADED, [1, 2]]);
});

Deno.test("nothing is reserved once the deadline is reached", async () => {
  const { acquire, reserve } = createReserver();
  assertEquals([(await peek(acquire({ timeoutMs: 0 }))).code, reserve.open()], ["busy", []]);
});

Deno.test("an acquisition starts over if a partition loses its part or is silent", async () => {
  const rows = [[[HELD, NOT_HELD], undefined], [[NOT_HELD, HELD], 1], [[HELD, LOST], 2]];
  for (const [renewals, lost] of rows) {
    const { clock, acquire, reserve, renew, release, sent } = createReserver();
    acquire();
    await reserve.answer(HELD);
    await clock.advance(RESERVATION_LEASE_MS / 4);
    await renew.answer(...renewals);
    assertEquals([release.open(), renew.open()], lost ? [[1, 2], [lost]] : [[], []]);
    if (lost === undefined) continue;
    assertEquals(sent.at(-1).id, 0);
    await renew.answer(NOT_HELD);
    assertEquals(reserve.open(), [2, 1]);
  }
});

Deno.test("an acquisition fails if the lost partition does not return", async () => {
  const { clock, acquire, reserve, renew } = createReserver();
  const acquired = acquire();
  await reserve.answer(HELD);
  await clock.advance(RESERVATION_LEASE_MS / 4);
  await renew.answer(LOST, LOST);
  await renew.answer(OVERLOADED);
  assertEquals(await peek(acquired), OVERLOADED);
});

Deno.test("an acquisition that holds nothing outwaits silence, until its client leaves", async () => {
  const { clock, acquire, renew, release } = createReserver();
  const client = { hasGone: false };
  acquire({ client });
  await clock.advance(RESERVATION_LEASE_MS / 4);
  await renew.answer(LOST);
  assertEquals(release.open(), []);
  client.hasGone = true;
  await clock.advance(RESERVATION_LEASE_MS / 4);
  assertEquals([release.open(), renew.open()], [[1], []]);
});

Deno.test("a renewal succeeds only if every partition still has the reservation", async () => {
  const rows = [
    [ID, [1, 2], [HELD, HELD], true],
    [ID, [1, 2], [HELD, NOT_HELD], false],
    [ID, [1, 2], [LOST, HELD], false],
    [ID - 1, [1], [], false],
  ];
  for (const [id, partitions, responses, isHeld] of rows) {
    const { reserver, renew } = createReserver();
    const renewed = reserver.renewReservation({ id, partitions });
    await renew.answer(...responses);
    assertEquals(await peek(renewed), isHeld);
  }
});

Deno.test("a kept reservation is renewed until its release or its maximum age", async () => {
  const clock = new VirtualClock();
  const calls = new CallLog();
  const service = calls.spies("renewReservation", "releaseReservation");
  const release = keepReserved(service, clock, reservation);
  await clock.advance(RESERVATION_LEASE_MS / 2);
  release();
  assertEquals(calls.takeNames(), ["renewReservation", "renewReservation", "releaseReservation"]);
  assertEquals(clock.pendingMs, []);
  keepReserved(service, clock, reservation);
  await clock.advance(RESERVATION_MS_MAX + RESERVATION_LEASE_MS);
  const count = 4 * RESERVATION_MS_MAX / RESERVATION_LEASE_MS;
  assertEquals([calls.take().length, clock.pendingMs], [count, []]);
});

Deno.test("a write is sent without a reservation that is empty or invalid", async () => {
  for (const unusable of [undefined, { id: ID, partitions: [] }, { id: 1, partitions: [1] }]) {
    const options = { ...OPTIONS, reservation: unusable };
    assertEquals(await createReserver().reserver.commit(options, true, (sent) => sent), OPTIONS);
  }
});

const DONE = appliedAs({ kind: "none" });
const TABLE_FULL = { kind: "idempotency-table-full" };

const COMMITS = [
  ["is applied", true, [DONE], DONE],
  ["is rejected", true, [OVERLOADED], OVERLOADED],
  ["is lost and cannot be repeated", false, [LOST], LOST],
  ["meets another holder", false, [RESERVED, OVERLOADED], OVERLOADED],
  ["is lost and then applied", true, [LOST, DONE], DONE],
  ["is lost and then rejected", true, [LOST, OVERLOADED], LOST],
  ["is lost and then finds a full table", true, [LOST, appliedAs(TABLE_FULL)], LOST],
  [
    "is lost and then finds a full table in 2PC",
    true,
    [LOST, { ok: true, result: TABLE_FULL }],
    LOST,
  ],
];

for (const [what, isRepeatable, responses, expected] of COMMITS) {
  Deno.test(`a holder learns the outcome of a write that ${what}`, async () => {
    const { reserver, release } = createReserver();
    const send = createStub((options) => options);
    const committed = reserver.commit({ ...OPTIONS, reservation }, isRepeatable, send);
    for (const [i, response] of responses.entries()) {
      assertEquals(send.open(), [i === 0 ? { ...OPTIONS, reservation } : OPTIONS]);
      await send.answer(response);
    }
    assertEquals([await peek(committed), release.open().length], [expected, responses.length - 1]);
  });
}

Deno.test("a holder's write is sent again only with at least 100 ms left", async () => {
  for (const [timeoutMs, expected] of [[99, RESERVED], [100, "pending"]]) {
    const send = createStub();
    const committed = createReserver().reserver.commit({ timeoutMs, reservation }, false, send);
    await send.answer(RESERVED);
    assertEquals(await peek(committed), expected);
  }
});
