// Rounds on data: recorded transcripts, iteration with cursors, and clients that block.

import { assert, assertEquals } from "@std/assert";
import { HyperLogLog } from "../../../../../src/redis_data/hyperloglog.ts";
import { plain } from "../../../../redis/comparable_replies.ts";
import { Interrupted, type Round } from "./round.ts";
import { readTranscripts, replay, type Topic } from "./transcript.ts";

/** Replays a random transcript on keys that share a partition, or on keys that do not. */
export async function checkTranscript(round: Round, topic: Topic): Promise<void> {
  const { name, isHealed, env: { random, hasClockFaults, mayExpireLate } } = round;
  const transcript = random.pick(readTranscripts().filter((one) => one.topic === topic));
  // Stop before the first TTL if a clock may jump ahead.
  const end = transcript.exchanges.findIndex(({ words }) =>
    (hasClockFaults || mayExpireLate) && /expire|'px'/.test(words.join())
  );
  // `SCRIPT KILL` would end the scripts of other clients, which the recording does not have.
  const exchanges = transcript.exchanges.slice(0, end >= 0 ? end : undefined)
    .filter(({ words }) => words.join(" ") !== "script kill");
  const session = await round.connect({ resp: transcript.resp });
  await replay(
    { ...transcript, exchanges },
    {
      random,
      prefix: random.chance(0.3) ? `{${name}}` : `${name}/`,
      send: (requests) => session.send(requests),
      throwIfExplained(words, reply) {
        round.endIfFailed(reply);
        // A blocking command times out if its partition is slow to respond.
        const blocks = /^(b[lrz]|x.* block )/.test(words.join(" "));
        if (blocks && reply === null && !isHealed) throw new Interrupted();
      },
    },
  );
}

/** Reads a value in the same batch as a write. A replayed result is too small to retain the value. */
export async function checkBatchedReads(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const session = await round.connect();
  let value = "x".padStart(random.pick([400, 5000, 5000]), "\0");
  await session.expect([`SETRANGE ${name} ${value.length - 1} x`, value.length]);
  for (let i = 0; i < 10; i++) {
    const read = (): [string, unknown] =>
      random.pick([[`GETRANGE ${name} -3 -1`, value.slice(-3)], [`STRLEN ${name}`, value.length]]);
    const before = read();
    value += i;
    await session.expect(before, [`APPEND ${name} ${i}`, value.length], read());
  }
  await session.expect([`DEL ${name}`, 1]);
}

/** Pipelines writes between reads whose replies are long enough to cause backpressure. */
export async function checkLongPipeline(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const session = await round.connect();
  const length = random.pick([300, 100_000, 100_000, 100_000]);
  await session.expect([`SETRANGE ${name} ${length - 1} x`, length]);
  const value = "x".padStart(length, "\0");
  const keys = [..."abcd"].map((letter) => name + letter);
  let holder = keys[0];
  const steps: [request: string, reply: unknown][] = [[`INCR ${holder}`, 1]];
  for (let count = 1; steps.length < 30;) {
    for (let reads = random.int(14); reads > 0; reads--) steps.push([`GET ${name}`, value]);
    steps.push(
      [`RENAME ${holder} ${holder = random.pick(keys)}`, "OK"],
      [`INCR ${holder}`, ++count],
    );
  }
  await session.expect(...steps, [`DEL ${name} ${holder}`, 2]);
}

/** For each type, the commands that add an item and remove one, and that iterate. */
const ITERABLES = [
  { add: "SET K/M 1", remove: "DEL K/M", scan: "SCAN", stride: 1 },
  { add: "SADD K M", remove: "SREM K M", scan: "SSCAN K", stride: 1 },
  { add: "HSET K M 1", remove: "HDEL K M", scan: "HSCAN K", stride: 2 },
  { add: "ZADD K 1 M", remove: "ZREM K M", scan: "ZSCAN K", stride: 2 },
] as const;

