// Tests that `torn-write` leaves only states that a crash can leave, and takes only unheard bytes.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { applyTear, findTear, readImage } from "../../chaos/disks/appends.ts";
import { TORN_WRITE } from "../../chaos/nemeses/torn_write.ts";
import { largeTest } from "../support/scale.ts";

/** Returns `length` bytes of data, padded with zeros to `size`. */
function logOf(length, size = length) {
  return Uint8Array.from({ length: size }, (_, i) => i < length ? 1 + i % 251 : 0);
}

function makeFolder(log) {
  const folder = Deno.makeTempDirSync({ prefix: "pontoon-chaos-" });
  const write = (name, bytes) => Deno.writeFileSync(`${folder}/${name}`, bytes);
  write("log", log);
  write("vote", logOf(10));
  return {
    folder,
    write,
    read: () => Deno.readFileSync(`${folder}/log`),
    [Symbol.dispose]: () => Deno.removeSync(folder, { recursive: true }),
  };
}

/** Returns the log after `change` was torn, or undefined if it cannot be torn. */
function tear(log, change) {
  using disk = makeFolder(log);
  const before = readImage(disk.folder);
  change(disk.write, disk.folder);
  const found = findTear(before, readImage(disk.folder));
  if (found !== undefined) applyTear(found);
  return found && disk.read();
}

Deno.test("an append is torn at a sector boundary, also in a preallocated file", () => {
  assertEquals(tear(logOf(700), (write) => write("log", logOf(2000))), logOf(1024));
  assertEquals(tear(logOf(512), (write) => write("log", logOf(2000))), logOf(1024));
  const torn = tear(logOf(700, 8192), (write) => write("log", logOf(2000, 8192)));
  assertEquals(torn, logOf(1024, 8192));
});

largeTest("any change other than one append rules a tear out", () => {
  const changes = {
    "no change": () => {},
    "an append within a sector": (write) => write("log", logOf(1024)),
    "an overwritten header": (write) => write("log", logOf(2000).fill(9, 0, 4)),
    "an extension with zeros": (write) => write("log", logOf(2000, 8192)),
    "a second file": (write) => [write("log", logOf(2000)), write("vote", logOf(11))],
    "a new empty file": (write) => [write("log", logOf(2000)), write("marker", logOf(0))],
    "a deleted file": (write, folder) => [
      write("log", logOf(2000)),
      Deno.removeSync(`${folder}/vote`),
    ],
    "an atomic replacement": (write, folder) => [
      write("new", logOf(2000)),
      Deno.renameSync(`${folder}/new`, `${folder}/log`),
    ],
  };
  for (const [name, change] of Object.entries(changes)) {
    assertEquals(tear(logOf(700), change), undefined, name);
  }
  const size = 3 << 20;
  const withTrailer = logOf(2000, size).fill(1, size - 1);
  assertEquals(tear(logOf(700, size), (write) => write("log", withTrailer)), undefined);
});

/**
 * Makes one attempt on a follower that appends when it resumes. Returns its log's length and the
 * fault. With `usesProxy`, its reply reaches the proxy.
 */
async function inject({ usesProxy = true, bypass = undefined, isExclusive = true }) {
  using disk = makeFolder(logOf(700));
  const nodes = ["n1", "n2", "n3"].map((name) => ({ name, dataDir: disk.folder }));
  let [swallowedBytes, hasAppended] = [0, false];
  const system = {
    ...{ nodes, abilities: new Set(), leader: () => nodes[0], findBypass: () => bypass },
    ...{ pause() {}, kill() {}, restart() {}, ready: () => Promise.resolve() },
    links: { all: [], set() {}, counters: () => ({ swallowedBytes }) },
    resume() {
      if (!hasAppended) disk.write("log", logOf(2000));
      hasAppended = true;
      if (usesProxy) swallowedBytes++;
    },
  };
  const arena = { system, random: () => 0, stopped: () => hasAppended, isExclusive };
  const fault = await TORN_WRITE.inject(arena);
  return { length: disk.read().length, fault };
}

Deno.test("an append stays whole if a reply to it may have reached another node", async () => {
  const [torn, unproxied, bypassed, overlapped] = await Promise.all(
    [{}, { usesProxy: false }, { bypass: "n2 dialled n1" }, { isExclusive: false }].map(inject),
  );
  assertEquals([torn.length, unproxied.length, bypassed.length], [1024, 2000, 2000]);
  assertStringIncludes(torn.fault.detail, "n2 lost the last 976 bytes of an append to log");
  assertEquals(
    [torn, unproxied, bypassed, overlapped].map(({ fault }) => fault.verify().bit),
    [true, false, false, false],
  );
  assertStringIncludes(overlapped.fault.detail, "--schedule sequential");
});
