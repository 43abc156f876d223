// Checks the HTTP routes of locks, elections and rate limits, their agreement with the SDK, and the
// SDK's observers of elections and queues.

import { assert, assertEquals } from "@std/assert";
import { TIMEOUT_MS } from "../environment.ts";
import { expectEventually, NodeClient, type Round } from "./round.ts";

/** TTL of a lock that no round outlasts. The leftover check needs it to expire within a run. */
export const ROUND_LOCK_TTL_MS = 4000;

async function checkHttpLock(round: Round): Promise<void> {
  const { env, kv, name } = round;
  const kind = env.random.pick(["lock", "election"]);
  const [a, b] = [await NodeClient.find(round), await NodeClient.find(round)];
  const [ttl, startMs] = [ROUND_LOCK_TTL_MS / 1000, Date.now()];
  // The locks may have expired if a fault has delayed the round.
  const expect = (actual: unknown, expected: unknown) => {
    if (Date.now() - startMs < ROUND_LOCK_TTL_MS / 2) assertEquals(actual, expected);
  };
  const first = await a.post(`/${kind}`, { name, ttl, value: "first" });
  const { token } = first;
  const denied = await b.post(`/${kind}`, { name, ttl, wait: env.random.pick([0, 0.02]) }, 409);
  expect([denied.code, denied.token], ["locked", token]);
  const holder = await b.post(`/${kind}/holder`, { name }, 404);
  expect([holder.token, holder.value, holder.ttlMs <= ROUND_LOCK_TTL_MS], [token, "first", true]);
  if (kind === "election") expect(await kv.leader(name), { token, value: "first" });
  const { ttlMs } = await b.post(`/${kind}/renew`, { name, token }, 409);
  expect(ttlMs > ROUND_LOCK_TTL_MS / 4 && ttlMs <= ROUND_LOCK_TTL_MS, true);
  expect((await b.post(`/${kind}/wait`, { name, token }, 409)).front, true);
  const isGuarded = async () => (await b.post("/txn", { if: [first.guard], then: [] })).succeeded;
  expect(await isGuarded(), true);

  let hasWaited = false;
  const [second] = await Promise.allSettled([
    b.post(`/${kind}`, { name, ttl, wait: 1.5 }, 409).finally(() => hasWaited = true),
    env.sleep(50).then(async () => {
      const wasGrantedEarly = hasWaited;
      const { released } = await a.post(`/${kind}/release`, { name, token });
      return { wasGrantedEarly, released };
    }),
  ]).then(([second, release]) => {
    if (second.status === "rejected") throw second.reason;
    if (release.status === "rejected") throw release.reason;
    expect(
      [release.value.released, release.value.wasGrantedEarly && !second.value.code],
      [true, false],
    );
    return [second.value];
  });
  assert(second.code === undefined || !round.isLast, "a waiter did not get the released lock");
  if (second.code !== undefined) return;
  assert(second.token > token, `token ${second.token} follows ${token}`);
  assertEquals(await isGuarded(), false);
  assertEquals((await a.post(`/${kind}/renew`, { name, token }, 409)).code, "no-lease");
  assertEquals(await a.post(`/${kind}/release`, { name, token }), { released: false });
  expect(await a.post(`/${kind}/release`, { name, token: second.token }), { released: true });
}

/** Alternates between HTTP and the SDK, which must share one count. */
async function checkRateLimit(round: Round): Promise<void> {
  const { env, kv, name } = round;
  const http = await NodeClient.find(round);
  const [limit, windowMs] = [5, 100_000_000];
  for (let left = limit, i = 0; i < 5; i++) {
    const cost = 1 + env.random.int(3);
    const { allowed, remaining, retryAfterMs } = env.random.chance(0.7)
      ? await http.post("/rate-limit", { name, limit, cost, window: windowMs / 1000 })
      : await kv.rateLimit(name, { limit, cost, windowMs });
    assertEquals([allowed, retryAfterMs > 0], [cost <= left, cost > left]);
    if (allowed) assertEquals(remaining, left -= cost);
  }
}

/** Follows the leaders of an election, and the messages of a queue. */
async function checkObservers(round: Round): Promise<void> {
  const { kv, name } = round;
  const stop = new AbortController();
  const [leaders, messages]: unknown[][] = [[], []];
  const queue = kv.queue<number>(name, { visibilityMs: 100_000 });
  let isBroken = false;
  const observing = Promise.allSettled([async () => {
    for await (const leader of kv.leaders(`${name}o`, stop.signal)) leaders.push(leader);
  }, async () => {
    for await (const message of queue.receive(stop.signal)) {
      messages.push(message.value);
      await message.done();
    }
  }].map((observe) =>
    observe().catch((error) => {
      isBroken = true;
      if (!stop.signal.aborted) throw error;
    })
  ));
  try {
    const options = { ttlMs: ROUND_LOCK_TTL_MS, timeoutMs: TIMEOUT_MS };
    await using lease = await kv.elect(`${name}o`, { name }, options);
    for (const number of [1, 2]) await queue.send(number);
    await expectEventually(
      round,
      "the observers saw the leader and the messages",
      async () =>
        isBroken ||
        leaders.at(-1) !== undefined && messages.length >= 2 && await queue.size() === 0,
    );
    for (const leader of leaders) {
      if (leader !== undefined) assertEquals(leader, { value: { name }, token: lease.token });
    }
    assertEquals(messages.filter((one) => one !== 1 && one !== 2), []);
    assertEquals(messages, [...new Set(messages)]);
  } finally {
    stop.abort();
  }
  for (const result of await observing) if (result.status === "rejected") throw result.reason;
}

export async function checkCoordination(round: Round): Promise<void> {
  // A wrong clock can end a lock or a window at any time.
  if (round.env.hasClockFaults) return;
  const checks = [checkHttpLock, checkRateLimit, checkObservers];
  for (const check of round.isLast ? checks : [round.env.random.pick(checks)]) await check(round);
}
