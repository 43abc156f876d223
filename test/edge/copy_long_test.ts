// Tests of an edge proxy's copy: loading, following, expiry, durability and overflow.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { encodeBase64Url as toKey64 } from "../../src/base/base64url.ts";
import { problem } from "../../src/http/problem.ts";
import { JSON_TYPE, type Shop, shopTest, sleep } from "./shop.ts";

const MEGABIT = 125_000;
const KIB = "x".repeat(1024);

async function countKeys(shop: Shop): Promise<number> {
  return (await shop.atShop("/keys?prefix=prices/&countOnly&consistency=stale")).json.count;
}

shopTest(
  "loaded and followed values equal home's byte for byte, also after an offline restart",
  {},
  async (shop) => {
    const values: [BodyInit, HeadersInit?][] = [
      [' {\r\n"n": 10000000000000000001.0 }\n', JSON_TYPE],
      [" 1e3 ", JSON_TYPE],
      ["\ufeffé\n\n\u2028"],
      [""],
      [new Uint8Array([0xff, 0, 10])],
      [new Uint8Array([0xff]), { "content-type": "text/html" }],
      ["\x01".repeat(100_000)],
    ];
    const write = async (start: string) => {
      for (const [i, value] of values.entries()) {
        await shop.put(
          `?key64=${toKey64(`${start}\xff${i}`)}`,
          ...value,
        );
      }
    };
    await write("prices/loaded");
    await shop.open();
    await write("prices/followed");
    await shop.until(
      "all keys arrive",
      20_000,
      async () => await countKeys(shop) === 2 * values.length,
    );
    shop.setCut(true);
    for (const isRestarted of [false, true]) {
      if (isRestarted) await shop.restart();
      for (
        const key of ["loaded", "followed"].flatMap((start) =>
          values.map((_, i) => `prices/${start}\xff${i}`)
        )
      ) {
        for (const form of ["", "&raw"]) {
          const target = `/key?key64=${toKey64(key)}&consistency=stale${form}`;
          const [there, here] = [
            await shop.fetchAtHome(`http://n0${target}`),
            await shop.edge.fetch(target),
          ];
          assertEquals(await here.bytes(), await there.bytes(), target);
          for (const name of ["etag", "content-type"]) {
            assertEquals(
              here.headers.get(name),
              there.headers.get(name),
            );
          }
        }
      }
    }
    assertEquals((await shop.health()).ageMs, null);
    assertEquals((await shop.stale("prices/absent", "&maxStaleness=3600000")).status, 503);
  },
);

shopTest("an empty prefix is ready, and a lone change takes a round trip", {}, async (shop) => {
  await shop.open();
  assertEquals((await shop.atShop("/health/ready")).status, 200);
  for (const idleMs of [3000, 17_100, 20_050, 45_000]) {
    await sleep(idleMs);
    await shop.put("prices/a", `${idleMs}`);
    await shop.awaitValue("prices/a", `${idleMs}`, 40 + 100);
  }
});

shopTest("a load finishes on a narrow line that is reset, while a partition's history turns over", {
  bytesPerSecond: MEGABIT / 2,
  partitions: 1,
}, async (shop) => {
  await shop.fill("prices/", 150, KIB.repeat(20));
  const startedMs = shop.nowMs;
  shop.edge.start();
  for (let i = 0; !(await shop.health()).ready; i++) {
    await shop.put(`prices/${i % 150}`, `changed ${i}`);
    await shop.put("prices", KIB.repeat(512));
    await sleep(1000);
    if (i % 15 === 14) shop.edge.reset();
    assert(
      shop.nowMs - startedMs < 1.5 * 150 * 20 * 1024 / (MEGABIT / 2) * 1000,
      "the load is too slow",
    );
  }
  await sleep(3000);
  const target = "/keys?prefix=prices/&consistency=stale";
  assertEquals((await shop.atShop(target)).json.keys, (await shop.atHome(target)).json.keys);
  assertEquals(shop.findLogged("edge.loaded").length, 1);
});

