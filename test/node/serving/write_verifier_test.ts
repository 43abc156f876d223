// Tests of how a sole replica holds writes until their cold values have proved readable.

import { assertEquals } from "@std/assert";
import { WriteVerifier } from "../../../src/node/serving/write_verifier.ts";
import { ValueReadError } from "../../../src/values/mod.ts";
import { CallLog, flush } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createVerifier() {
  const [clock, calls] = [new VirtualClock(), new CallLog()];
  const fetches = [];
  const createScope = () => {
    const fetched = Promise.withResolvers();
    const release = (error) => error ? fetched.reject(error) : calls.spy("release")();
    return { fetch: () => (fetches.push(fetched), fetched.promise), release };
  };
  const verifier = new WriteVerifier(clock, { createScope }, {});
  const hold = (name, ...values) =>
    verifier.hold(values, 100, calls.spy(name), ({ code }) => calls.spy(`${name} ${code}`)());
  const told = async () => (await flush(), calls.takeNames());
  return { clock, fetches, verifier, hold, told };
}

Deno.test("held writes continue in their order of arrival, whichever read ends first", async () => {
  const { clock, fetches, verifier, hold, told } = createVerifier();
  hold("first", {});
  hold("hot");
  hold("second", {});
  hold("third", {});
  fetches[1].resolve();
  assertEquals([await told(), fetches.length], [["release"], 3]);
  fetches[0].resolve();
  assertEquals([await told(), verifier.isHolding], [["release", "first", "hot", "second"], true]);
  fetches[2].resolve();
  assertEquals([await told(), verifier.isHolding], [["release", "third"], false]);
  assertEquals(clock.pendingMs, []);
});

Deno.test("a write is rejected if its value is damaged or is not read by the deadline", async () => {
  const { clock, fetches, hold, told } = createVerifier();
  hold("damaged", {});
  hold("slow", {});
  fetches[0].reject(new ValueReadError("damaged", "", { key: "k" }));
  assertEquals(await told(), ["release", "damaged value-damaged"]);
  await clock.advance(100);
  assertEquals(await told(), ["release", "slow unavailable"]);
});
