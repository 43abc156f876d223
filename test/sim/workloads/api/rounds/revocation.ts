// Checks changes of a token that is in use. The token opens streams and waits for keys, and then its
// rights change at random. What it has lost must be out of its reach within one poll of the token
// file, and a token that has lost nothing must keep its streams.

import { assert, assertEquals } from "@std/assert";
import { REVOCATION_POLL_MS } from "../../../../../src/auth/mod.ts";
import { Push } from "../../../../../src/redis_data/resp/reply_parser.ts";
import { encodeRequest } from "../../../../redis/client.ts";
import { type Rights, setToken } from "../../../world/tokens.ts";
import { Interrupted, Round as RedisRound } from "../redis/round.ts";
import { expectEventually, NodeClient, type Round } from "./round.ts";

/** Text in the name and value of everything that is written after the change. */
const LATE = "late";
/** Time in which a stream that wrongly stays open delivers a change. */
const DELIVERY_MS = 300;

function drawChange({ env: { random } }: Round, rights: Rights, all: string[]): Rights | undefined {
  const lost = random.pick(rights.prefixes ?? all);
  const prefixes = (rights.prefixes ?? all).filter((prefix) => prefix !== lost);
  return random.pick([
    undefined,
    { ...rights, roles: ["write"] },
    { ...rights, prefixes },
    { ...rights, prefixes },
    { ...rights, prefixes: [...prefixes, `${lost}deeper/`] },
    { ...rights, prefixes: undefined },
    { ...rights, roles: [...rights.roles, "admin"], prefixes: undefined },
  ]);
}

async function play(round: Round, redis: RedisRound, root: NodeClient): Promise<void> {
  const { env, kv, name, isLast } = round;
  const all = [`${name}/a/`, `${name}/b/`, `{${name}}`];
  const prefixes = env.random.pick([all, all.slice(1), undefined]);
  const before: Rights = { roles: ["read", "write"], prefixes };
  setToken(name, before);
  const { node } = root;
  const http = new NodeClient(round, node, name);
  using streams = new DisposableStack();
  const headers = { authorization: `Bearer ${name}` };
  const listeners = [];
  for (const prefix of prefixes ?? all) {
    const path = `/watch?prefix=${encodeURIComponent(prefix)}`;
    const watch = streams.use(await http.open({ method: "GET", path, headers }));
    const [tracker, waiter] = [
      await redis.connect({ node, token: name, resp: 3 }),
      await redis.connect({ node, token: name }),
    ];
    await tracker.expect([`CLIENT TRACKING ON BCAST PREFIX ${prefix}`, "OK"]);
    const heard: unknown[] = [];
    for (const { client } of [tracker, waiter]) {
      client.onMessage = (message) => heard.push(message instanceof Push ? message.items : message);
    }
    waiter.client.send(encodeRequest(["BLPOP", `${prefix}list`, 0]));
    const watched = () => new TextDecoder().decode(watch.received());
    listeners.push({ prefix, watched, heard });
  }

  const after = drawChange(round, before, all);
  env.note(name, `changes from ${JSON.stringify(before)} to ${JSON.stringify(after)}`);
  await env.sleep(env.random.int(20));
  setToken(name, after);
  const mayRead = (prefix: string) =>
    after !== undefined && after.roles.includes("read") && (after.prefixes ?? all).includes(prefix);
  for (const { prefix } of listeners) {
    const path = `/key/${encodeURIComponent(`${prefix}absent`)}`;
    const { status } = await http.send({ method: "GET", path }, 401, 403, 404);
    assertEquals(status, mayRead(prefix) ? 404 : after === undefined ? 401 : 403, path);
  }

  await env.sleep(1.3 * REVOCATION_POLL_MS);
  const writer = await redis.connect();
  for (const { prefix } of listeners) {
    await kv.set(prefix + LATE, LATE);
    await writer.expect([`RPUSH ${prefix}list ${LATE}`, 1]);
  }
  await env.sleep(DELIVERY_MS);
  for (const { prefix, watched, heard } of listeners) {
    if (after?.prefixes === undefined && mayRead(prefix)) {
      const isServed = () => watched().includes(LATE) && JSON.stringify(heard).includes(LATE);
      await expectEventually(round, "a token that has lost nothing was served", isServed);
    }
    const seen = watched() + JSON.stringify(heard);
    if (mayRead(prefix) || !seen.includes(LATE)) continue;
    // A paused node may deliver a change before it polls.
    assert(!isLast && env.waives("revocation in time"), `${name} has lost ${prefix}: ${seen}`);
  }
}

export async function checkRevocation(round: Round): Promise<void> {
  const root = await NodeClient.find(round);
  if (!await root.requiresTokens()) return;
  using redis = new RedisRound(round.env, round.name, round.isLast);
  try {
    await play(round, redis, root);
  } catch (error) {
    if (!(error instanceof Interrupted)) throw error;
  } finally {
    setToken(round.name, undefined);
  }
}
