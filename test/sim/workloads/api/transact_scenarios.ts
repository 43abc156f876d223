// Programs that use `kv.transact`, each with the checks of its guarantees (see `scenarios.ts`).
// Half of the runs give a program's keys a hash tag, and the others spread them over partitions.

import { assert, assertEquals } from "@std/assert";
import { GuardError, type Kv, PontoonError } from "../../../../src/client/mod.ts";
import { type Environment, TIMEOUT_MS } from "./environment.ts";
import type { Habit } from "./options.ts";
import { LEASE_TTL_MS, Ledger, listValues, type Scenario } from "./scenario.ts";
import { drawReads } from "./transact_generator.ts";

const QUOTA = 2;
const ACCOUNTS = 4;
const BALANCE = 10;
/** Number of reads after which the SDK validates its read set only when it has to. */
const LAZY_READS = 33;
const STOCK = 8;
/** TTL of idempotency keys, which no clock fault reaches. */
const RECEIPT_TTL_MS = 30 * 86_400_000;

function drawPrefix({ random }: Environment, name: string): string {
  return random.chance(0.5) ? `{${name}}` : `${name}/`;
}

/** Calls `step` twice at the same time, which makes conflicts common. */
async function twice(step: () => Promise<unknown>): Promise<void> {
  const results = await Promise.allSettled([step(), step()]);
  const errors = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  if (errors.length > 0) throw errors.find((one) => !(one instanceof PontoonError)) ?? errors[0];
}

/** A list followed by a write enforces a quota, which a phantom would exceed. */
export function quota(env: Environment, habits: readonly Habit[]): Scenario {
  const prefix = drawPrefix(env, "ticket");
  const sales = new Ledger();
  const refused = new Set<number>();
  let lastUser = 0;
  const buy = (kv: Kv) =>
    sales.record(async (sale) => {
      const user = lastUser;
      const options = env.random.pick([{}, { limit: QUOTA }, { limit: QUOTA, reverse: true }]);
      const isSold = await kv.transact(async (tx) => {
        if ((await tx.list(`${prefix}${user}/`, options)).length >= QUOTA) return false;
        await env.sleep(env.random.pick([0, 0, 30]));
        tx.set(`${prefix}${user}/${sale}`, { user, sale });
        return true;
      }, drawReads(env, habits));
      if (isSold) return;
      refused.add(user);
      lastUser = Math.max(lastUser, user + 1);
      return "none";
    });
  return {
    step: (kv) => twice(() => buy(kv)),
    async conclude(kv) {
      const tickets = await listValues<{ user: number; sale: number }>(kv, prefix);
      sales.check(tickets.map(({ sale }) => sale));
      for (let user = 0; user <= lastUser; user++) {
        const { length } = tickets.filter((ticket) => ticket.user === user);
        assert(refused.has(user) ? length === QUOTA : length <= QUOTA, `${user} has ${length}`);
      }
    },
  };
}

/**
 * Every run of a callback sees a constant total, even a run that is later retried (opacity). Only a
 * local run may see another total, and neither its result nor its error may then leave the call.
 */
export function bank(env: Environment, habits: readonly Habit[]): Scenario {
  const { random } = env;
  const prefix = drawPrefix(env, "bank");
  // An account is absent while it holds its opening balance, so transfers create and delete keys.
  const keys = Array.from({ length: ACCOUNTS }, (_, i) => `${prefix}account/${i}`);
  const unused = Array.from({ length: LAZY_READS }, (_, i) => `${prefix}unused/${i}`);
  const transfers = new Ledger();
  const sum = (changes: readonly number[]) => changes.reduce((a, b) => a + b, 0);
  /** The SDK would retry a failed assertion inside a stale run. */
  const wrongReads: number[][] = [];
  const transfer = (kv: Kv) =>
    transfers.record((number) => {
      const style = random.pick(["in turn", "lazily", "together", "list"]);
      const [from, step] = [random.int(ACCOUNTS), 1 + random.int(ACCOUNTS - 1)];
      const [to, amount] = [(from + step) % ACCOUNTS, random.pick([0, BALANCE, BALANCE])];
      const options = drawReads(env, habits);
      let runCount = 0;
      return kv.transact(async (tx) => {
        const isLocal = runCount++ === 0 && options.reads === "local";
        const changes: number[] = [];
        const read = async (i: number) => changes[i] = await tx.get<number>(keys[i]) ?? 0;
        if (style === "lazily") {
          // One request may not be large enough if the run has shrunk the limits.
          for (let i = 0; i < LAZY_READS; i += 11) {
            await Promise.all(unused.slice(i, i + 11).map((key) => tx.get(key)));
          }
        }
        if (style === "together") await Promise.all(keys.map((_, i) => read(i)));
        else if (style === "list") {
          await read(from);
          const found = await tx.list<number>(`${prefix}account/`);
          keys.forEach((key, i) => changes[i] ??= found.find((one) => one.key === key)?.value ?? 0);
        } else for (const i of keys.keys()) await read(i);
        if (sum(changes) !== 0 || Math.min(...changes) < -BALANCE) {
          if (!isLocal) wrongReads.push(changes);
          else if (random.chance(0.5)) return "inconsistent";
          else throw new Error(`a local run threw on an inconsistent state: ${changes}`);
        }
        if (amount === 0 || changes[from] - amount < -BALANCE) return "none";
        for (const [i, change] of [[from, changes[from] - amount], [to, changes[to] + amount]]) {
          if (change === 0) tx.delete(keys[i]);
          else tx.set(keys[i], change);
        }
        tx.set(`${prefix}log/${number}`, { number, from, to });
      }, options).then((result) => {
        assert(result !== "inconsistent", "a local run returned an inconsistent state");
        return result;
      });
    }).finally(() => assertEquals(wrongReads, [], "a callback saw an inconsistent state"));
  return {
    step: (kv) => twice(() => transfer(kv)),
    async conclude(kv) {
      const log = await listValues<{ number: number; from: number; to: number }>(
        kv,
        `${prefix}log`,
      );
      transfers.check(log.map(({ number }) => number));
      for (const [i, key] of keys.entries()) {
        const change = BALANCE *
          sum(log.map(({ from, to }) => Number(to === i) - Number(from === i)));
        assertEquals((await kv.get(key)).value ?? 0, change, key);
      }
    },
  };
}

