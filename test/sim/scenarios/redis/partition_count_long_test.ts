// A differential test: random Redis commands, transactions and scripts get the same replies from a
// cluster with 1 partition and from a cluster with 8. The exceptions are listed in
// docs/reference/cross-partition.md.

import { assertEquals } from "@std/assert";
import { generateRequest, REQUESTS_BY_FAMILY } from "../../../redis/random_requests.ts";
import { testSeed } from "../../../support/seed.ts";
import { withIdleCluster } from "../checked_cluster.ts";
import { SeededRandom } from "../../world/random.ts";
import { RedisUser } from "../../drivers/redis_user.ts";

const PIPELINES = 200;
/** More nodes than replicas, so that some commands arrive where their keys are not stored. */
const NODES = 5;
const KEYS = ["k0", "k1", "k2", "k3", "k4", "texts", "stream0", "stream1"];
const WRITES = ["rpush K V V V", "sadd K M M M", "zadd K S M S M", "hset K M V M V", "set K V"];
const MOVES = ["rename K K", "copy K K replace", "del K", "pexpire K 9000000", "persist K"];

/** Script that runs the JSON-encoded commands in `ARGV`. Its keys are known only once it runs. */
const SCRIPT = `local replies = {}
  for i, words in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.pcall(unpack(words)) end
  return replies`;

/** Script that returns a key's type, whether it expires, and its contents. */
const DUMP = `local reads = {
    string = {'get'}, list = {'lrange', 0, -1}, set = {'smembers'}, hash = {'hgetall'},
    zset = {'zrange', 0, -1, 'withscores'}, stream = {'xrange', '-', '+'}, none = {'exists'}}
  local kind = redis.call('type', KEYS[1]).ok
  local read = reads[kind]
  local contents = redis.call(read[1], KEYS[1], unpack(read, 2))
  if kind == 'set' or kind == 'hash' then table.sort(contents) end
  return {kind, redis.call('pttl', KEYS[1]) > 0, contents}`;

interface Request {
  readonly words: (string | number)[];
  /** Sorts the parts of a reply that have no defined order. */
  readonly normalize?: (reply: unknown) => unknown;
}

interface Pipeline {
  readonly node: number;
  readonly requests: Request[];
}

/** These replies contain idle times or timestamps. */
const TIMED = /^(xpending X g\|h I|xinfo stream X full)/;
const TEMPLATES = REQUESTS_BY_FAMILY.filter((one) => !TIMED.test(one));

function sorted(reply: unknown): unknown {
  return Array.isArray(reply) ? reply.map((one) => JSON.stringify(sorted(one))).sort() : reply;
}

/** Normalizes a reply that holds one reply for each of the requests. */
function normalizeEach(requests: readonly Request[]): (reply: unknown) => unknown {
  return (reply) =>
    Array.isArray(reply) ? reply.map((one, i) => requests[i].normalize?.(one) ?? one) : reply;
}

function dump(key: string): Request {
  return { words: ["eval", DUMP, 1, key] };
}

function generate(random: SeededRandom): Pipeline[] {
  const some = <T>(most: number, make: () => T) =>
    Array.from({ length: 1 + random.int(most) }, make);
  const command = (): Request => {
    const template = random.pick(random.pick([TEMPLATES, TEMPLATES, WRITES, MOVES]));
    const words = generateRequest(template, random);
    return template.startsWith("~") ? { words, normalize: sorted } : { words };
  };
  const script = (keys: string[]): Request => {
    const body = some(5, command);
    const argument = JSON.stringify(body.map(({ words }) => words));
    return {
      words: ["eval", SCRIPT, keys.length, ...keys, argument],
      normalize: normalizeEach(body),
    };
  };
  const transaction = (): Request[] => {
    const body = some(5, () => random.int(8) === 0 ? script(KEYS) : command());
    return [{ words: ["multi"] }, ...body, { words: ["exec"], normalize: normalizeEach(body) }];
  };
  const watch = (): Request => ({ words: ["watch", ...some(3, () => random.pick(KEYS))] });
  const kinds: (() => Request[])[] = [
    () => some(4, command),
    transaction,
    () => [watch(), command(), ...transaction()],
    () => [script(KEYS)],
    () => [dump(random.pick(KEYS))],
  ];
  // A script that does not declare its keys has no defined order in a pipeline, so it is sent
  // alone.
  const requests = () =>
    random.int(4) === 0
      ? [script(KEYS.slice(0, random.int(2)))]
      : some(4, () => random.pick(kinds)()).flat();
  return Array.from(
    { length: PIPELINES },
    () => ({ node: random.int(NODES), requests: requests() }),
  );
}

interface Sizes {
  /** Size above which a collection is stored as a large collection. */
  readonly documentBytes: number;
  /** Size above which reads return a large collection without its items. */
  readonly shownBytes: number;
}

const SIZES: Record<string, Sizes> = {
  "documents": { documentBytes: 16_384, shownBytes: 1_048_576 },
  "large collections": { documentBytes: 16, shownBytes: 32 },
};

async function run(
  pipelines: readonly Pipeline[],
  partitions: number,
  { documentBytes, shownBytes }: Sizes,
  seed: number,
): Promise<unknown[][]> {
  const replies: unknown[][] = [];
  await withIdleCluster({ nodes: NODES, partitions, redis: true, seed }, async (cluster) => {
    for (const hosted of cluster.replicas()) {
      if (hosted.kind === "data") hosted.data.store.documentSizeBytesMax = shownBytes;
    }
    const users: RedisUser[] = [];
    for (const node of cluster.nodes) {
      const user = await RedisUser.connect(cluster, node);
      assertEquals(
        await user.call("CONFIG", "SET", "structure-max-document-bytes", documentBytes),
        "OK",
      );
      users.push(user);
    }
    for (const [i, { node, requests }] of pipelines.entries()) {
      // Redis clients cannot see that a key has a lease.
      const key = KEYS[i % KEYS.length];
      const then = [{ op: "grant", key, ttl: 5000 }, { op: "touch", key, lease: "new" }];
      const headers = { "content-type": "application/json" };
      const attach = { method: "POST", headers, body: JSON.stringify({ then }) };
      if (i % 3 === 0) {
        assertEquals((await cluster.fetch(cluster.nodes[0], "/txn", attach)).status, 200);
      }
      const received = await users[node].pipeline(requests.map(({ words }) => words));
      replies.push(normalizeEach(requests)(received) as unknown[]);
    }
  });
  return replies;
}

for (const [kind, sizes] of Object.entries(SIZES)) {
  Deno.test(`1 partition and 8 give the same Redis replies: ${kind}`, async () => {
    const seed = testSeed();
    const pipelines = generate(new SeededRandom(seed));
    pipelines.push({ node: 0, requests: KEYS.map(dump) });
    const one = await run(pipelines, 1, sizes, seed);
    const eight = await run(pipelines, 8, sizes, seed);
    pipelines.forEach(({ requests }, i) => {
      const lines = requests.map(({ words }) =>
        words.join(" ").replace(SCRIPT, "SCRIPT").replace(DUMP, "DUMP")
      );
      const labelled = (replies: unknown[]) => replies.map((reply, at) => [lines[at], reply]);
      assertEquals(labelled(eight[i]), labelled(one[i]), `seed ${seed}, pipeline ${i}`);
    });
  });
}
