// Tests of an edge proxy whose prefix changes faster than its line carries the changes.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { parseExactPoll } from "../../src/http/watch/exact_poll.ts";
import { type Shop, shopTest, sleep } from "./shop.ts";

const NARROW = { bytesPerSecond: 125_000 };
const DOCUMENT = "x".repeat(40_000);

/** Runs `write` at an interval until the result is disposed. */
function repeat(intervalMs: number, write: (i: number) => Promise<unknown>): AsyncDisposable {
  let isOver = false;
  const writing = (async () => {
    for (let i = 0; !isOver; i++) await Promise.all([write(i), sleep(intervalMs)]);
  })();
  return { [Symbol.asyncDispose]: () => (isOver = true, writing) };
}

/** Writes a key at about two and a half times the rate of the narrow line. */
function heat(shop: Shop, key = "prices/hot"): AsyncDisposable {
  return repeat(125, (i) => shop.put(key, i + DOCUMENT));
}

/** Makes the nodes ignore what those of 0.10.0 ignore, in the polls that `selects` accepts. */
function imitateOldNodes(shop: Shop, selects = () => true): void {
  shop.edge.intercept = ({ pathname }, { headers }) => {
    if (pathname !== "/watch" || !selects()) return;
    headers.set("accept", headers.get("accept")!.replace(/;(latest|times)=[^;]*/g, ""));
  };
}

async function fillHash(shop: Shop, key: string, count: number, value: string) {
  const office = await shop.dial("n0");
  await office("HSET", key, ...Array.from({ length: count }, (_, i) => [`f${i}`, value]).flat());
  return office;
}

shopTest("beside a hot key, prices arrive, and only that key's watch misses changes", {
  ...NARROW,
  partitions: 1,
}, async (shop) => {
  // The load makes the proxy ask for large pages.
  await shop.fill("prices/item/", 30, DOCUMENT);
  await shop.open();
  await sleep(6000);
  const { watchCursor } =
    (await shop.atShop("/keys?prefix=prices/&limit=1&consistency=stale")).json;
  const poll = (key: string) =>
    shop.atShop(`/watch?key=${key}&consistency=stale&until=now&after=${watchCursor}`);
  const stream = await shop.edge.fetch("/watch?prefix=prices/&consistency=stale");
  const streamed = stream.text();
  await using _ = heat(shop);
  for (let i = 0; i < 5; i++) {
    await shop.put("prices/tea", `${i}`);
    await shop.awaitValue("prices/tea", `${i}`, 3000);
    await sleep(300);
  }
  assertEquals(shop.findLogged("edge.behind"), []);
  assertEquals((await poll("prices/tea")).text.match(/event: put/g)!.length, 5);
  assertEquals((await poll("prices/hot")).json.code, "history-gone");
  assertStringIncludes(await streamed, "skipped versions");
});

shopTest("a burst that the line carries quickly loses no version", {}, async (shop) => {
  await shop.open();
  const { watchCursor } = (await shop.atShop("/keys?prefix=prices/&consistency=stale")).json;
  for (let i = 0; i < 40; i++) await shop.put("prices/hot", i + DOCUMENT);
  await shop.awaitValue("prices/hot", 39 + DOCUMENT);
  shop.setCut(true);
  const target = `/watch?prefix=prices/&consistency=stale&until=now&keysOnly&after=${watchCursor}`;
  assertEquals((await shop.atShop(target)).text.match(/event: put/g)!.length, 40);
});

for (const nodes of ["new", "mixed"]) {
  shopTest(`a proxy that skips versions shows only committed states, with ${nodes} nodes`, {
    ...NARROW,
    partitions: 2,
  }, async (shop) => {
    let pollCount = 0;
    imitateOldNodes(shop, () => nodes === "mixed" && ++pollCount % 3 === 0);
    await shop.open();
    // Each transaction writes the counter and one of the documents, which fill several pages.
    await using _ = repeat(125, (i) =>
      shop.txn([
        { op: "put", key: `prices/{a}${i % 20}`, value: `${i} ${DOCUMENT}` },
        { op: "put", key: "prices/{a}last", value: `${i} ` },
      ]));
    const shown = new Set<number>();
    await shop.until("three states are shown", 60_000, async () => {
      await sleep(500);
      const { keys } = (await shop.atShop("/keys?prefix=prices/&consistency=stale")).json;
      if (keys.length === 0) return false;
      const numbers: number[] = keys.map(({ value }) => parseInt(value));
      const last = numbers.pop()!;
      const expected = Array.from({ length: Math.min(20, last + 1) }, (_, i) => last - i);
      assertEquals(numbers.sort((a, b) => b - a), expected);
      return shown.add(last).size === 3;
    });
  });
}

