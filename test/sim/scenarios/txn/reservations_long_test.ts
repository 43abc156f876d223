// Tests of reservations through the service of simulated nodes. Time is virtual.

import { assert, assertEquals } from "@std/assert";
import { Scope } from "../../../../src/auth/scope.ts";
import { scopedService } from "../../../../src/auth/scoped_service.ts";
import {
  RESERVATION_LEASE_MS,
  RESERVATION_MS_MAX,
  RESERVATION_TOKEN_SHARE,
  RESERVATIONS_MAX,
} from "../../../../src/base/limits.ts";
import { NOT_LEADER } from "../../../../src/node/api/errors.ts";
import { keepReserved } from "../../../../src/node/service.ts";
import { bareKey } from "../../../store/support.ts";
import { dropReservations, findReservations } from "../../world/cluster_state.ts";
import { ignoringProcessExit } from "../../idle_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { add, OPTIONS, put, txn, withServices } from "../../drivers/service_calls.ts";

const exclusive = (start) => ({ start, isRange: false, writes: true });
const shared = (start) => ({ start, isRange: false, writes: false });
const range = (start, end?) => ({ start, end, isRange: true, writes: false });
const reserve = (api, ...accesses) => api.reserve({ accesses }, OPTIONS);
const write = (api, key, options = {}) =>
  api.write(txn([add(key)]), undefined, { ...OPTIONS, ...options });
const transfer = (api, keys, options = {}) =>
  api.transact(txn(keys.map((key) => add(key))), undefined, {
    ...OPTIONS,
    ...options,
  });
const isBlocked = async (api, key) =>
  (await write(api, key, { failFastOnLock: true })).isReserved === true;
const clockOf = ({ scheduler }) => ({
  monotonicMs: () => scheduler.nowMs,
  setTimer: (ms, callback) => scheduler.schedule(ms, callback),
});

Deno.test("a reservation holds up other writes of its keys and ranges, and nothing else", () =>
  withServices({}, async ({ cluster, apis: [a, b, c], key, sleep, timed }) => {
    const [own, read, listed, other] = [key("own", 1), key("read", 2), key("r/", 1), key("s", 1)];
    const reservation = await reserve(a, exclusive(own), shared(read), range("r/", "r0"));
    assertEquals(reservation.partitions, [1, 2]);
    const waiting = [
      write(b, own),
      write(c, listed),
      b.writeBatch([{ command: put(read) }], OPTIONS).then(([one]) => one),
      transfer(c, [other, key("r/", 2)]),
    ].map(timed);
    const free = await Promise.all([
      b.read(own, OPTIONS),
      write(b, key("t", 1)),
      write(c, own, { reservation }),
      transfer(b, [own, read], { reservation }),
      reserve(c, shared(key("u", 2))),
    ].map(timed));
    assert(free.every(({ ok, ms }) => ok && ms < 60), JSON.stringify(free.map(({ ms }) => ms)));
    await sleep(300);
    c.releaseReservation(reservation);
    for (const { ok, ms } of await Promise.all(waiting)) {
      assert(ok && ms > 300 && ms < 450, `${ms}`);
    }
    await sleep(RESERVATION_LEASE_MS);
    assertEquals(findReservations(cluster.nodes), undefined);
  }));

Deno.test("shared reservations coexist, and conflicting requests are served in arrival order", () =>
  withServices({}, async ({ apis: [a, b, c], sleep }) => {
    const readers = [await reserve(a, shared("k")), await reserve(b, range("", undefined))];
    const order = [];
    const hold = async (name, api, access) => {
      const reservation = await reserve(api, access);
      order.push(`${name} sees ${(await api.read("k", OPTIONS)).record?.revision > 0}`);
      api.releaseReservation(reservation);
    };
    const all = [];
    for (
      const start of [
        () => hold("first", c, exclusive("k")),
        () => hold("second", a, shared("k")),
        () => write(b, "k"),
        () => hold("third", c, shared("k")),
      ]
    ) {
      all.push(start());
      await sleep(20);
    }
    assertEquals(order, []);
    readers.forEach((one) => a.releaseReservation(one));
    await Promise.all(all);
    assertEquals(order, ["first sees false", "second sees false", "third sees true"]);
  }));

