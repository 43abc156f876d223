// A round on keyspace notifications. Each story starts with an absent key, and runs as a pipeline, a
// transaction or a script. Under faults, an event may be missing, but is never wrong or out of order.

import { assert, assertEquals } from "@std/assert";
import { Level } from "../../../../../src/base/levels.ts";
import type { Round, Session } from "./round.ts";

type Story = readonly (readonly [request: string, ...events: string[]])[];

/** The stories whose events need no feature level. */
const PLAIN_STORIES: readonly Story[] = [
  [["HSET K f v", "hset"]],
  [["RPUSH K v", "rpush"]],
  [["SADD K v", "sadd"]],
  [["ZADD K 1 v", "zadd"]],
  [["XADD K * f v", "xadd"]],
  [["SET K v", "set"]],
];

const STORIES: readonly Story[] = [
  ...PLAIN_STORIES,
  [["SADD K a b c", "sadd"], ["SREM K a", "srem"], ["SREM K a"], ["SPOP K", "spop"]],
  [["HSET K f v", "hset"], ["HDEL K f", "hdel", "del"], ["HINCRBY K n 1", "hincrby"]],
  [["LPUSH K a b", "lpush"], ["LPOP K", "lpop"], ["RPOPLPUSH K K", "lpush", "rpop"]],
  [["ZINCRBY K 1 a", "zincr"], ["ZADD K 2 b", "zadd"], ["ZPOPMIN K", "zpopmin"]],
  [["XADD K 1 f v", "xadd"], ["XADD K MAXLEN 1 2 f v", "xadd", "xtrim"], ["XACK K g 1"]],
  [["INCR K", "incrby"], ["APPEND K 0", "append"], ["SETBIT K 99 1", "setbit"]],
  [["SET K v", "set"], ["RENAME K {K}x", "rename_from"], ["RENAME {K}x K", "rename_to"]],
];

const EXPIRING_STORIES: readonly Story[] = [
  [["SET K v EX 100000", "set", "expire"], ["SET K w KEEPTTL", "set"]],
  [["SADD K a", "sadd"], ["EXPIRE K 100000", "expire"], ["PERSIST K", "persist"]],
];

const CALL_ALL = "for _, words in ipairs(cjson.decode(ARGV[1])) do redis.call(unpack(words)) end";

async function tell(round: Round, writer: Session, story: Story): Promise<void> {
  const { name, env: { random } } = round;
  const requests = story.map(([line]) =>
    line.split(" ").map((word) => word.replace(/^K$|(?<={)K(?=})/, name))
  );
  const replies = await writer.send(random.pick([
    requests,
    [["MULTI"], ...requests, ["EXEC"]],
    [["EVAL", CALL_ALL, "1", name, JSON.stringify(requests)]],
  ]));
  round.endIfFailed(replies);
  assertEquals(replies.flat().filter((reply) => reply instanceof Error), []);
}

export async function checkNotifications(round: Round): Promise<void> {
  const { name, env: { random, hasClockFaults, mayExpireLate } } = round;
  const subscriber = await round.connect({ resp: random.pick([2, 3] as const) });
  const writer = await round.connect();
  // Both settings give an explicit subscriber the same events, so rounds cannot disturb each other.
  await writer.expect([
    ["CONFIG", "SET", "notify-keyspace-events", random.pick(["", "KEA"])],
    "OK",
  ]);
  const database = random.pick([0, 2]);
  const channel = `__keyspace@${database}__:${name}`;
  await subscriber.receive(
    random.pick([`subscribe ${channel}`, `psubscribe ${channel.slice(0, -1)}[${name.at(-1)}]`]),
  );
  await writer.expect([`SELECT ${database}`, "OK"]);
  const stories = round.env.featureLevel() < Level.Events
    ? PLAIN_STORIES
    : [...STORIES, ...hasClockFaults || mayExpireLate ? [] : EXPIRING_STORIES];
  const expected: string[] = [];
  const received: unknown[] = [];
  for (let step = 0; step < 4; step++) {
    const story = random.pick(stories);
    await tell(round, writer, story);
    received.push(...await subscriber.receive());
    await writer.expect([`DEL ${name}`, 1]);
    expected.push(...story.flatMap(([, ...events]) => events), "del");
  }
  // A short watch history can lose any of the events, but not all of them.
  await round.waitFor(
    "an event arrived",
    async () => received.push(...await subscriber.receive()) > 0,
  );
  let at = 0;
  for (const message of received as string[][]) {
    assertEquals(message.at(-2), channel);
    at = expected.indexOf(message.at(-1)!, at) + 1;
    assert(at > 0, `the events ${received.join("; ")} are not among ${expected}`);
  }
}
