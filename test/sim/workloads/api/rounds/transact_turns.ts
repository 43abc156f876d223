// Checks `kv.transact` against a steady writer of its keys. Callbacks whose writes depend on their
// reads must commit exactly once, every run must see a constant total, and each call must finish
// within a few runs: through the client's queue, a snapshot or a reservation.

import { assert, assertEquals } from "@std/assert";
import {
  CUTS_WAITING_MAX,
  PINNED_VIEWS_MAX,
  PINNED_VIEWS_RETAINED_BYTES_MAX,
  RESERVATIONS_MAX,
  RESERVATIONS_SIZE_BYTES_MAX,
  SNAPSHOT_HOLDERS_MAX,
  SNAPSHOTS_PER_TOKEN_MAX,
} from "../../../../../src/base/limits.ts";
import type { Kv, Transaction } from "../../../../../src/client/mod.ts";
import { connectSdk } from "../environment.ts";
import type { Round } from "./round.ts";

const ACCOUNTS = 4;
const CALLS = 3;
/** Timeout of a call, which waits for the others and for its own reruns. */
const TIMEOUT_MS = 10_000;
/** Runs of an audit: two optimistic ones, then the snapshot of one partition or of all. */
const AUDIT_RUNS_MAX = 3;
/** Runs of a writer: those of an audit, one that yields to the queue, and two with a reservation. */
const WRITER_RUNS_MAX = AUDIT_RUNS_MAX + 3;
/** Limit on the steady writer, which keeps a round short whatever happens to the calls. */
const TRANSFERS_MAX = 150;

/** Returns false if the run has shrunk a limit, so that a call may be denied a resource. */
function hasProductionLimits(): boolean {
  return Math.min(RESERVATIONS_MAX, CUTS_WAITING_MAX, SNAPSHOT_HOLDERS_MAX) > 100 &&
    Math.min(RESERVATIONS_SIZE_BYTES_MAX, PINNED_VIEWS_RETAINED_BYTES_MAX) > 2 ** 20 &&
    Math.min(PINNED_VIEWS_MAX, SNAPSHOTS_PER_TOKEN_MAX) > CALLS + 1;
}

const sum = (values: readonly number[]) => values.reduce((a, b) => a + b, 0);

export async function checkTransactTurns({ env, kv, name }: Round): Promise<void> {
  const { random } = env;
  const prefix = random.chance(0.5) ? `{${name}}turns/` : `${name}-turns/`;
  const keys = Array.from({ length: ACCOUNTS }, (_, i) => `${prefix}account/${i}`);
  const count = `${prefix}count`;
  await keys.reduce((change, key) => change.set(key, "0"), kv.atomic()).commit();
  /** The SDK would retry a failed assertion inside a stale run. */
  const wrongReads: number[][] = [];

  const readAll = async (tx: Transaction, style: string): Promise<number[]> => {
    const balances: number[] = [];
    if (style === "list") {
      await tx.get(keys[0]);
      await env.sleep(20);
      for (const { value } of await tx.listEntries(`${prefix}account/`)) {
        balances.push(Number(value));
      }
    } else {
      for (const key of keys) {
        balances.push(Number(style === "get" ? await tx.get(key) : (await tx.getEntry(key)).value));
      }
    }
    if (sum(balances) !== 0 || balances.length !== ACCOUNTS) wrongReads.push(balances);
    return balances;
  };

  const call = async (client: Kv, writes: boolean): Promise<number[]> => {
    const style = random.pick(["list", "get", "entry"]);
    const isSupported = hasProductionLimits();
    let runs = 0;
    const seen = await client.transact(async (tx) => {
      runs++;
      const balances = await readAll(tx, style);
      if (!writes) return [];
      // The richest account gives everything to the poorest.
      const [from, to] = [Math.max, Math.min].map((pick) => balances.indexOf(pick(...balances)));
      tx.set(keys[from], "0");
      tx.set(keys[to], `${balances[to] + (from === to ? 0 : balances[from])}`);
      const number = await tx.get<number>(count) ?? 0;
      tx.set(count, number + 1);
      await env.sleep(20);
      return [number];
    }, { timeoutMs: TIMEOUT_MS });
    const isPrompt = runs <= (writes ? WRITER_RUNS_MAX : AUDIT_RUNS_MAX) || !isSupported;
    assert(isPrompt || env.waives("a transaction gets its turn"), `${name} needed ${runs} runs`);
    return seen;
  };

  await using other = await connectSdk(env);
  if (other === undefined) return;
  let isOver = false;
  const transfer = async () => {
    for (let i = 0; !isOver && i < TRANSFERS_MAX; i++) {
      const [from, to] = [random.pick(keys), random.pick(keys)];
      await other.atomic().increment(from, -1).increment(to, 1).commit({ timeoutMs: TIMEOUT_MS });
    }
  };
  const calls = [call(kv, false), ...Array.from({ length: CALLS }, () => call(kv, true))];
  const ended = Promise.allSettled(calls).then(() => void (isOver = true));
  const results = await Promise.allSettled([transfer(), ...calls, ended]);
  assertEquals(wrongReads, [], "a callback saw an inconsistent state");
  const errors = results.flatMap((one) => one.status === "rejected" ? [one.reason] : []);
  if (errors.length > 0) throw errors.find((error) => error.name !== "PontoonError") ?? errors[0];
  const numbers = (await Promise.all(calls)).flat().sort();
  assertEquals(numbers, Array.from({ length: CALLS }, (_, i) => i), "an update was lost");
  const [total, ...balances] = (await kv.getMany([count, ...keys])).map(({ value }) =>
    Number(value)
  );
  assertEquals([total, sum(balances)], [CALLS, 0]);
}
