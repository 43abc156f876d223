// Checks a token that may read prices and write sales. It sends random reads and writes of a price
// to random nodes, over HTTP and Redis. Each read must return the price, and each write must be
// denied and change nothing. When the token loses the prefix, its reads must be denied too.

import { assertEquals, assertMatch } from "@std/assert";
import { setToken } from "../../../world/tokens.ts";
import { Interrupted, Round as RedisRound, type Session } from "../redis/round.ts";
import { NodeClient, type Round } from "./round.ts";

const STEPS_PER_ROUND = 6;

interface Till {
  readonly http: NodeClient;
  readonly redis: Session;
  /** The read-only key, its value, and a writable key. */
  readonly price: string;
  readonly value: string;
  readonly sale: string;
}

/** Requests that read the price, some of which also write the sale. Each returns the price. */
const READS: readonly ((till: Till) => Promise<unknown>)[] = [
  async ({ http, price }) => (await http.get(`/key/${price}`)).value,
  async ({ http, redis, price, value, sale }) => {
    const then = [{ op: "put", key: sale, value }];
    await http.post("/txn", { if: [{ key: price, op: "=", value }], then });
    return await call(redis, "GET", sale);
  },
  ({ redis, price }) => call(redis, "GET", price),
  async ({ redis, price, sale }) => {
    await call(redis, "COPY", price, sale, "REPLACE");
    return await call(redis, "GET", sale);
  },
  ({ redis, price, sale }) =>
    call(
      redis,
      "EVAL",
      "local v = redis.call('GET', KEYS[1]) redis.call('SET', KEYS[2], v) return v",
      "2",
      price,
      sale,
    ),
];

async function call(session: Session, ...words: string[]): Promise<unknown> {
  const [reply] = await session.send([words]);
  session.round.endIfFailed(reply);
  return reply;
}

async function expectDenial(session: Session, ...words: string[]): Promise<void> {
  assertMatch(String(await call(session, ...words)), /NOPERM/, words.join(" "));
}

async function tryWrite({ env: { random } }: Round, { http, redis, price, sale }: Till) {
  if (random.chance(0.5)) {
    const operation = { op: random.pick(["delete", "increment"]), key: price };
    const document = {
      if: [{ key: sale, exists: true }],
      [random.pick(["then", "else"])]: [operation],
    };
    return assertEquals((await http.post("/txn", document, 403)).code, "forbidden");
  }
  await expectDenial(
    redis,
    ...random.pick([
      ["SET", price, "0"],
      ["PEXPIRE", price, "1"],
      ["RENAME", price, sale],
      ["COPY", sale, price, "REPLACE"],
      ["PUBLISH", price, "0"],
      ["EVAL", "return redis.pcall('DEL', KEYS[1])", "2", price, sale],
    ]),
  );
}

async function play(round: Round, redis: RedisRound, root: NodeClient): Promise<void> {
  const { env: { random }, name } = round;
  const rights = { roles: ["read", "write"], prefixes: [`${name}/sales/`] };
  setToken(name, { ...rights, readPrefixes: [`${name}/prices/`] });
  const owner = await redis.connect();
  const http = new NodeClient(round, root.node, name);
  const session = await redis.connect({ token: name });
  const price = `${name}/prices/${random.int(100)}`;
  for (let i = 0; i < STEPS_PER_ROUND; i++) {
    const till = { http, redis: session, price, value: String(i + 1), sale: `${name}/sales/${i}` };
    await call(owner, "SET", price, till.value);
    await tryWrite(round, till);
    assertEquals(await random.pick(READS)(till), till.value, price);
  }
  setToken(name, rights);
  await expectDenial(session, "GET", price);
  assertEquals((await http.send({ method: "GET", path: `/key/${price}` }, 200, 403)).status, 403);
}

export async function checkReadPrefixes(round: Round, root: NodeClient): Promise<void> {
  using redis = new RedisRound(round.env, round.name, round.isLast);
  try {
    await play(round, redis, root);
  } catch (error) {
    if (!(error instanceof Interrupted)) throw error;
  } finally {
    setToken(round.name, undefined);
  }
}