shopTest("the old copy serves until a reload is whole, and a watcher then learns of the gap", {
  partitions: 1,
  bytesPerSecond: 8 * MEGABIT,
}, async (shop) => {
  await shop.put("prices/a", "old");
  await shop.put("prices/gone", "old");
  await shop.open();
  const watch = await shop.edge.fetch("/watch?prefix=prices/&consistency=stale");
  shop.setCut(true);
  shop.edge.reset();
  await shop.atHome("/key/prices/gone", { method: "DELETE" });
  const applied = (await shop.put("prices/a", "new")).headers.get("pontoon-applied")!;
  for (let i = 0; i < 20; i++) await shop.put(`prices/big${i % 4}`, KIB.repeat(1000));
  shop.setCut(false);
  await shop.awaitProblem("loading");
  await sleep(2000);
  assertEquals([(await shop.stale("prices/a")).json.value, await countKeys(shop)], ["old", 2]);
  assertEquals(
    (await shop.stale("prices/a", "", { "pontoon-min-applied": applied })).json.value,
    "new",
  );
  await shop.awaitValue("prices/a", "new", 30_000);
  assertEquals([(await shop.stale("prices/gone")).status, await countKeys(shop)], [404, 5]);
  assertStringIncludes(await watch.text(), "history-gone");
});

shopTest("a transaction that arrives in several polls never appears in part", {
  bytesPerSecond: MEGABIT,
}, async (shop) => {
  await shop.fill("prices/", 100, "old");
  await shop.open();
  shop.edge.crash();
  await shop.fill("prices/", 100, KIB.repeat(6));
  const countOld = async () =>
    (await shop.atShop("/keys?prefix=prices/&consistency=stale")).json.keys.filter(({ value }) =>
      value === "old"
    ).length;
  await shop.restart();
  await sleep(3500);
  shop.setCut(true);
  assert(shop.link.down.crossedBytes > 300_000);
  await shop.restart();
  assertEquals(await countOld(), 100);
  shop.setCut(false);
  await shop.until("the transaction arrives", 60_000, async () => {
    const count = await countOld();
    assert(count === 0 || count === 100, `${count} keys are old`);
    return count === 0;
  });
});

shopTest(
  "a renewed lease stays through resets, is hidden in an outage, and returns",
  {},
  async (shop) => {
    const key = "prices/{l}";
    const { json } = await shop.txn([
      { op: "grant", key, ttl: 3 },
      { op: "put", key, value: "held", lease: "new" },
    ]);
    let isHeld = true;
    const renewing = (async () => {
      for (; isHeld; await sleep(1000)) {
        await shop.txn([{
          op: "renew",
          key,
          lease: json.results[0].lease,
        }]);
      }
    })();
    await shop.open();
    shop.edge.intercept = ({ pathname }) =>
      assert(!pathname.startsWith("/key"), "a stale read went home");
    for (let i = 0; i < 100; i++) {
      if (i % 20 === 0) shop.edge.reset();
      await sleep(150);
      assertEquals([(await shop.stale(key)).status, await countKeys(shop)], [200, 1]);
    }
    assertEquals(shop.findLogged("edge.behind"), []);
    shop.setCut(true);
    await shop.awaitProblem("unreachable");
    assertEquals([(await shop.stale(key)).status, await countKeys(shop)], [404, 0]);
    await shop.restart();
    assertEquals((await shop.stale(key)).status, 404);
    shop.setCut(false);
    await shop.awaitValue(key, "held", 20_000);
    isHeld = false;
    await renewing;
    await shop.awaitValue(key, undefined, 10_000);
  },
);

shopTest("a wrong clock expires no key while the proxy follows", {}, async (shop) => {
  await shop.put("prices/a?ttl=600", "x");
  await shop.open();
  shop.edge.jumpWall(3_600_000);
  await sleep(30_000);
  assertEquals((await shop.stale("prices/a")).status, 200);
});

for (const moment of ["while it follows", "while it is off", "during its load"]) {
  for (const errorMs of [-36_000_000, 36_000_000]) {
    shopTest(`TTLs are right once a clock ${errorMs} ms ahead is set ${moment}`, {
      partitions: 2,
      bytesPerSecond: MEGABIT,
    }, async (shop) => {
      for (let i = 0; i < 20; i++) await shop.put(`prices/${i}?ttl=3600`, KIB.repeat(20));
      shop.edge.jumpWall(errorMs);
      shop.edge.start();
      await (moment === "during its load" ? sleep(1500) : shop.open());
      if (moment === "while it is off") shop.edge.powerCut();
      shop.edge.jumpWall(0);
      await shop.open();
      await sleep(21_000);
      shop.setCut(true);
      await shop.restart();
      const { keys } = (await shop.atShop("/keys?prefix=prices/&consistency=stale")).json;
      assertEquals(keys.map(({ ttlMs }) => Math.round(ttlMs / 60_000)), Array(20).fill(60));
      shop.edge.jumpWall(3_600_000);
      assertEquals(await countKeys(shop), 0);
    });
  }
}

