// Replays a recorded partition log, and checks every result and state hash against the recording.

import { assert, assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { stateHash, Store } from "../../src/store/mod.ts";
import { loaded } from "../store/support.ts";

const bytesOf = (hex) => new Uint8Array(Buffer.from(hex, "hex"));

/** Returns two stores: one that applied the whole log, and one that started from its snapshot. */
export function replayRecordedLog(file: string): Store[] {
  const text = Deno.readTextFileSync(new URL(file, import.meta.url));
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
  return stores;
}
