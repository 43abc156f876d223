// Tests of an edge proxy's read-only Redis port, against the replies of a node.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { REDIS_STALLED_MS_MAX } from "../../src/base/limits.ts";
import { Incarnation } from "../sim/world/clock.ts";
import { resetTokens, setToken, simPolicy } from "../sim/world/tokens.ts";
import { shopTest, sleep } from "./shop.ts";

const OPTIONS = { config: { prefixes: ["p:", "q:"] } };
const split = (lines: string) => lines.split(/[;\n]/).map((line) => line.trim().split(" "));

const WRITES = split(
  `SET p:s hello; SET p:t x EX 1000; HSET p:h a 1 b 2; RPUSH p:l a b a; SADD p:set 1 2 3
  SADD q:set 2 9; SADD p:one m; ZADD p:z 1 a 2.5 b; PFADD p:hll a b c; GEOADD p:geo 13.3 38.1 palermo`,
);
const READS = split(
  `GET p:s; GET p:none; GET p:h; MGET p:s p:h q:none; STRLEN p:s; GETRANGE p:s 1 -2; LCS p:s p:t
  EXISTS p:s p:none p:h; TYPE p:z; TTL p:s; TTL p:none; BITCOUNT p:s; GETBIT p:s 1; BITFIELD_RO p:s GET u8 0
  PFCOUNT p:hll; PFCOUNT p:hll p:none; HGETALL p:h; HMGET p:h a x; HLEN p:big; HGET p:big f77; HSCAN p:h 0
  HRANDFIELD p:h 5; LRANGE p:l 0 -1; LPOS p:l a RANK 2; SMEMBERS p:set; SINTER p:set q:set; SRANDMEMBER p:one
  SSCAN p:set 0; ZRANGE p:z 0 -1 WITHSCORES; ZRANK p:z b WITHSCORE; ZRANDMEMBER p:z 5; ZUNION 2 p:z p:set
  GEOPOS p:geo palermo; HGET p:s a; GET; PING a; PING a b; ZRANGE p:z x y`,
);

shopTest("reads equal a node's in both protocols, also offline", OPTIONS, async (shop) => {
  const home = await shop.dial("n0");
  const fields = Array.from({ length: 3000 }, (_, i) => [`f${i}`, "v".repeat(50)]).flat();
  await home("HSET", "p:big", ...fields);
  await shop.open();
  for (const words of WRITES) await home(...words);
  await home("HSET", "p:big", "f77", "changed");
  await sleep(3000);
  shop.setCut(true);
  await shop.restart();
  const edge = await shop.dial("shop");
  for (const version of [2, 3]) {
    for (const client of [home, edge]) await client("HELLO", version);
    for (const words of READS) {
      assertEquals(await edge(...words), await home(...words), words.join(" "));
    }
  }
  assertEquals(Math.round(Number(await edge("TTL", "p:t")) / 50), 20);
  for (const words of split("MULTI; GET p:s; HGET p:s a; SCARD q:set")) await edge(...words);
  assertMatch(String(await edge("EXEC")), /^hello,error: WRONGTYPE.*,2$/);
  const found: string[] = [];
  let cursor = "0";
  do {
    const [next, keys] = await edge("SCAN", cursor, "COUNT", 3) as [string, string[]];
    found.push(...keys);
    cursor = next;
  } while (cursor !== "0");
  assertEquals(found, (await home("KEYS", "*") as string[]).sort());
  assertEquals(await edge("SCAN", 0, "MATCH", "p:s*", "TYPE", "set"), ["0", ["p:set"]]);
});