shopTest("a prefix with a hash tag loads, follows, and serves offline", {
  config: { prefixes: ["{shop}/"] },
}, async (shop) => {
  await shop.put("{shop}/a", "1");
  await shop.open();
  await shop.put("{shop}/b", "2");
  await shop.awaitValue("{shop}/b", "2");
  shop.setCut(true);
  await shop.restart();
  for (const range of ["prefix={shop}/", "start={shop}/a&end={shop}/z"]) {
    assertEquals((await shop.atShop(`/keys?${range}&consistency=stale`)).json.keys.length, 2);
  }
});

shopTest("a watch that began at home during a load continues offline", {
  bytesPerSecond: MEGABIT,
}, async (shop) => {
  await shop.fill("prices/", 20, KIB.repeat(20));
  shop.edge.start();
  await sleep(1000);
  const poll = "/watch?prefix=prices/&consistency=stale&until=now";
  const [, cursor] = /id: (.*)/.exec((await shop.atShop(poll)).text)!;
  await shop.fill("other/", 20, "x");
  await shop.open();
  shop.setCut(true);
  assertEquals((await shop.atShop(`${poll}&after=${cursor}`)).status, 200);
});

shopTest(
  "another cluster never replaces the copy, until its nodes say that they succeed home",
  {},
  async (shop) => {
    await shop.put("prices/a", "old");
    await shop.open();
    const { clusterId } = (await shop.atHome("/cluster")).json;
    const other = shop.addCluster("m", 1);
    const [node] = other.nodes;
    await shop.boot(other);
    shop.home.lose();
    for (const { name } of shop.home.nodes) shop.edge.aliases.set(name, node.name);
    await sleep(100);
    const write = await shop.atShop("/key/prices/b", { method: "PUT", body: "x" });
    assertEquals([write.status, write.json.outcome], [503, "none"]);
    await shop.awaitProblem("other-cluster");
    await shop.restart();
    await shop.awaitProblem("other-cluster");
    const { ready, remedy } = await shop.health();
    assertEquals([ready, (await shop.stale("prices/a")).json.value], [true, "old"]);
    assertStringIncludes(remedy, "--succeeds");
    assertStringIncludes(String(shop.findLogged("edge.behind").at(-1)!.reason), clusterId);
    assertEquals((await shop.stale("prices/a", "&maxStaleness=100")).status, 503);
    await shop.atHome("/key/prices/restored", { method: "PUT", body: "new" }, node);
    node.crash();
    node.reconfigure({ succeeds: [clusterId] });
    node.start();
    await shop.awaitValue("prices/restored", "new", 60_000);
    assertEquals((await shop.stale("prices/a")).status, 404);
    assertEquals((await shop.atShop("/key/prices/b", { method: "PUT", body: "x" })).status, 201);
  },
);

shopTest(
  "a home that is too old is named before anything is loaded, and forwarding works",
  {},
  async (shop) => {
    await shop.put("prices/a", "x");
    shop.edge.intercept = ({ pathname, searchParams }) => {
      assert(pathname !== "/keys", "a page was requested");
      if (searchParams.has("wait")) {
        return problem(
          "invalid-parameter",
          "Unknown query parameter: wait",
        );
      }
    };
    shop.edge.start();
    await shop.awaitProblem("too-old");
    assertEquals((await shop.atShop("/health/ready")).status, 503);
    assertEquals((await shop.stale("prices/a")).json.value, "x");
    shop.edge.intercept = () => {};
    await shop.open();
  },
);