/**
 * Checks the guarantee of the SCAN family while items are added and removed: an iteration returns
 * every matching item that is present throughout, and none that is absent throughout.
 */
export async function checkScan(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const { add, remove, scan, stride } = random.pick(ITERABLES);
  const session = await round.connect({ resp: random.pick([2, 3]) });
  // The longer items make a large collection even with the default limits.
  const padding = "-".repeat(scan === "SCAN" ? 0 : random.pick([0, 900]));
  const items = Array.from({ length: 24 }, (_, i) => `${i}${padding}`);
  const fill = (template: string, item: string) =>
    template.replace(/ K\b/, ` ${name}`).replace(/\bM\b/, item);
  const write = (template: string, some: string[]) =>
    session.expect(...some.map((item) => [fill(template, item), /^(OK|0|1)$/] as const));
  const second = await round.connect({ resp: session.resp });
  const select = `SELECT ${random.pick([0, 3])}`;
  for (const one of [session, second]) await one.expect([select, "OK"]);
  await write(add, items.slice(0, 20));
  await write(remove, items.slice(0, 2));
  const start = scan === "SCAN" ? `${name}/` : "";
  const [glob, pattern] = random.pick([["*", /^/], ["1*", /^1/], ["*[2-6]*", /[2-6]/]] as const);
  const type = scan === "SCAN" && random.chance(0.5) ? " TYPE string" : "";
  const options = `MATCH ${start}${glob} COUNT ${random.pick([3, 7, 100])}${type}`;
  const stable = new Set(items.slice(2, 20));
  const found = new Set<string>();
  let cursor = "0";
  for (let pages = 0; pages === 0 || cursor !== "0"; pages++) {
    assert(pages < 100, `${scan} does not end`);
    const reply = await random.pick([session, second]).call<[string, string[]]>(
      `${fill(scan, "")} ${cursor} ${options}`,
    );
    // A fault can take away every node that has the cursor.
    if (/invalid cursor/.test(`${reply}`) && !round.isHealed) return;
    assert(Array.isArray(reply), `${scan} returned ${reply}`);
    cursor = reply[0];
    reply[1].forEach((one, i) => i % stride === 0 && found.add(one.slice(start.length)));
    const item = random.pick(items.slice(2));
    await write(stable.delete(item) ? remove : add, [item]);
  }
  assertEquals([...stable].filter((item) => pattern.test(item) && !found.has(item)), [], "missed");
  const isAllowed = (item: string) => pattern.test(item) && items.indexOf(item) >= 2;
  assertEquals([...found].filter((item) => !isAllowed(item)), [], "invented");
  await write(remove, items);
}

/** Blocking requests on the key K, and the request that adds the element V for them. */
const BLOCKING = [
  ["BLPOP K-other K 0", "RPUSH K V"],
  ["BRPOP K 0", "LPUSH K V"],
  ["BLMOVE K K-done LEFT LEFT 0", "RPUSH K V"],
  ["BLMPOP 0 2 K-other K LEFT", "RPUSH K V"],
  ["BZPOPMIN K K-other 0", "ZADD K 1 V"],
  ["BZMPOP 0 1 K MAX", "ZADD K 1 V"],
  ["XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS K >", "XADD K * f V"],
  ["XREAD BLOCK 0 STREAMS K $", "XADD K * f V"],
] as const;

