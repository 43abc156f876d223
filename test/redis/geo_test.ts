// Tests the geospatial commands. The simulator's transcripts compare their options and errors with
// Redis.

import { assert, assertEquals } from "@std/assert";
import {
  coverShape,
  decodePoint,
  encodePoint,
  measureWithin,
} from "../../src/redis_data/geohash.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { largeTest } from "../support/scale.ts";
import { testSeed } from "../support/seed.ts";
import { defineExchanges } from "./exchanges.ts";
import { TestRedisServer } from "./harness.ts";

const LATITUDE_MAX = 85.05112878;

Deno.test("the ranges of a search contain each point of its area once, also at the map's edges", () => {
  const random = new SeededRandom(testSeed());
  const draw = (bound) =>
    random.pick([bound, -bound, 0, ...Array(4).fill((2 * random.float() - 1) * bound)]);
  const clamp = (degrees, bound) => Math.max(-bound, Math.min(bound, degrees));
  let inside = 0;
  for (let i = 0; i < 3000; i++) {
    const center = { longitude: draw(180), latitude: draw(LATITUDE_MAX) };
    const meters = 10 ** (8 * random.float());
    const shape = i % 2
      ? { radius: meters }
      : { width: meters, height: 3 * meters * random.float() };
    const ranges = coverShape(center, shape);
    for (let j = 0; j < 20; j++) {
      const offset = () => (2 * random.float() - 1) * meters / 100_000;
      const east = center.longitude + offset() * random.pick([1, 10]);
      const score = encodePoint({
        longitude: j % 4 ? ((east + 180) % 360 + 360) % 360 - 180 : clamp(east, 180),
        latitude: clamp(center.latitude + offset(), LATITUDE_MAX),
      });
      if (measureWithin(center, shape, decodePoint(score)) === undefined) continue;
      inside++;
      const count = ranges.filter(([from, to]) => from <= score && score < to).length;
      assertEquals(count, 1, JSON.stringify({ center, shape, point: decodePoint(score) }));
    }
  }
  assert(inside > 10_000);
});

Deno.test(defineExchanges("positions, distances and hashes have the digits of Redis", [
  ["GEOADD cities 13.405 52.52 berlin 2.3522 48.8566 paris", 2],
  ["ZSCORE cities berlin", "3673983950397063"],
  ["GEOPOS cities paris rome", [["2.35219806432723999", "48.8565995303492997"], null]],
  ["GEOHASH cities berlin rome", ["u33dc0cppj0", null]],
  ["GEODIST cities berlin paris km", "877.7111"],
  ["GEOSEARCH cities FROMMEMBER paris BYRADIUS 900 km DESC", ["berlin", "paris"]],
  ["GEORADIUS cities 2 48 200 km STORE far", 1],
  ["GEOSEARCHSTORE far none FROMLONLAT 0 0 BYBOX 1 1 m", 0],
  ["EXISTS far", 0],
  ["COMMAND GETKEYS GEORADIUSBYMEMBER cities store 1 m STORE store", ["cities", "store"]],
]));

largeTest("a search of a large index returns the nearest members", async () => {
  await using test = await TestRedisServer.openUnhurried();
  const client = await test.client();
  const members = Array.from(
    { length: 5000 },
    (_, i) => [(i * 7919 % 5000) / 1000, 0, i * 7919 % 5000],
  );
  assertEquals(await client.call("GEOADD", "g", ...members.flat()), 5000);
  const search = (options) =>
    client.call(..."GEOSEARCH g FROMLONLAT 2.5001 0".split(" "), ...options.split(" "));
  assertEquals(await search("BYRADIUS 1000 km COUNT 3"), ["2500", "2501", "2499"]);
  assertEquals(await search("BYRADIUS 1000 km COUNT 2 DESC"), ["0", "1"]);
  assertEquals((await search("BYRADIUS 1000 km COUNT 1500 ANY")).length, 1500);
  assertEquals((await search("BYBOX 1000 1 km")).length, 5000);
});