shopTest(
  "a full disk is reported, loses nothing that was read, and ends by itself",
  {},
  async (shop) => {
    await shop.put("prices/a", "old");
    await shop.open();
    const { disk } = shop.edge;
    const { quotaBytes } = disk;
    disk.quotaBytes = disk.usedBytes();
    await shop.txn([{ op: "put", key: "prices/{a}", value: KIB.repeat(20) }]);
    await shop.put("prices/a", "new");
    await shop.awaitProblem("disk-full");
    const { ready, durable, following } = await shop.health();
    assertEquals([ready, durable, following], [true, false, false]);
    assertMatch(
      (await shop.atShop("/metrics")).text,
      /^pontoon_edge_copy_durable\{.*prices.*\} 0$/m,
    );
    assertEquals((await shop.stale("prices/a")).json.value, "old");
    await sleep(2000);
    assertEquals((await shop.stale("prices/a", "&maxStaleness=1000")).json.value, "new");
    disk.quotaBytes = quotaBytes;
    await shop.awaitValue("prices/a", "new", 10_000);
    assertEquals((await shop.health()).durable, true);
    // The prefix itself outgrows the disk, and shrinks again.
    disk.quotaBytes = 300_000;
    await shop.put("prices/big", KIB.repeat(400));
    await shop.awaitProblem("disk-full");
    await shop.atHome("/key/prices/big", { method: "DELETE" });
    await shop.put("prices/a", "newest");
    await shop.awaitValue("prices/a", "newest", 30_000);
  },
);

shopTest("a copy that outgrows its memory serves on, spares the line, and follows once it fits", {
  config: { memoryMaxBytes: 200_000 },
}, async (shop) => {
  await shop.put("prices/a", "old");
  await shop.open();
  await shop.fill("prices/big/", 300, KIB);
  await shop.put("prices/a", "new");
  await shop.awaitProblem("memory-full");
  await sleep(20_000);
  const { crossedBytes } = shop.link.down;
  await sleep(120_000);
  assert(shop.link.down.crossedBytes - crossedBytes < 20_000, "the proxy keeps loading");
  const { ready, sizeBytes, problem } = await shop.health();
  assertEquals([ready, sizeBytes <= 200_000, problem], [true, true, "memory-full"]);
  assertEquals((await shop.stale("prices/a")).json.value, "old");
  await shop.atHome("/keys?prefix=prices/big/", { method: "DELETE" });
  await shop.awaitValue("prices/a", "new", 40_000);
  assertEquals([(await shop.health()).following, await countKeys(shop)], [true, 1]);
});

shopTest("a full proxy loads again only if its prefix may have become small enough", {
  config: { memoryMaxBytes: 200_000 },
}, async (shop) => {
  await shop.put("prices/big", KIB.repeat(300));
  shop.edge.start();
  await shop.awaitProblem("memory-full");
  let pageCount = 0;
  shop.edge.intercept = ({ pathname }) => void (pathname === "/keys" && pageCount++);
  for (let i = 0; i < 20; i++) {
    await shop.put(`prices/${i}?ttl=7`, "x");
    await sleep(5000);
  }
  assertEquals([pageCount, (await shop.health()).problem], [0, "memory-full"]);
  await shop.put("prices/big", "small");
  await shop.open(40_000);
});

shopTest("damage is logged, and leaves an earlier state or a new load", {}, async (shop) => {
  await shop.put("prices/a", "first");
  await shop.open();
  await shop.put("prices/a", "second");
  await shop.awaitValue("prices/a", "second");
  const [[path, bytes]] = shop.edge.disk.dump();
  shop.setCut(true);
  shop.edge.disk.rot(path, new TextDecoder("latin1").decode(bytes).indexOf("second"), 1);
  await shop.restart();
  assertEquals(
    [(await shop.stale("prices/a")).json.value, shop.findLogged("edge.copy_truncated").length],
    ["first", 1],
  );
  shop.edge.disk.rot(path, 30, 1);
  await shop.restart();
  assertEquals(
    [(await shop.health()).ready, shop.findLogged("edge.copy_damaged").length],
    [false, 1],
  );
  assertEquals((await shop.stale("prices/a")).status, 503);
  shop.setCut(false);
  await shop.open();
  assertEquals((await shop.stale("prices/a")).json.value, "second");
});

