// Runs collection commands on collections in memory, without a server or a store.

import { assertEquals } from "@std/assert";
import { WRONG_TYPE } from "../../../../src/redis/errors.ts";
import { Cursors } from "../../../../src/redis/cursors.ts";
import { Encodings } from "../../../../src/redis/encodings.ts";
import {
  emptyCollection,
  isEmptyCollection,
  openLargeCollection,
} from "../../../../src/redis_data/codec.ts";
import { CommandError } from "../../../../src/redis_data/command_error.ts";
import { MeteredEditBuilder } from "../../../../src/redis_data/large_collections.ts";
import { PatchedString } from "../../../../src/redis_data/patched_string.ts";
import { finish } from "../../../../src/redis_data/steps.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { handle, show } from "../calls.ts";
import { measureWork } from "../work.ts";

/** A `CollectionAccessor` that records the keys that commands change or declare. */
export class FakeCollections {
  values = new Map();
  changedKeys = new Set();
  neededKeys = [];
  timeMs = 0;
  client = {};
  context = {
    random: new SeededRandom(1),
    cursors: new Cursors(new SeededRandom(1)),
    encodings: new Encodings(),
    service: { valueSizeBytesMax: 1024 },
  };
  #opened = new Map();
  #isLarge;

  /** Runs the given requests. With `isLarge`, new collections are stored item by item. */
  constructor(requests = [], { isLarge = false } = {}) {
    this.#isLarge = isLarge;
    for (const request of requests) finish(this.start(request));
  }

  need(keys) {
    this.neededKeys.push(...keys);
  }

  heldBy(key) {
    return this.values.get(key)?.kind;
  }

  wallOffsetMs() {
    return 0;
  }

  text(key) {
    return this.heldBy(key) === "string" ? this.values.get(key).value : undefined;
  }

  find(key, kind) {
    if ((this.heldBy(key) ?? kind) !== kind) throw new CommandError(WRONG_TYPE);
    return this.values.get(key)?.value;
  }

  open(key, kind) {
    const value = this.find(key, kind) ??
      (this.#isLarge ? openLargeCollection(kind, new MeteredEditBuilder()) : emptyCollection(kind));
    this.#opened.set(key, { kind, value });
    return value;
  }

  openString(key) {
    const value = this.find(key, "bits") ?? new PatchedString("");
    this.#opened.set(key, { kind: "bits", value });
    return value;
  }

  touch(key) {
    this.changed(key);
  }

  announce() {}

  changed(key) {
    const { kind, value } = this.values.get(key) ?? this.#opened.get(key);
    this.replace(key, kind, value);
  }

  replace(key, kind, value) {
    const isEmpty = kind !== "string" && kind !== "bits" && isEmptyCollection(value);
    if (!isEmpty) this.values.set(key, { kind, value });
    if (!isEmpty || this.values.delete(key)) this.changedKeys.add(key);
  }

  /** Calls a request's handler of the given kind. */
  handle(kind, request) {
    return handle(kind, request, { client: this.client, context: this.context });
  }

  /** Returns a command's reply or its steps. */
  start(request) {
    this.changedKeys.clear();
    return this.handle("collection", request).run(this, this.timeMs);
  }

  /** Returns the reply of the steps that `start` returns, as `plain` shows it. */
  reply(start) {
    try {
      return show(finish(start()));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      return `error: ${error.message}`;
    }
  }

  run(request) {
    return this.reply(() => this.start(request));
  }

  /**
   * Checks rows of a request, its reply, and the space-separated keys that it changes. No request
   * may be long enough to pause.
   */
  check(rows) {
    for (const [request, expected, changed = ""] of rows) {
      let pauses = 0;
      const reply = this.reply(() => {
        const work = measureWork(() => this.start(request));
        pauses = work.pauses;
        return work.result;
      });
      const actual = [reply, [...this.changedKeys].sort().join(" "), pauses];
      assertEquals(actual, [expected, changed, 0], String(request).slice(0, 100));
    }
  }
}

/** Defines a test that checks rows in order, on inline collections and then on large ones. */
export function defineEdits(name, rows) {
  const fn = () => {
    for (const isLarge of [false, true]) new FakeCollections([], { isLarge }).check(rows);
  };
  return { name, fn };
}

/**
 * Defines a test of rows with a request, the units that it charges, and the number of places at
 * which it can pause. Each request runs on the collections that `setUp` creates.
 */
export function defineWork(name, setUp, rows) {
  const fn = () => {
    const actual = rows.map(([request]) => {
      const collections = new FakeCollections(setUp);
      // A sorted set orders its new members on first use, which is not the request's work.
      for (const { value } of collections.values.values()) void value.ranked;
      const { units, pauses } = measureWork(() => collections.start(request), { isLate: true });
      return [request, units, pauses];
    });
    assertEquals(actual, rows);
  };
  return { name, fn };
}

/** Returns the numbers from 0 to `count - 1` as strings. */
export function countTo(count) {
  return Array.from({ length: count }, (_, i) => String(i));
}