shopTest("a catch-up that passes through an old node does not look fresher than its end", {
  ...NARROW,
  partitions: 1,
}, async (shop) => {
  await shop.put("prices/tea", "old");
  await shop.open();
  shop.edge.crash();
  for (let i = 0; i < 30; i++) await shop.put(`prices/${i}`, DOCUMENT);
  // After the first page, the line fails. The next page comes from an old node, and the rest do not.
  let [isDown, pageCount] = [true, 0];
  shop.edge.intercept = (_, { headers }) => {
    const accept = headers.get("accept") ?? "";
    if (!/;latest=(?!now)/.test(accept)) return;
    if (isDown) return (pageCount = 1, new Response("Bad Gateway", { status: 502 }));
    if (++pageCount === 2) headers.set("accept", accept.replace(/;latest=[^;]*/, ""));
  };
  await shop.restart();
  await shop.until("the line fails", 10_000, () => pageCount === 1);
  await shop.put("prices/tea", "new");
  await sleep(60_000);
  isDown = false;
  // The poll after the catch-up fails, so that the copy stays at that end.
  shop.edge.gateway = (send, { url, headers }) =>
    url.pathname === "/watch" && !/;latest=(?!now)/.test(headers.get("accept")!) && pageCount > 2
      ? Promise.reject(new Error("connection reset"))
      : send();
  await shop.until("the pages arrive", 30_000, async () => (await shop.health()).keys === 31);
  assertEquals((await shop.stale("prices/tea")).json.value, "old");
  assertEquals((await shop.stale("prices/tea", "&maxStaleness=30000")).json.value, "new");
});

shopTest("a catch-up in 1,024 busy partitions fits the headers of HTTP/2", {}, async (shop) => {
  // A stand-in for home, whose indexes differ so widely that a cursor takes half of the 16 KiB.
  const partitions = Array.from({ length: 1024 }, (_, i) => i + 1);
  const routing = partitions.map((partition, i) => ({ partition, slots: [[16 * i, 16 * i + 16]] }));
  const listIndexes = (ids: readonly number[], addedCount: number) =>
    Object.fromEntries(ids.map((id) => [id, id % 2 * 3e6 + addedCount]));
  const asked = new Set<number>();
  const poll = (accept: string, hasCursor: boolean) => {
    const ends = parseExactPoll(accept)!.ends?.keys().toArray();
    ends?.forEach((partition) => asked.add(partition));
    if (!hasCursor) return { applied: listIndexes(partitions, 1) };
    if (asked.size > 0) return { applied: listIndexes(ends ?? partitions, 2) };
    return { partial: listIndexes(partitions, 1), ends: listIndexes(partitions, 2) };
  };
  shop.edge.intercept = ({ pathname, search }, { headers }) => {
    const accept = headers.get("accept")!;
    if (search.length + accept.length > 16 * 1024) return new Response(null, { status: 431 });
    if (pathname === "/cluster") return Response.json({ clusterId: "home", routing });
    if (pathname === "/keys") return Response.json({ keys: [], cursor: null, watchCursor: "" });
    const end = { ...poll(accept, search.includes("after=")), waitedMs: 0, droppedBytes: 0 };
    const events = `event: end\nid: .home\ndata: ${JSON.stringify(end)}\n\n`;
    return new Response(events, { headers: { "content-type": "text/event-stream" } });
  };
  await shop.open(5000);
  assertEquals(asked.size, partitions.length);
});

shopTest("a first load finishes beside a hot key", { ...NARROW, partitions: 2 }, async (shop) => {
  await shop.fill("prices/item/", 100, "x".repeat(8000));
  await using _ = heat(shop);
  await shop.open(25_000);
  assertEquals((await shop.health()).keys, 101);
});

shopTest("with nodes that send every version, a proxy reports its lag, and recovers", {
  ...NARROW,
  partitions: 1,
}, async (shop) => {
  imitateOldNodes(shop);
  await shop.open();
  {
    await using _ = heat(shop);
    await shop.awaitProblem("behind", 15_000);
    await sleep(5000);
    const { status, json } = await shop.atShop("/health/ready");
    assertEquals([status, json.following], [200, false]);
    assertMatch((await shop.atShop("/metrics")).text, /_copy_problem\{problem="behind".*\} 1$/m);
    assertEquals((await shop.atHome("/cluster/edges")).json.edges[0].problem, "behind");
    assertEquals(shop.findLogged("edge.behind").map(({ problem }) => problem), ["behind"]);
  }
  await shop.awaitProblem(undefined);
  assertEquals(shop.findLogged("edge.following").length, 1);
});

