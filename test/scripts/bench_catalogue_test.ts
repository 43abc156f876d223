// Tests the catalogue of named benchmarks.

import { assert } from "@std/assert";
import { CATALOGUE } from "../../scripts/bench/catalogue.ts";

Deno.test("every named benchmark has its script", () => {
  for (const name of Object.keys(CATALOGUE)) {
    const script = new URL(`../../scripts/bench/${CATALOGUE[name].script}`, import.meta.url);
    assert(Deno.statSync(script).isFile, name);
  }
});