Deno.test("a holder's comparisons hold beside constant writers, which then regain their rate", () =>
  withServices({}, async ({ apis, key, sleep, repeat }) => {
    const keys = [key("a", 1), key("b", 2)];
    let failed = 0;
    const load = repeat(27, async (loop) => {
      const api = apis[loop % 3];
      if (!(await (loop < 3 ? write(api, keys[0]) : transfer(api, keys))).ok) failed++;
    });
    const measure = async () => {
      const before = load.state.done;
      await sleep(400);
      return load.state.done - before;
    };
    const quiet = await measure();
    for (const api of apis) {
      const reservation = await reserve(api, ...keys.map(exclusive));
      const compares = [];
      for (const key of keys) {
        const { revision } = (await api.read(key, OPTIONS)).record;
        compares.push({ target: "revision", key, operator: "=", revision });
      }
      await sleep(30);
      const command = txn(keys.map((key) => add(key)), compares);
      const response = await api.transact(command, undefined, {
        ...OPTIONS,
        reservation,
      });
      api.releaseReservation(reservation);
      assertEquals(response.result?.succeeded, true);
    }
    await sleep(50);
    const after = await measure();
    await load.stop();
    assertEquals(failed, 0);
    assert(after > 0.75 * quiet, `${quiet} commits before, ${after} after`);
  }));

Deno.test("transactions get their turn between holders that never pause", () =>
  withServices({}, async ({ apis, key, sleep, repeat, timed }) => {
    const keys = [key("a", 1), key("b", 2)];
    const holders = repeat(6, async (loop) => {
      const reservation = await reserve(apis[loop % 3], exclusive(keys[loop % 2]));
      await sleep(20);
      apis[loop % 3].releaseReservation(reservation);
    });
    await sleep(50);
    const all = await Promise.all([0, 0, 0, 1].map((at) => timed(transfer(apis[at], keys))));
    await holders.stop();
    for (const { ok, ms } of all) assert(ok && ms < 700, `${ok} after ${ms} ms`);
  }));

Deno.test("a batch does not keep a member waiting for another member's reserved key", () =>
  withServices({}, async ({ cluster, apis: [a], key, timed }) => {
    const [hot, reserved, free] = [key("hot", 1), key("x", 2), key("y", 2)];
    const release = keepReserved(a, clockOf(cluster), await reserve(a, exclusive(reserved)));
    const [, heldUp, bystander] = [free, reserved, free].map((one) => transfer(a, [hot, one]));
    const { ok, ms } = await timed(bystander);
    assert(ok && ms < 300, `${ok} after ${ms} ms`);
    release();
    assert((await heldUp).ok);
  }));

Deno.test("holders that each write the other's key do not deadlock", () =>
  withServices({}, async ({ apis: [a, b], key, timed }) => {
    const keys = [key("a", 1), key("b", 2)];
    for (const send of [(api, i, more) => write(api, keys[1 - i], more), null]) {
      const held = [await reserve(a, exclusive(keys[0])), await reserve(b, exclusive(keys[1]))];
      const all = await Promise.all([a, b].map(async (api, i) => {
        const more = { reservation: held[i] };
        const response = await timed(send?.(api, i, more) ?? transfer(api, keys, more));
        api.releaseReservation(held[i]);
        return response;
      }));
      for (const { ok, ms } of all) assert(ok && ms < 200, `${ok} after ${ms} ms`);
    }
  }));

Deno.test("any node renews a reservation, until its maximum duration", () =>
  withServices({}, async ({ apis, sleep }) => {
    const reservation = await reserve(apis[0], exclusive("k"));
    for (let i = 0; i < 4; i++) {
      await sleep(0.6 * RESERVATION_LEASE_MS);
      assert(await apis[i % 3].renewReservation(reservation));
    }
    const late = await write(apis[1], "k", { timeoutMs: 300 });
    assertEquals([late.code, late.outcome, late.keys], ["busy", "none", ["k"]]);
    let heldMs = 0;
    for (; await apis[0].renewReservation(reservation); heldMs += 500) await sleep(500);
    assert(heldMs > RESERVATION_MS_MAX / 2 && heldMs <= RESERVATION_MS_MAX, `${heldMs}`);
    assertEquals((await apis[2].read("k", OPTIONS)).record, undefined);
  }));

