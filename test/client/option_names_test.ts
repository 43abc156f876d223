// Checks which option names are rejected, and the name that the error suggests.

import { assert, assertEquals, assertInstanceOf, assertThrows } from "@std/assert";
import { OptionChecker, OPTIONS } from "../../src/client/option_names.ts";

const QUIET = { log() {} };
const checkOptions = (options, method, strict) =>
  new OptionChecker({ strict, hooks: QUIET }).accept(options, method);
const inheritStrict = (options, strict) => checkOptions(options, OPTIONS.call, strict);

/** Returns the end of the error message for the option `name`, or undefined. */
function complaint(name, method, strict = false) {
  try {
    checkOptions({ strict, [name]: 1 }, method);
  } catch (error) {
    assertInstanceOf(error, TypeError);
    return error.message.replace(`Unknown option "${name}": `, "");
  }
}

Deno.test("a misspelling is one edit away from a name of at least five letters", () => {
  const check = (name: string) => checkOptions({ [name]: 1 }, OPTIONS.list);
  for (const name of ["limt", "limmit", "lemit", "liimt", "LIMIT", "page_size", "maxstaleness"]) {
    assertThrows(() => check(name), TypeError, "it is called");
  }
  for (const name of ["jsons", "lemet"]) check(name);
  checkOptions({ prefix: undefined }, OPTIONS.list, true);
});

Deno.test("each kind of edit is a misspelling, at the start, in the middle and at the end", () => {
  const edits = {
    replaced: ["xursor", "curxor", "cursox"],
    inserted: ["xcursor", "curxsor", "cursorx"],
    deleted: ["ursor", "cusor", "curso"],
    swapped: ["ucrsor", "cusror", "cursro"],
    restyled: ["CURSOR", "cur_sor", "cur-sor"],
  };
  for (const name of Object.values(edits).flat()) {
    assertEquals(complaint(name, OPTIONS.list), "it is called cursor", name);
  }
  for (const name of ["xxrsor", "curs", "cursorxx", "rucsor", "ucrsro"]) {
    assertEquals(complaint(name, OPTIONS.list), undefined, name);
  }
});

Deno.test("a name without its unit is a misspelling, and a short name only in another case", () => {
  assertEquals(complaint("interval", OPTIONS.cache), "it is called intervalMs");
  assertEquals(complaint("KEEP", OPTIONS.cache), "it is called keep");
  assertEquals(complaint("keeps", OPTIONS.cache), undefined);
});

Deno.test("with strict, another method's option is an error, and not a misspelling", () => {
  assertEquals(complaint("windowMs", OPTIONS.atomicDelete, true), "this method takes ifRevision");
  const method = { known: new Set(["windowMs"]), unsupported: [] };
  assertEquals(complaint("window", method, true), "this method takes windowMs");
  checkOptions({ ifRevision: undefined }, OPTIONS.clear, true);
});

Deno.test("a method's own option is accepted, although it is another store's name", () => {
  assertEquals(complaint("ttl", { known: new Set(["ttl"]), unsupported: [] }), undefined);
});

Deno.test("names of other stores are errors, in any case", () => {
  const cases = {
    NX: "ifRevision, with the value 0",
    if_not_exists: "ifRevision, with the value 0",
    abortSignal: "signal",
    expirationTtl: "ttlMs, in milliseconds",
    PX: "ttlMs",
    timeout: "timeoutMs",
    ifMatch: "ifRevision",
  };
  for (const [name, meant] of Object.entries(cases)) {
    assertEquals(complaint(name, OPTIONS.set), `it is called ${meant}`);
  }
});

Deno.test("another method's option is an error only where it would change the result", () => {
  const mistakes = {
    group: "ifRevision ifRevison ttlMs",
    delete: "prefix delayMs",
    atomicSet: "idempotencyKey",
    selector: "limit reverse",
    watch: "cursor",
    queue: "delayMs",
    receive: "visibilityMs",
    clear: "limit dryRun json",
  };
  const harmless = { delete: "ttlMs", read: "limit ttlMs", set: "start json", transact: "ready" };
  for (const [table, isError] of [[mistakes, true], [harmless, false]]) {
    for (const [method, names] of Object.entries(table)) {
      for (const name of names.split(" ")) {
        assertEquals(complaint(name, OPTIONS[method]) !== undefined, isError, `${method} ${name}`);
      }
    }
  }
});

Deno.test("a call's token is an error if the client would send another one", () => {
  const checker = new OptionChecker({ token: "own", hooks: QUIET });
  checker.accept({ token: "own" }, OPTIONS.read);
  assertThrows(() => checker.accept({ token: "other" }, OPTIONS.read), TypeError, "token");
  checkOptions({ token: "other" }, OPTIONS.read);
});

Deno.test("harmless options are errors only if strict is exactly true", () => {
  for (const strict of [undefined, false, 1]) checkOptions({ strict, limit: 1 }, OPTIONS.read);
});

Deno.test("options inherit strict unless they have their own", () => {
  const options = { a: 1 };
  assertEquals([inheritStrict(options, true), options], [{ a: 1, strict: true }, { a: 1 }]);
  assert(inheritStrict(options, false) === options);
  assertEquals(inheritStrict({ strict: false }, true), { strict: false });
});
