// Programs that exceed a limit on open resources or on the arguments of an SDK call, for
// `bounds.ts`. Each uses `count` of something, releases all of it, and throws the limit's error.

import { assertEquals } from "@std/assert";
import type { PontoonError, Transaction } from "../../../../../src/client/mod.ts";
import { connectSdk } from "../environment.ts";
import { Interrupted, Round as RedisRound, type Session } from "../redis/round.ts";
import type { NodeClient } from "./round.ts";

/** Time within which a healed network delivers the close of a connection. */
const CLOSE_DELAY_MS = 200;

export type Program = (client: NodeClient) => Promise<unknown>;

export function openStreams(count: number, path: string): Program {
  return async (client) => {
    using streams = new DisposableStack();
    for (let i = 0; i < count; i++) streams.use(await client.open({ method: "GET", path }));
  };
}

export function openWatches(count: number, key: string): Program {
  return async ({ round }) => {
    await using kv = (await connectSdk(round.env))!;
    for (let i = 0; i < count; i++) kv.watch({ key }).ready.catch(() => {});
  };
}

/** Sends `bytes` on each of `count` Redis connections, which stay open together. */
export function openConnections(count: number, bytes: string): Program {
  return async ({ round: { env, name }, node }) => {
    // The node counts a connection until its close arrives, which the next request could overtake.
    await using closing = new AsyncDisposableStack();
    if (count > 1) closing.defer(() => env.sleep(CLOSE_DELAY_MS));
    using round = new RedisRound(env, name, true);
    const sessions: Session[] = [];
    for (let i = 0; i < count; i++) {
      const session = await round.connect({ node, token: null }).catch((error) => {
        throw error instanceof Interrupted ? new Error("connection: refused") : error;
      });
      sessions.push(session);
    }
    // A request that reaches a rejected connection draws a reset, which can overtake the rejection.
    if (count > 1) await env.sleep(CLOSE_DELAY_MS);
    for (const session of sessions) {
      const [reply] = await session.exchange(bytes, 1);
      if (reply instanceof Error && !reply.message.startsWith("NOAUTH")) throw reply;
    }
  };
}

/** Deletes a range of `count` keys in a transaction. If that fails, all keys must remain. */
export function deleteRange(count: number, name: string): Program {
  return async ({ round: { kv } }) => {
    const prefix = `{${name}}range/`;
    for (let i = 0; i < count; i++) await kv.set(prefix + i, i);
    try {
      await kv.txn({ then: [{ op: "deleteRange", start: prefix, end: `${prefix}~` }] });
    } catch (error) {
      if ((error as PontoonError).outcome === "none") {
        assertEquals(await kv.count({ prefix }), count, "a rejected transaction deleted keys");
      }
      throw error;
    }
  };
}

/** Runs a transaction that takes `count` steps at once. */
export function transact(count: number, step: (tx: Transaction, i: number) => unknown): Program {
  return ({ round: { kv } }) =>
    kv.transact(async (tx) => {
      await Promise.all(Array.from({ length: count }, (_, i) => step(tx, i)));
    });
}
