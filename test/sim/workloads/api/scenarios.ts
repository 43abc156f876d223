// Programs that use the SDK's coordination features, each with the checks of its guarantees.
// Several clients run the steps of one scenario concurrently. A step may throw a `PontoonError`.

import type { Kv, Lease } from "../../../../src/client/mod.ts";
import { assert, assertEquals } from "@std/assert";
import { type Environment, TIMEOUT_MS } from "./environment.ts";
import type { Habit, ScenarioName } from "./options.ts";
import { runBurst } from "./rounds/bursts.ts";
import { LEASE_TTL_MS, Ledger, listValues, type Scenario } from "./scenario.ts";
import { bank, fencing, orders, quota } from "./transact_scenarios.ts";

const VISIBILITY_MS = 300;
/** Bounds on how much earlier and later than its deadline an undisturbed key expires. */
const EARLY_MS_MAX = 100;
const LATE_MS_MAX = 500;

/** Returns whether something may end `earlyMs` before its deadline. */
function isOnTime(env: Environment, earlyMs: number): boolean {
  return earlyMs <= EARLY_MS_MAX || env.hasClockFaults;
}

/** Holders exclude each other, and guarded writes arrive in the order of their fencing tokens. */
function mutex(env: Environment, kind: "lock" | "election"): Scenario {
  const holders = new Set<Lease>();
  const key = `{${kind}/m}tokens`;
  let lastToken = 0;
  return {
    async step(kv) {
      const options = { ttlMs: LEASE_TTL_MS, timeoutMs: TIMEOUT_MS };
      const tokenBefore = lastToken;
      const acquire = kind === "lock" ? env.random.pick(["lock", "tryLock"] as const) : undefined;
      await using lock = await (acquire ? kv[acquire]("m", options) : kv.elect("m", 1, options));
      if (lock === undefined) return;
      assert(lock.token > tokenBefore, `token ${lock.token} follows ${tokenBefore}`);
      lastToken = Math.max(lastToken, lock.token);
      // After a pause, the timers that abort the signals need a turn.
      await env.sleep(1);
      const live = [...holders.add(lock)].filter(({ signal }) => !signal.aborted);
      assert(live.length <= 1 || env.hasClockFaults, `holders ${live.map(({ token }) => token)}`);
      try {
        await env.sleep(env.random.pick([5, 50, 400]));
        await kv.txn({ if: [lock.guard], then: [{ op: "append", key, value: `${lock.token} ` }] });
      } finally {
        holders.delete(lock);
      }
    },
    async conclude(kv) {
      const tokens = ((await kv.get<string>(key)).value ?? "").split(" ").slice(0, -1).map(Number);
      assertEquals(tokens, [...new Set(tokens)].sort((a, b) => a - b));
      assertEquals(await listValues(kv, `{${kind}/m}/`), [], "waiters are left over");
    },
  };
}

/** A lease that nobody keeps alive ends one TTL after its grant or its renewal. */
export async function checkLeaseDeadline(env: Environment, kv: Kv, key: string): Promise<void> {
  let startMs = Date.now();
  const { results: [granted] } = await kv.txn({
    then: [
      { op: "grant", key, ttl: LEASE_TTL_MS / 1000 },
      { op: "put", key, value: "leased", lease: "new" },
    ],
  });
  if (env.random.chance(0.5)) {
    await env.sleep(LEASE_TTL_MS / 2);
    const renewalMs = Date.now();
    await kv.txn({ then: [{ op: "renew", key, lease: (granted as { lease: number }).lease }] });
    startMs = renewalMs;
  }
  const latestMs = Date.now() + LEASE_TTL_MS + LATE_MS_MAX;
  for (let askedMs = Date.now(); (await kv.get(key)).revision > 0; askedMs = Date.now()) {
    if (askedMs > latestMs) {
      return assert(
        env.hasClockFaults || env.waives("a lease ends in time"),
        `${key} still exists`,
      );
    }
    await env.sleep(EARLY_MS_MAX);
  }
  const earlyMs = startMs + LEASE_TTL_MS - Date.now();
  assert(isOnTime(env, earlyMs), `the lease of ${key} ended ${earlyMs} ms early`);
}

/** The keys of a lease exist while the SDK keeps it alive, and its guard ends with the first. */
function lease(env: Environment): Scenario {
  let count = 0;
  return {
    async step(kv) {
      const isTagged = env.random.chance(0.3);
      const prefix = `lease/${isTagged ? "{lease}" : ""}${++count}/`;
      if (env.random.chance(0.4)) return await checkLeaseDeadline(env, kv, prefix);
      await using lease = await kv.lease("{lease}", { ttlMs: LEASE_TTL_MS });
      const keys = [`${prefix}a`, `${prefix}b`];
      await kv.atomic().set(keys[0], 1, { lease }).set(keys[1], 1, { lease }).commit();
      await env.sleep(env.random.pick([10, 2 * LEASE_TTL_MS]));
      const { results } = await kv.txn({ then: keys.map((key) => ({ op: "get", key })) });
      const { length } = results.filter((result) => result.op === "get" && result.entry);
      await env.sleep(1);
      const mayBeLost = lease.signal.aborted || env.hasClockFaults;
      assert(length === 2 || mayBeLost, `${length} keys of ${prefix} exist`);
      if (isTagged) assert(length !== 1, `the keys of ${prefix} ended apart`);
      else if (length < 2) assertEquals((await kv.txn({ if: [lease.guard] })).succeeded, false);
    },
    conclude: async (kv) => assertEquals(await listValues(kv, "lease/"), []),
  };
}