shopTest(
  "what the copy cannot know is an error, and nothing is forwarded",
  OPTIONS,
  async (shop) => {
    const home = await shop.dial("n0");
    await home("SET", "other", "x");
    await home(
      "HSET",
      "p:huge",
      ...Array.from({ length: 1500 }, (_, i) => [`f${i}`, "v".repeat(1000)]).flat(),
    );
    shop.setCut(true);
    await shop.restart();
    const edge = await shop.dial("shop");
    for (const words of split("GET p:a; SCAN 0")) {
      assertMatch(
        String(await edge(...words)),
        /^error: LOADING/,
      );
    }
    shop.setCut(false);
    await shop.open();
    const refused = split(
      `GET other; MGET p:a other; EXISTS other; SUNION p:a other; SCAN 0 MATCH o*; HGET p:huge f1
    HLEN p:huge; SET p:a 1; DEL p:huge; BLPOP p:l 0; EVAL x 0; WATCH p:a; SUBSCRIBE c; XLEN p:x; KEYS *; DBSIZE
    SELECT 1; FLUSHALL; READWRITE; CLIENT TRACKING ON; SORT_RO p:l`,
    );
    for (const words of refused) {
      assertMatch(
        String(await edge(...words)),
        /^error: .*; use /,
        words.join(" "),
      );
    }
    assertEquals(
      [
        await edge("EXISTS", "p:huge"),
        await edge("TYPE", "p:huge"),
        (await shop.health()).uncopied,
      ],
      [1, "hash", 1],
    );
    for (const words of split("MULTI; GET p:a; SET p:a 1")) await edge(...words);
    assertMatch(String(await edge("EXEC")), /^error: EXECABORT/);
    assertEquals([await home("GET", "p:a"), await home("EXISTS", "p:huge")], [null, 1]);
  },
);

shopTest("a local token's prefixes apply, until it is removed", {
  config: { ...OPTIONS.config, access: simPolicy() },
}, async (shop) => {
  using _ = { [Symbol.dispose]: resetTokens };
  setToken("till", { roles: ["read"], prefixes: ["p:a"] });
  for (const key of ["p:a", "p:b"]) await shop.put(key, "x");
  await shop.open();
  const edge = await shop.dial("shop");
  const firstWords = async (lines: string) => {
    const replies: string[] = [];
    for (const words of split(lines)) {
      replies.push(String(await edge(...words)).replace("error: ", "").split(" ")[0]);
    }
    return replies.join(" ");
  };
  assertEquals(
    await firstWords("GET p:a; SCAN 0; INFO; AUTH wrong; AUTH writer; GET p:a; SCAN 0"),
    "NOAUTH NOAUTH NOAUTH WRONGPASS OK NOPERM NOPERM",
  );
  assertEquals(
    await firstWords("AUTH till; GET p:a; GET p:b; MGET p:a p:b; SCAN 0; MULTI; GET p:a"),
    "OK x NOPERM NOPERM 0,p:a OK QUEUED",
  );
  setToken("till", undefined);
  assertEquals(await firstWords("EXEC; GET p:a"), "NOAUTH NOAUTH");
  setToken("till", { roles: ["read", "write"], prefixes: ["q:"], readPrefixes: ["p:b"] });
  assertEquals(
    await firstWords("RESET; AUTH till; GET p:a; GET p:b; SCAN 0"),
    "RESET OK NOPERM x 0,p:b",
  );
});

shopTest(
  "a client that reads no replies is disconnected, and delays no other",
  OPTIONS,
  async (shop) => {
    await shop.put("p:image", "x".repeat(1_000_000));
    await shop.open();
    const stalled = await shop.network.forNode(new Incarnation(shop.scheduler, "shop"))
      .dial("shop:90", 5000);
    await stalled.write(new TextEncoder().encode("GET p:image\r\n".repeat(60)));
    const till = await shop.dial("shop");
    await sleep(REDIS_STALLED_MS_MAX + 2000);
    assertEquals((await till("GET", "p:image")).length, 1_000_000);
    let readBytes = 0;
    const buffer = new Uint8Array(1 << 20);
    for (let count; (count = await stalled.read(buffer).catch(() => null)) !== null;) {
      assert((readBytes += count) < 60_000_000, "the client has got all replies");
    }
  },
);