shopTest(
  "the file is compacted, and a removed prefix is deleted once the new ones are whole",
  {},
  async (shop) => {
    await shop.open();
    for (let i = 0; i < 30; i++) {
      await shop.put("prices/a", `${i}`.padEnd(200_000));
      await sleep(1100);
    }
    const { disk } = shop.edge;
    assert(disk.usedBytes() < 2_000_000, `${disk.usedBytes()} bytes`);
    shop.setCut(true);
    await shop.restart();
    assertEquals((await shop.stale("prices/a")).json.value.trim(), "29");
    const [before] = disk.list("");
    shop.edge.config = { ...shop.edge.config, prefixes: ["menu/", "menu/lunch/"] };
    await shop.restart();
    assertEquals(disk.list(""), [before]);
    shop.setCut(false);
    await shop.open();
    assertEquals(disk.list("").map((name) => name === before), [false]);
  },
);

shopTest("a watch that is current survives the proxy's restart, and its cursors work at home", {
  partitions: 1,
}, async (shop) => {
  await shop.open();
  const { watchCursor } = (await shop.atShop("/keys?prefix=prices/&consistency=stale")).json;
  const reader =
    (await shop.edge.fetch(`/watch?prefix=prices/&consistency=stale&after=${watchCursor}`)).body!
      .getReader();
  await shop.txn(
    ["other", "prices/1", "others", "prices/2"].map((key) => ({ op: "put", key, value: "x" })),
  );
  let text = "";
  while (!text.includes("prices/2")) text += new TextDecoder().decode((await reader.read()).value);
  await reader.cancel();
  const [first, second] = [...text.matchAll(/event: put\nid: (.*)/g)].map(([, id]) => id);
  const poll = (after: string) =>
    `/watch?prefix=prices/&consistency=stale&until=now&after=${after}`;
  assertEquals((await shop.atHome(poll(first))).text.match(/prices\/\d/g), ["prices/2"]);
  await shop.put("other", "y");
  await sleep(25_000);
  shop.setCut(true);
  await shop.restart();
  const resumed = await shop.atShop(poll(second));
  assertEquals([resumed.status, resumed.text.match(/prices\/\d/g)], [200, null]);
  assertEquals((await shop.atShop(poll(first))).status, 410);
  shop.setCut(false);
  await shop.open();
  assertEquals((await shop.atShop(poll(first))).text.match(/prices\/\d/g), ["prices/2"]);
});

/** Makes the responses to the proxy's next `count` polls skip partition 1. */
function skipFirstPartition(shop: Shop, count: number): void {
  async function* poll(target: string, headers: Headers) {
    const { text } = await shop.atHome(target.replace("wait=20", "wait=1"), { headers });
    yield new TextEncoder().encode(text.replace(/"applied":\{"1":\d+,/, '"applied":{'));
  }
  shop.edge.intercept = ({ pathname, search }, { headers }) =>
    pathname === "/watch" && count-- > 0
      ? new Response(ReadableStream.from(poll(pathname + search, headers)))
      : undefined;
}

shopTest("a partition that home cannot read is a problem until it returns", {}, async (shop) => {
  await shop.open();
  skipFirstPartition(shop, Infinity);
  await shop.awaitProblem("unreachable");
  await sleep(30_000);
  assertEquals(shop.findLogged("edge.behind").map(({ reason }) => reason), [
    "the cluster cannot read partition 1",
  ]);
  skipFirstPartition(shop, 0);
  await shop.awaitProblem(undefined, 5000);
  assertEquals(shop.findLogged("edge.following").length, 1);
});

shopTest("a partition that one poll of an idle prefix skips is no outage", {}, async (shop) => {
  await shop.open();
  skipFirstPartition(shop, 1);
  for (let second = 0; second < 60; second++) {
    await sleep(1000);
    assert((await shop.health()).following, `the proxy does not follow after ${second} s`);
  }
});

shopTest("a proxy starts on a disk that has become read-only, and follows once it is repaired", {
  config: { prefixes: ["prices/", "menu/"] },
}, async (shop) => {
  await shop.put("prices/a", "old");
  await shop.open();
  shop.edge.crash();
  await shop.put("prices/a", "new");
  shop.edge.config = { ...shop.edge.config, prefixes: ["prices/"] };
  shop.edge.disk.onCall = () => "other";
  shop.edge.start();
  await shop.awaitProblem("disk-full");
  const { ready, durable } = await shop.health();
  assertEquals([ready, durable, (await shop.stale("prices/a")).json.value], [true, false, "old"]);
  shop.edge.disk.onCall = undefined;
  await shop.awaitValue("prices/a", "new", 60_000);
});
