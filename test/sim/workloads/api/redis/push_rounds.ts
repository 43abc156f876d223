// Rounds on what the server pushes: Pub/Sub messages and invalidations.
// Under faults, a message may be missing. It is never wrong, repeated or out of order.

import { assert, assertEquals } from "@std/assert";
import type { Round, Session } from "./round.ts";

const RESP_VERSIONS = [2, 3] as const;
/** Patterns, and the channels among `CHANNELS` that each matches. */
const PATTERNS: Readonly<Record<string, readonly string[]>> = {
  "*": ["ab", "b", "a*"],
  "a?": ["ab", "a*"],
  "a\\*": ["a*"],
  "[b-d]": ["b"],
  "[^b]*b": ["ab"],
  "*[ab]": ["ab", "b"],
};
const CHANNELS = PATTERNS["*"];

export async function checkPubSub(round: Round): Promise<void> {
  const { name, isHealed, env: { random } } = round;
  const subscriber = await round.connect({ resp: random.pick(RESP_VERSIONS) });
  const publisher = await round.connect();
  const reachesSubscriber = isHealed || publisher.node === subscriber.node;
  const subscribed = { "": new Set<string>(), p: new Set<string>(), s: new Set<string>() };
  const count = (kind: string) =>
    kind === "s" ? subscribed.s.size : subscribed[""].size + subscribed.p.size;
  for (let step = 0; step < 8; step++) {
    const kind = random.pick(["", "p", "s"] as const);
    const own = subscribed[kind];
    const target = random.pick(kind === "p" ? Object.keys(PATTERNS) : CHANNELS);
    const verb = kind + (own.delete(target) ? "unsubscribe" : (own.add(target), "subscribe"));
    assertEquals(await subscriber.receive(`${verb} ${name}:${target}`), [
      [verb, `${name}:${target}`, count(kind)],
    ]);

    const [isShard, suffix, text] = [random.chance(0.3), random.pick(CHANNELS), `m${step}`];
    const channel = `${name}:${suffix}`;
    const direct = subscribed[isShard ? "s" : ""].has(suffix);
    const expected = [
      ...direct ? [[isShard ? "smessage" : "message", channel, text]] : [],
      ...[...isShard ? [] : subscribed.p].filter((pattern) => PATTERNS[pattern].includes(suffix))
        .map((pattern) => ["pmessage", `${name}:${pattern}`, channel, text]),
    ];
    const recipients = await publisher.call(`${isShard ? "S" : ""}PUBLISH ${channel} ${text}`);
    const [, subscribers] = await publisher.call<unknown[]>(
      `PUBSUB ${isShard ? "SHARD" : ""}NUMSUB ${channel}`,
    );
    const listed = await publisher.call<string[]>(
      `PUBSUB ${isShard ? "SHARD" : ""}CHANNELS ${name}:*`,
    );
    const received = await subscriber.receive();
    // The message may still be on its way to a node that did not respond.
    if (recipients === 0 && expected.length > 0 && !reachesSubscriber) return;
    assertEquals([recipients, received.sort()], [expected.length, expected.sort()], channel);
    if (!reachesSubscriber) continue;
    assertEquals(subscribers, Number(direct));
    const names = [...subscribed[isShard ? "s" : ""]].map((one) => `${name}:${one}`);
    assertEquals(listed.sort(), names.sort());
  }
  if (isHealed) assert(await publisher.call<number>("PUBSUB NUMPAT") >= subscribed.p.size);
  if (subscriber.resp === 2 && count("") > 0) await subscriber.expect(["GET a", /Can't execute/]);
  for (const kind of ["", "p", "s"] as const) {
    const confirmations = await subscriber.receive(`${kind}unsubscribe`);
    assertEquals(confirmations.length, Math.max(1, subscribed[kind].size));
    subscribed[kind].clear();
    assertEquals(confirmations.at(-1)![2], count(kind));
  }
  await checkDeferredPublish(subscriber, publisher, reachesSubscriber);
}

/** Checks that a transaction or script publishes once if it commits, and otherwise not at all. */
async function checkDeferredPublish(subscriber: Session, publisher: Session, isReliable: boolean) {
  const { round } = subscriber;
  const { name } = round;
  await subscriber.receive(`subscribe ${name}`);
  await publisher.expect(
    [`WATCH ${name}`, "OK"],
    [`SET ${name} 1`, "OK"],
    ["MULTI", "OK"],
    [`PUBLISH ${name} aborted`, "QUEUED"],
    ["EXEC", null],
  );
  const script = "redis.call('publish', KEYS[1], 'committed') return redis.call('incr', KEYS[1])";
  await publisher.expect([["EVAL", script, "1", name], 2], [`DEL ${name}`, 1]);
  const received: unknown[] = [];
  await round.waitFor("the message arrived", async () => {
    return received.push(...await subscriber.receive()) > 0 || !isReliable;
  });
  if (received.length > 0) assertEquals(received, [["message", name, "committed"]]);
}

/** Checks that a client-side cache learns of every change to its keys, and of no other change. */
export async function checkTracking(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const reader = await round.connect({ resp: random.pick(RESP_VERSIONS) });
  const writer = await round.connect();
  let listener = reader;
  let options = random.pick(["", " OPTIN", " OPTOUT", ` BCAST PREFIX {${name}}cached`]);
  const mode = options.split(" ")[1];
  if (reader.resp === 2 || random.chance(0.3)) {
    // A fault can keep another node's confirmation from arriving in time.
    const place = round.isHealed ? {} : { node: reader.node };
    listener = await round.connect({ ...place, resp: random.pick(RESP_VERSIONS) });
    await listener.receive("subscribe __redis__:invalidate");
    options += ` REDIRECT ${listener.id}`;
  }
  const noLoop = random.chance(0.5);
  await reader.expect([`CLIENT TRACKING ON${options}${noLoop ? " NOLOOP" : ""}`, "OK"]);
  const [cached, own, other] = ["cached", "cached-own", "other"].map((one) => `{${name}}${one}`);
  const read = async (key: string, isTracked: boolean, value: string | null) => {
    if (mode === "OPTIN" && isTracked) await reader.expect(["CLIENT CACHING YES", "OK"]);
    if (mode === "OPTOUT" && !isTracked) await reader.expect(["CLIENT CACHING NO", "OK"]);
    if (isTracked || mode !== undefined) await reader.expect([`GET ${key}`, value]);
  };
  for (let step = 0; step < 3; step++) {
    const old = step === 0 ? null : `v${step - 1}`;
    await read(cached, true, old);
    await read(other, false, old);
    await read(own, true, old);
    // The keys share a partition, so the invalidations arrive in this order.
    await reader.expect([`SET ${own} v${step}`, "OK"]);
    await writer.expect([`SET ${other} v${step}`, "OK"], [`SET ${cached} v${step}`, "OK"]);
    const keys: unknown[] = [];
    await round.waitFor(`${cached} was invalidated`, async () => {
      for (const message of await listener.receive()) keys.push(...[message.at(-1)].flat());
      return keys.includes(cached) || keys.includes(null);
    });
    assertEquals(keys.filter((key) => key !== null && key !== cached && key !== own), []);
    // Null invalidates all keys, and may be older than this step.
    if (keys.includes(null)) break;
    if (!noLoop) assert(keys.includes(own), "the client's own write caused no invalidation");
    else if (round.isHealed) assertEquals(keys, [cached], "NOLOOP");
  }
  await reader.expect(["CLIENT TRACKING OFF", "OK"], [`DEL ${cached} ${own} ${other}`, 3]);
}