Deno.test("all reservations of a crashed node together delay writers by one lease", () =>
  ignoringProcessExit(() =>
    withServices({ partitions: 1 }, async ({ cluster, apis, leaderOf, sleep, timed }) => {
      const holder = (leaderOf(1) + 1) % 3;
      for (let i = 0; i < 5; i++) reserve(apis[holder], exclusive("k"));
      await sleep(100);
      cluster.nodes[holder].crash();
      const { ok, ms } = await timed(write(apis[leaderOf(1)], "k"));
      assert(ok && ms > 500 && ms < RESERVATION_LEASE_MS + 50, `${ok} after ${ms} ms`);
    })
  ));

Deno.test("a reservation that waits for a lost partition does not block the others", () =>
  withServices({}, async ({ cluster, apis, key, leaderOf, sleep, timed }) => {
    const api = apis[leaderOf(1)];
    const keys = [key("a", 1), key("b", 2)];
    const { data } = cluster.replicas([cluster.nodes[leaderOf(2)]]).find((one) =>
      one.partition === 2
    );
    data.reserve = (_request, _deadlineMs, done) => done(NOT_LEADER);
    const reserving = reserve(api, ...keys.map(exclusive));
    await sleep(50);
    const { ok, ms } = await timed(write(api, keys[0]));
    assert(ok && ms > 500 && ms < 1200, `${ok} after ${ms} ms`);
    delete data.reserve;
    assertEquals((await reserving).partitions, [1, 2]);
    assert(await isBlocked(api, keys[0]));
  }));

Deno.test("waiters go on when their leader drops its reservations", () =>
  withServices({}, async ({ cluster, apis: [a, b, c], sleep, timed }) => {
    const reservation = await reserve(a, exclusive("k"));
    const waiting = timed(write(b, "k"));
    await sleep(50);
    dropReservations(cluster.nodes, () => true);
    const { ok, ms } = await waiting;
    assert(ok && ms < 150);
    assertEquals(await c.renewReservation(reservation), false);
    assert((await write(a, "k", { reservation })).ok);
  }));

Deno.test("a token reserves only keys that it may write, within its share", () =>
  withServices({ partitions: 1 }, async ({ cluster, apis: [api], sleep }) => {
    const as = (name, roles) => {
      const principal = { name, roles: new Set(roles), prefixes: ["app/"] };
      return scopedService(api, new Scope(principal, () => principal, clockOf(cluster)));
    };
    const [one, two, reader] = [as("one", ["write"]), as("two", ["write"]), as("r", ["read"])];
    for (
      const denied of [
        reserve(reader, shared("app/k")),
        reserve(one, exclusive("app/k"), shared("other")),
        reserve(one, range("app/", undefined)),
      ]
    ) assertEquals((await denied).code, "forbidden");

    const reservation = await reserve(one, exclusive("app/k"));
    assertEquals(await two.renewReservation({ ...reservation, owner: "one" }), false);
    two.releaseReservation({ ...reservation, owner: "one" });
    await sleep(20);
    assert(await isBlocked(two, "app/k"));

    const many = await Promise.all(
      Array.from({ length: RESERVATIONS_MAX }, (_, i) => reserve(one, exclusive(`app/${i}`))),
    );
    const granted = many.filter(({ ok }) => ok).length + 1;
    assertEquals(granted, RESERVATION_TOKEN_SHARE * RESERVATIONS_MAX);
    assertEquals((await reserve(one, exclusive("app/more"))).code, "overloaded");

    const large = (stem) =>
      Array.from({ length: 2500 }, (_, i) => exclusive(`app/${stem}${i}`.padEnd(4000, "-")));
    const first = await reserve(two, ...large("x"));
    assertEquals([first.ok, (await reserve(two, ...large("y"))).code], [true, "overloaded"]);
    two.releaseReservation(first);
    await sleep(20);
    assert((await reserve(two, ...large("y"))).ok);
  }));

