// Tests receipts: a request commits at most once, its sender can learn whether it did, and its
// messages are numbered in the order of the commits.

import { assertEquals } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { Level } from "../../src/base/levels.ts";
import { MESSAGE_ORDER_WAIT_MS } from "../../src/base/limits.ts";
import { Driver } from "./support.ts";

const requestOf = (sequence, acknowledgedThrough = 0) => ({
  sessionId: "1".padStart(32, "0"),
  sequence,
  acknowledgedThrough,
});

function open() {
  const driver = new Driver(Level.OneServer);
  const transact = (compares, then) =>
    driver.apply({ kind: "txn", compares, then, else: [] }).result;
  return {
    driver,
    /** Commits a request that writes `value`, as the leader does. Returns whether it took effect. */
    commit: (request, value) =>
      transact(
        [{ target: "unanswered", key: "k", request }],
        [
          { kind: "put", key: "k", value: utf8Bytes(value), contentType: "text/plain" },
          { kind: "receipt", key: "k", request, response: `wrote ${value}` },
        ],
      ).succeeded,
    /** Asks for the response, as the sender does. */
    recover: (request) =>
      transact([], [{ kind: "receipt", key: "k", request }]).results[0].response,
    number: (numberCount, request = undefined) => {
      const { number, follows } =
        transact([], [{ kind: "receipt", key: "k", numberCount, request }]).results[0];
      return [number, follows];
    },
  };
}

Deno.test("a committed request keeps its response, and cannot commit again", () => {
  const { driver, commit, recover } = open();
  assertEquals(commit(requestOf(1), "a"), true);
  assertEquals(commit(requestOf(1), "b"), false);
  assertEquals(recover(requestOf(1)), "wrote a");
  const hash = driver.hash();
  driver.reload();
  assertEquals([driver.hash(), recover(requestOf(1))], [hash, "wrote a"]);
});

Deno.test("a request that its sender has voided can never commit", () => {
  const { driver, commit, recover } = open();
  assertEquals(recover(requestOf(1)), undefined);
  driver.reload();
  assertEquals([commit(requestOf(1), "late"), recover(requestOf(1))], [false, undefined]);
  assertEquals(commit(requestOf(2), "again"), true);
});

Deno.test("a request that its sender has given up can never commit", () => {
  const { commit } = open();
  assertEquals(commit(requestOf(2, 1), "b"), true);
  assertEquals(commit(requestOf(1), "late"), false);
});

Deno.test("message numbers are consecutive, also after a snapshot", () => {
  const { driver, number } = open();
  assertEquals([number(2), number(1)], [[1, false], [3, true]]);
  driver.reload();
  assertEquals(number(1), [4, true]);
});

Deno.test("a message does not follow one that is too old to wait for", () => {
  const { driver, number } = open();
  driver.advance(1000);
  number(1);
  driver.advance(1000 + MESSAGE_ORDER_WAIT_MS);
  assertEquals(number(1), [2, false]);
});

Deno.test("a repeated receipt returns its numbers and takes no new ones", () => {
  const { number } = open();
  assertEquals(number(2, requestOf(1)), [1, false]);
  assertEquals(number(2, requestOf(1)), [1, false]);
  assertEquals(number(1), [3, true]);
});
