// Logs and images of two-phase commits replay as they did when record_votes.ts recorded them. The
// fixture of level 15 comes from release 02ef80b, and contains a commit that did not apply.

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { stateHash, Store } from "../../src/store/mod.ts";
import { loaded } from "../store/support.ts";

const bytesOf = (hex) => new Uint8Array(Buffer.from(hex, "hex"));

for (const [version, balance] of [["v15", undefined], ["v16", "90"]]) {
  Deno.test(`the two-phase commits of ${version} replay from the log and from an image`, () => {
    const text = Deno.readTextFileSync(new URL(`votes_${version}.jsonl`, import.meta.url));
    const [{ level }, ...lines] = text.trim().split("\n").map((line) => JSON.parse(line));
    const stores = [new Store(undefined, level)];
    let index = 0;
    for (const { entry, image, kind, succeeded, hash } of lines) {
      if (image !== undefined) {
        stores.push(loaded(image.map(bytesOf)));
        continue;
      }
      index++;
      for (const store of stores) {
        const { result } = store.apply(index, bytesOf(entry), 1);
        const found = [result.kind, result.succeeded, stateHash(store.freeze())];
        assertEquals(found, [kind, succeeded, hash], `entry ${index}`);
      }
    }
    assert(stores.length === 2);
    for (const store of stores) assertEquals(store.get("balance")?.value, balance);
  });
}