/**
 * No message is lost, no attempt is delivered twice, a completed message does not return, and a
 * claimed or delayed message stays invisible until its time.
 */
function queue(env: Environment): Scenario {
  const sent = new Ledger();
  const deliveries = new Set<string>();
  const completed = new Set<number>();
  const mayBeCompleted = new Set<number>();
  /** Time before which each delivery's claim cannot have ended, unless it was given back. */
  const claimedUntilMs = new Map<string, number>();
  const open = (kv: Kv) => kv.queue<number>("q", { visibilityMs: VISIBILITY_MS, maxAttempts: 3 });
  const receive = async (kv: Kv) => {
    const completedBefore = [...completed];
    const startMs = Date.now();
    const message = await open(kv).tryReceive();
    if (message === undefined) return;
    const { value, attempt } = message;
    claimedUntilMs.set(`${value}/${attempt}`, startMs + VISIBILITY_MS);
    const earlyMs = (claimedUntilMs.get(`${value}/${attempt - 1}`) ?? 0) - Date.now();
    assert(isOnTime(env, earlyMs), `message ${value} was delivered again ${earlyMs} ms early`);
    assert(!completedBefore.includes(value), `completed message ${value} was delivered`);
    assert(!deliveries.has(`${value}/${attempt}`), `attempt ${attempt} of ${value} was repeated`);
    deliveries.add(`${value}/${attempt}`);
    await env.sleep(env.random.pick([1, 50, VISIBILITY_MS + 50]));
    const action = env.random.pick(["done", "done", "extend", "giveBack"] as const);
    if (action === "done") mayBeCompleted.add(value);
    if (action === "giveBack") claimedUntilMs.delete(`${value}/${attempt}`);
    const actedMs = Date.now();
    if (!await message[action]()) return;
    if (action === "extend") claimedUntilMs.set(`${value}/${attempt}`, actedMs + VISIBILITY_MS);
    if (action !== "done") return;
    assert(!completed.has(value), `message ${value} was completed twice`);
    completed.add(value);
  };
  return {
    async step(kv) {
      if (env.random.chance(0.5)) {
        return await sent.record((number) => {
          const isDelayed = number % 3 === 2;
          if (isDelayed) claimedUntilMs.set(`${number}/0`, Date.now() + VISIBILITY_MS);
          return open(kv).send(number, { delayMs: isDelayed ? VISIBILITY_MS : 0 });
        });
      }
      // Receivers that start a moment apart meet at every step of a claim.
      await runBurst(3, (i) => env.sleep(i * env.random.int(20)).then(() => receive(kv)));
    },
    async conclude(kv) {
      const delayed = await listValues<{ value: number }>(kv, "{queue/q}/s/");
      const waiting = await listValues<{ value: number }>(kv, "{queue/q}/m/");
      const left = [...delayed, ...waiting, ...await open(kv).deadLetters()].map(({ value }) =>
        value
      );
      assertEquals(left.filter((value) => completed.has(value)), []);
      sent.check([...left, ...mayBeCompleted]);
    },
  };
}

/** Every allowed hit is counted exactly once. */
function rateLimit(): Scenario {
  const options = { limit: 15, windowMs: 100_000_000 };
  const remainders = new Set<number>();
  let mayBeCounted = 0;
  return {
    async step(kv) {
      mayBeCounted++;
      const { allowed, remaining } = await kv.rateLimit("r", options);
      if (!allowed) {
        return assert(mayBeCounted > options.limit, "a hit within the limit was denied");
      }
      assert(remaining >= 0 && !remainders.has(remaining), `${remaining} hits remained twice`);
      remainders.add(remaining);
    },
    async conclude(kv) {
      const count = Number((await listValues(kv, "{rate/r}/"))[0] ?? 0);
      assert(remainders.size <= count && count <= mayBeCounted, `${count} hits were counted`);
    },
  };
}

/** `putStamped` appends each record once, after all records that were acknowledged before. */
function log(): Scenario {
  const appended = new Ledger();
  let lastKey = "";
  return {
    step: (kv) =>
      appended.record(async (json) => {
        const before = lastKey;
        const { results } = await kv.txn({ then: [{ op: "putStamped", prefix: "{log}", json }] });
        const { key } = results[0] as { key: string };
        assert(key > before, `${key} follows ${before}`);
        if (key > lastKey) lastKey = key;
      }),
    async conclude(kv) {
      const numbers = await listValues<number>(kv, "{log}");
      assertEquals(numbers, [...new Set(numbers)]);
      appended.check(numbers);
    },
  };
}

type Factory = (env: Environment, habits: readonly Habit[]) => Scenario;

export const SCENARIO_FACTORIES: Readonly<Record<ScenarioName, Factory>> = {
  lock: (env) => mutex(env, "lock"),
  election: (env) => mutex(env, "election"),
  lease,
  queue,
  "rate-limit": rateLimit,
  log,
  quota,
  bank,
  orders,
  fencing,
};