/** Repeated orders with one idempotency key take stock and send their message at most once. */
export function orders(env: Environment, habits: readonly Habit[]): Scenario {
  const prefix = drawPrefix(env, "shop");
  const messageIds = new Map<number, string>();
  const mayBePlaced = new Set<number>();
  const soldOut = new Set<number>();
  let lastOrder = 0;
  const place = async (kv: Kv, order: number) => {
    const options = {
      idempotencyKey: `${prefix}receipt/${order}`,
      idempotencyTtlMs: RECEIPT_TTL_MS,
      timeoutMs: env.random.pick([TIMEOUT_MS, TIMEOUT_MS, 5 + env.random.int(50)]),
      ...drawReads(env, habits),
    };
    try {
      const id = await kv.transact((tx) => {
        tx.increment(`${prefix}sold`, 1, { max: STOCK });
        tx.increment(`${prefix}count/${order}`);
        return tx.enqueue(kv.queue<number>("orders"), order);
      }, options);
      assertEquals(id, messageIds.get(order) ?? id, `the results of order ${order} differ`);
      messageIds.set(order, id);
      mayBePlaced.add(order);
    } catch (error) {
      if (!(error instanceof PontoonError)) throw error;
      if (error.outcome === "unknown") mayBePlaced.add(order);
      if (error.code === "deadline" && options.timeoutMs < TIMEOUT_MS) return;
      if (error.code !== "out-of-range") throw error;
      if (error.outcome === "none") soldOut.add(order);
    }
  };
  return {
    step(kv) {
      if (env.random.chance(0.6)) lastOrder++;
      return twice(() => place(kv, lastOrder));
    },
    async conclude(kv) {
      const messages = await Array.fromAsync(kv.list<{ value: number }>("{queue/orders}/m/"));
      const placed = messages.map(({ value }) => value.value);
      assertEquals(placed, [...new Set(placed)], "an order sent two messages");
      assertEquals((await listValues(kv, `${prefix}count/`)).map(Number), placed.map(() => 1));
      assertEquals(Number((await kv.get(`${prefix}sold`)).value ?? 0), placed.length);
      assert(soldOut.size > 0 ? placed.length === STOCK : placed.length <= STOCK, `${placed}`);
      assertEquals(placed.filter((order) => soldOut.has(order) || !mayBePlaced.has(order)), []);
      for (const [order, id] of messageIds) {
        assert(String(messages[placed.indexOf(order)]?.key).endsWith(id), `${order} is lost`);
      }
    },
  };
}

/** No guarded commit lands after the next holder has acquired the lock. */
export function fencing(env: Environment, habits: readonly Habit[]): Scenario {
  const { random } = env;
  const keys = [..."abc"].map((letter) => `fenced/${letter}`);
  const commits = new Ledger();
  /** For each holder, its fencing token and the commits that it saw after acquiring the lock. */
  const observations: { readonly token: number; readonly seen: string }[] = [];
  const tokens: number[] = [];
  const parse = (text = "") => text.split(" ").slice(0, -1).map(Number);
  return {
    async step(kv) {
      await using lock = await kv.lock("fenced", { ttlMs: LEASE_TTL_MS, timeoutMs: TIMEOUT_MS });
      const { token } = lock;
      observations.push({ token, seen: (await kv.get<string>(random.pick(keys))).value ?? "" });
      // A release that races with the commit is a cheap way to lose the lock at any step.
      const releaseMs = random.pick([0, random.int(30), random.int(100), undefined]);
      const releasing = releaseMs === undefined
        ? undefined
        : env.sleep(releaseMs).then(() => lock.release()).catch(() => {});
      await commits.record(async (number) => {
        tokens[number] = token;
        await kv.transact(async (tx) => {
          tx.guard(lock);
          const text = await tx.get<string>(keys[0]) ?? "";
          for (const key of keys) tx.set(key, `${text}${number} `);
        }, drawReads(env, habits));
      }).catch((error) => {
        if (!(error instanceof GuardError)) throw error;
      }).finally(() => releasing);
    },
    async conclude(kv) {
      const [text, ...others] = (await kv.getMany<string>(keys)).map(({ value }) => value ?? "");
      assertEquals(others, [text, text]);
      commits.check(parse(text));
      for (const { token, seen } of observations) {
        const late = parse(text).filter((one) => tokens[one] < token && !parse(seen).includes(one));
        assertEquals(late, [], `earlier holders committed after ${token} had acquired the lock`);
      }
    },
  };
}
