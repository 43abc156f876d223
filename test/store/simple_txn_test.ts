// Tests format-1 transactions that meet large collections.

import { assertEquals } from "@std/assert";
import { Level } from "../../src/base/levels.ts";
import { COLLECTION_MARKER } from "../../src/store/value.ts";
import { assertRows } from "../http/unit_fixtures.ts";
import { largeTest } from "../support/scale.ts";
import { editOf, existsIs, getOf, putOf, run, SET, valueIs } from "./builders.ts";
import { Driver } from "./support.ts";

const applyLegacy = (driver, then, compares) => run(driver, then, compares, { limits: undefined });

function withCollection(level) {
  const driver = new Driver(level);
  run(driver, [editOf("long", SET, '["x"]'), putOf("inline")]);
  return driver;
}

Deno.test("collections and inline values are compared together, and any false comparison counts", () => {
  const driver = withCollection(Level.CollectionDocuments);
  const [inline, long] = [valueIs("inline", "v"), valueIs("long", '["x"]')];
  const rows = [
    [inline, long, existsIs("long")],
    [valueIs("inline", "w"), long],
    [valueIs("long", "[]"), inline],
  ];
  assertEquals(rows.map((compares) => applyLegacy(driver, [], compares).succeeded), [
    true,
    false,
    false,
  ]);
});

Deno.test("without rendering, only a comparison of a collection's value fails", () => {
  const driver = withCollection(Level.CollectionDocuments - 1);
  assertEquals(applyLegacy(driver, [], [valueIs("inline", "v")]).succeeded, true);
  assertEquals(applyLegacy(driver, [], [valueIs("long", "[]")]), { kind: "long-value" });
});

Deno.test("a get renders a collection up to the node's value limit", () => {
  const driver = withCollection(Level.CollectionDocuments);
  const values = [5, 4].map((sizeBytes) => {
    driver.store.documentSizeBytesMax = sizeBytes;
    return applyLegacy(driver, [getOf("long")], []).results[0].record.value;
  });
  assertEquals(values, ['["x"]', COLLECTION_MARKER]);
});

largeTest(
  "ordering comparisons count the actual sizes of their values",
  () =>
    assertRows((level, count) => {
      const driver = new Driver(level);
      run(driver, [{ ...putOf("large"), value: new Uint8Array(8 * 2 ** 20) }, putOf("small")]);
      const above = (key) => ({ ...valueIs(key, ""), operator: ">" });
      const compares = count === 16 ? Array(16).fill("small") : Array(count).fill("large");
      return applyLegacy(driver, [], compares.map(above)).kind;
    }, [
      [Level.OneCluster, 16, "txn"],
      [Level.OneCluster, 2, "txn"],
      [Level.OneCluster, 3, "txn-too-large"],
      [Level.Reservations, 3, "txn"],
    ]),
);