Deno.test("a reservation skips the keys that its token may only read", () =>
  withServices({}, async ({ cluster, apis: [api] }) => {
    const roles = new Set(["read", "write"]);
    const principal = { name: "till", roles, prefixes: ["app/own/"], readPrefixes: ["app/"] };
    const till = scopedService(api, new Scope(principal, () => principal, clockOf(cluster)));
    assertEquals((await reserve(till, shared("other"))).code, "forbidden");
    assertEquals((await reserve(till, exclusive("app/k"), shared("app/l"))).partitions, []);
    assert((await reserve(till, range("app/", "app0"))).ok);
    assertEquals([await isBlocked(api, "app/k"), await isBlocked(api, "app/own/k")], [false, true]);
  }));

Deno.test("a range deletion gets its turn among shared locks", () =>
  withServices({}, async (rig) => {
    const { apis, key, sleep, repeat, timed } = rig;
    const setting = key("settings/", 1);
    await write(apis[0], setting);
    const load = repeat(24, async (loop) => {
      await sleep(loop % 7);
      const then = [{ kind: "get", key: setting }, add(key(`order/${loop}/`, 2))];
      await apis[loop % 3].transact(txn(then), undefined, OPTIONS);
    });
    await sleep(50);
    const options = { ...OPTIONS, timeoutMs: 600 };
    const cleared = await timed(apis[0].clear(1, "settings/", "settings0", undefined, options));
    await load.stop();
    assertEquals(cleared.applied?.result.deletedCount, 1);
    assert(cleared.ms < 100, `${cleared.ms} ms`);
  }));

for (const seed of [9, 12]) {
  Deno.test(`random holders and writers lose no update through a failover (seed ${seed})`, () =>
    withServices(
      { partitions: 3, seed },
      async ({ cluster, apis, key, leaderOf, sleep, repeat }) => {
        const random = new SeededRandom(seed);
        const keys = [1, 2, 3].flatMap((partition) => [key("a/", partition), key("b/", partition)]);
        const victim = leaderOf(2);
        const survivors = apis.filter((_, i) => i !== victim);
        const options = { ...OPTIONS, timeoutMs: 10_000 };
        const counts = new Map(keys.map((one) => [one, 0]));
        const errors = [];
        let requests = 0;
        const load = repeat(8, async (loop) => {
          const api = random.pick(survivors);
          const own = [...new Set([random.pick(keys), random.pick(keys)])];
          const listed = random.chance(0.3) ? [range("a/", "a0")] : [];
          const accesses = [...own.slice(random.int(2)).map(exclusive), ...listed];
          const reservation = loop < 4 ? await api.reserve({ accesses }, options) : undefined;
          if (reservation?.ok === false) return errors.push(reservation.detail);
          const args = [txn(own.map((one) => add(one))), bareKey(`${requests++}`)];
          const send = own.length === 1 ? api.write : api.transact;
          const response = await send.call(api, ...args, { ...options, reservation });
          if (reservation) random.pick(survivors).releaseReservation(reservation);
          if (response.ok) own.forEach((one) => counts.set(one, counts.get(one) + 1));
          else if (response.outcome !== "none" || response.isReserved) errors.push(response.detail);
        });
        await sleep(300);
        dropReservations(cluster.nodes, () => random.chance(0.5));
        await sleep(200);
        cluster.nodes[victim].process.incarnation.pause();
        await sleep(2500);
        await load.stop();
        assertEquals(errors, []);
        for (const [one, count] of counts) {
          assertEquals((await survivors[0].read(one, options)).record?.value, `${count}`);
        }
        await sleep(RESERVATION_LEASE_MS + 100);
        assertEquals(findReservations(cluster.nodes.toSpliced(victim, 1)), undefined);
      },
    ));
}