/** Checks that a write wakes blocked clients, and that each element is consumed once. */
export async function checkBlocking(round: Round): Promise<void> {
  const { name, isHealed, env: { random, sleep } } = round;
  const [block, add] = random.pick(BLOCKING).map((line) => line.replace(/ K\b/g, ` ${name}`));
  const select = [`SELECT ${random.pick([0, 2])}`, "OK"] as const;
  const producer = await round.connect();
  await producer.expect(select);
  if (block.startsWith("X")) await producer.expect([`XGROUP CREATE ${name} g $ MKSTREAM`, "OK"]);
  const pending = [];
  for (let i = 0; i < 2; i++) {
    const consumer = await round.connect({ node: producer.node, resp: random.pick([2, 3]) });
    await consumer.expect(select);
    pending.push(consumer.send([block]));
    await round.waitFor("the client blocked", async () => {
      return / flags=b /.test(await producer.call<string>(`CLIENT LIST ID ${consumer.id}`));
    });
    // The flag is set before the first attempt has found the keys empty.
    await sleep(isHealed ? 500 : 50);
  }
  const writer = await round.connect();
  await writer.expect(select);
  for (const element of ["first", "second"]) {
    await writer.expect([add.replace(/ V$/, ` ${element}`), /^(\d|\d+-\d+)$/]);
    if (isHealed) await sleep(500);
  }
  const replies = (await Promise.all(pending)).flat();
  round.endIfFailed(replies);
  const elements = replies.map((reply) => /first|second/.exec(`${plain(reply)}`)?.[0]);
  if (block.startsWith("XREAD ")) {
    assert(elements.every((one) => one === "first" || !isHealed && one));
  } else assertEquals(isHealed ? elements : elements.sort(), ["first", "second"], block);
  await writer.call(`DEL ${name} ${name}-done`);
}

/**
 * Checks that a blocking read returns the entries of all its streams, each once. A fault or a shrunk
 * limit may divide them among several calls.
 */
export async function checkBlockingStreams(round: Round): Promise<void> {
  const { name, isHealed, env: { random, keepsCommandsWhole } } = round;
  const keys = ["a", "b", "c"].map((suffix) => name + suffix);
  const session = await round.connect({ resp: 2 });
  for (const key of keys) {
    await session.expect(
      [`XGROUP CREATE ${key} g 0 MKSTREAM`, "OK"],
      [`XADD ${key} 1-1 f v`, "1-1"],
    );
  }
  const inGroup = random.chance(0.5);
  const received: string[] = [];
  while (received.length < keys.length) {
    const ids = keys.map((key) => inGroup ? ">" : received.includes(key) ? "1-1" : "0");
    const command = inGroup ? "XREADGROUP GROUP g c" : "XREAD";
    const request = `${command} BLOCK 50 STREAMS ${keys.join(" ")} ${ids.join(" ")}`;
    const reply = await session.call<[string, unknown][] | null>(request);
    assert(reply !== null, "a blocking read timed out although a stream had an entry");
    for (const [key, entries] of reply) {
      assertEquals(entries, [["1-1", ["f", "v"]]]);
      received.push(key);
    }
    if (isHealed && keepsCommandsWhole) assertEquals(received, keys, request);
  }
  assertEquals(received.sort(), keys);
  await session.call(`DEL ${keys.join(" ")}`);
}

/** Adds to two HyperLogLogs from several connections at once. No addition may be lost. */
export async function checkHyperLogLogs(round: Round): Promise<void> {
  const { name } = round;
  const keys = [`${name}a`, `${name}b`];
  const sessions = [await round.connect(), await round.connect()];
  const model = new HyperLogLog();
  const added = await Promise.allSettled(
    sessions.map((session, i) =>
      session.expect(...Array.from({ length: 8 }, (_, n) => {
        model.add(`${i}.${n}`);
        return [`PFADD ${keys[n % 2]} ${i}.${n}`, /^[01]$/] as const;
      }))
    ),
  );
  for (const result of added) if (result.status === "rejected") throw result.reason;
  await sessions[0].expect(
    [`PFCOUNT ${keys.join(" ")}`, model.count()],
    [`PFMERGE ${keys.join(" ")}`, "OK"],
    [`PFCOUNT ${keys[0]}`, model.count()],
    [`PFADD ${keys[0]} 1.1`, 0],
    [`PFCOUNT ${keys[0]}`, model.count()],
    [`DEL ${keys.join(" ")}`, 2],
  );
}