shopTest("a partition that fails during a catch-up holds back no other", {
  ...NARROW,
  partitions: 2,
}, async (shop) => {
  const [busy, quiet] = ["a", "b", "c", "d"].map((tag) => `prices/{${tag}}`)
    .filter((key, i, all) =>
      i === all.findIndex((one) => shop.home.partitionOf(one) === shop.home.partitionOf(key))
    );
  await shop.open();
  shop.edge.crash();
  for (let i = 0; i < 40; i++) await shop.put(busy + i, DOCUMENT);
  await shop.restart();
  await sleep(5000);
  const skipped = new RegExp(`"${shop.home.partitionOf(busy)}":\\d+,?`, "g");
  async function* poll(target: string, headers: Headers) {
    const { text } = await shop.atHome(target, { headers });
    const events = text.split("\n\n").filter((event) => !event.includes(busy));
    yield new TextEncoder().encode(events.join("\n\n").replace(skipped, "").replaceAll(",}", "}"));
  }
  shop.edge.intercept = ({ pathname, search }, { headers }) =>
    pathname === "/watch"
      ? new Response(ReadableStream.from(poll(pathname + search, headers)))
      : undefined;
  await shop.put(quiet, "new");
  await shop.awaitValue(quiet, "new", 10_000);
  assertEquals((await shop.health()).keys, 1);
});

for (const nodes of ["new", "old"]) {
  shopTest(`a busy collection never loses its value, with ${nodes} nodes`, {
    partitions: 1,
  }, async (shop) => {
    imitateOldNodes(shop, () => nodes === "old");
    const office = await fillHash(shop, "prices/stock", 50, "x".repeat(400));
    await office("HSET", "prices/stock", "sold", 0);
    await shop.open();
    const till = await shop.dial("shop");
    const counts = new Set();
    {
      await using _ = repeat(0, () => office("HINCRBY", "prices/stock", "sold", 1));
      for (let i = 0; i < 20; i++) {
        await sleep(100);
        counts.add(await till("HGET", "prices/stock", "sold"));
      }
    }
    for (const count of counts) assertMatch(String(count), /^\d+$/);
    assert(counts.size >= 4, `the proxy has shown only ${[...counts]}`);
  });
}

shopTest(
  "a value that home omits by timing is never published",
  { partitions: 1 },
  async (shop) => {
    const office = await fillHash(shop, "prices/stock", 50, "x".repeat(400));
    await shop.open();
    async function* poll(target: string, headers: Headers) {
      const { text } = await shop.atHome(target.replace("wait=20", "wait=1"), { headers });
      yield new TextEncoder().encode(text.replace(/"value":\{.*?\}/g, '"long":true'));
    }
    shop.edge.intercept = ({ pathname, search }, { headers }) =>
      pathname === "/watch"
        ? new Response(ReadableStream.from(poll(pathname + search, headers)))
        : undefined;
    await sleep(21_000);
    await using _ = repeat(100, () => office("HINCRBY", "prices/stock", "sold", 1));
    await shop.awaitProblem("behind", 15_000);
    const till = await shop.dial("shop");
    assertEquals(await till("HLEN", "prices/stock"), 50);
    shop.edge.intercept = () => {};
    await shop.awaitProblem(undefined, 10_000);
  },
);

shopTest("a busy collection that outgrows the copy is reported, and all else follows", {
  partitions: 1,
}, async (shop) => {
  const office = await fillHash(shop, "prices/flags", 100, "x".repeat(8000));
  await shop.open();
  await fillHash(shop, "prices/flags", 150, "x".repeat(8000));
  {
    await using _ = repeat(20, () => office("HINCRBY", "prices/flags", "count", 1));
    await shop.awaitProblem("incomplete", 10_000);
    await shop.put("prices/tea", "3.40");
    await shop.awaitValue("prices/tea", "3.40");
    await sleep(2000);
  }
  assertEquals((await shop.atShop("/health/ready")).status, 200);
  assertEquals(shop.findLogged("edge.incomplete").map(({ collections }) => collections), [[
    "prices/flags",
  ]]);
  const [{ problem, keys }] = (await shop.atHome("/cluster/edges")).json.edges;
  assertEquals([problem, keys], ["incomplete", 2]);
  await office("DEL", "prices/flags");
  await shop.awaitProblem(undefined, 5000);
});
