// Rounds on the commands that no recording of Redis 7.0 can check: those of later versions, and those
// whose payloads or storage are Pontoon's own.

import { assert, assertEquals } from "@std/assert";
import { bytesFromLatin1 } from "../../../../../src/base/bytes.ts";
import type { Words } from "../model/database.ts";
import { Interrupted, type Round, type Session } from "./round.ts";

/** Runs tasks at once, and lets all of them end before it reports a failure. */
async function runTogether<T>(tasks: readonly Promise<T>[]): Promise<T[]> {
  const results = await Promise.allSettled(tasks);
  const errors = results.flatMap((result) => result.status === "rejected" ? [result.reason] : []);
  if (errors.length > 0) throw errors.find((error) => !(error instanceof Interrupted)) ?? errors[0];
  return await Promise.all(tasks);
}

async function connectTwice(round: Round): Promise<Session[]> {
  return [await round.connect(), await round.connect()];
}

function withPayload(before: string, payload: string, after = ""): Words {
  return [
    ...before.split(" "),
    bytesFromLatin1(payload),
    ...after.split(" ").filter(Boolean),
  ] as Words;
}

/** Lets two connections race with conditional writes, of which exactly one must succeed. */
export async function checkConditionalWrites(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const [a, b, hash, zset] = [..."abhz"].map((letter) => name + letter);
  const sessions = await connectTwice(round);
  const race = (request: (i: number) => string) =>
    runTogether(sessions.map((session, i) => session.call(request(i))));
  const created = await race((i) => `MSETEX 2 ${a} ${i} ${b} ${i} NX`);
  assertEquals(created.toSorted(), [0, 1]);
  let value = `${created.indexOf(1)}`;
  await sessions[0].expect([`MGET ${a} ${b}`, [value, value]]);
  for (let step = 0; step < 3; step++) {
    const replies = await race((i) => `SET ${a} ${step}.${i} IFEQ ${value}`);
    assertEquals(replies.toSorted(), ["OK", null]);
    value = `${step}.${replies.indexOf("OK")}`;
  }
  await sessions[1].expect(
    [`SET ${a} x IFNE ${value} GET`, value],
    [`DELEX ${a} IFNE ${value}`, 0],
  );
  assertEquals((await race(() => `DELEX ${a} IFEQ ${value}`)).toSorted(), [0, 1]);
  // The longer value makes a large collection even with the default limits.
  const long = "v".repeat(random.pick([1, 17_000]));
  await sessions[0].expect(
    [`MSETEX 2 ${a} x ${b} x XX KEEPTTL`, 0],
    [`HSET ${hash} f 1 g ${long}`, 2],
    [`ZADD ${zset} 1 ${long} 2 m`, 2],
  );
  assertEquals((await race(() => `HGETDEL ${hash} FIELDS 1 f`)).flat().toSorted(), ["1", null]);
  await sessions[1].expect(
    [`HSCAN ${hash} 0 NOVALUES`, ["0", ["g"]]],
    [`ZRANK ${zset} m WITHSCORE`, [1, "2"]],
    [`ZREVRANK ${zset} m WITHSCORE`, [0, "2"]],
    [`DEL ${a} ${b} ${hash} ${zset}`, 3],
  );
}

/** For each type, the request that adds the item M to the key K, and one that reads all of K. */
const DUMPED = [
  ["APPEND K M", "GET K"],
  ["RPUSH K M", "LRANGE K 0 -1"],
  ["SADD K M", "SORT_RO K ALPHA"],
  ["HSET K M M", "HLEN K"],
  ["ZADD K 0.5 M", "ZRANGE K 0 -1 WITHSCORES"],
  ["XADD K * f M", "XRANGE K - +"],
] as const;

/** Copies a key with DUMP on one node and RESTORE on another. */
export async function checkDump(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const [add, read] = random.pick(DUMPED);
  const [source, target] = await connectTwice(round);
  const copy = `${name}copy`;
  const padding = "é".repeat(random.pick([1, 1500]));
  for (let i = 0; i < 8; i++) {
    await source.call(add.replace(/ K\b/, ` ${name}`).replace(/ M\b/g, ` ${i}${padding}`));
  }
  const content = await source.call(read.replace(/ K\b/, ` ${name}`));
  const payload = await source.call<string>(`DUMP ${name}`);
  const readCopy = read.replace(/ K\b/, ` ${copy}`);
  await target.expect(
    [`SELECT ${random.pick([0, 2])}`, "OK"],
    [withPayload(`RESTORE ${copy} 0`, payload.slice(0, -1)), /checksum are wrong$/],
    [withPayload(`RESTORE ${copy} 0`, payload, "IDLETIME 5"), "OK"],
    [withPayload(`RESTORE ${copy} 0`, payload, "FREQ 5"), /^error: BUSYKEY/],
    [readCopy, content],
    [withPayload(`RESTORE ${copy} 4102444800000`, payload, "REPLACE ABSTTL"), "OK"],
    [`TTL ${copy}`, /^\d{9,10}$/],
    [readCopy, content],
    [withPayload(`RESTORE ${copy} 1`, payload, "ABSTTL REPLACE"), "OK"],
    [`EXISTS ${copy}`, 0],
  );
  await source.expect([`DEL ${name}`, 1]);
}

/** Changes a library on one node, and checks that the next call on any other runs the new code. */
export async function checkFunctions(round: Round): Promise<void> {
  const { name, isHealed } = round;
  const library = name.replace(/\W/g, "_");
  const [counter, log] = [`{t}a/${name}`, `${name}log`];
  const toCode = (version: number) => `#!lua name=${library}
    redis.register_function('${library}_add', function(keys)
      for i = 2, #keys do redis.call('append', keys[i], ${version}) end
      return redis.call('incrby', keys[1], ${version})
    end)
    redis.register_function{
      function_name = '${library}_get', callback = function() return ${version} end, flags = {'no-writes'}
    }`;
  const sessions = await connectTwice(round);
  const [loader, caller] = [await round.connect(), sessions[0]];
  let sum = 0;
  for (const version of [1, 2, 3]) {
    const load = ["FUNCTION", "LOAD", "REPLACE", toCode(version)];
    await runTogether([loader, sessions[1]].map((session) => session.expect([load, library])));
    const sums = await runTogether(
      sessions.map((session) => session.call<number>(`FCALL ${library}_add 2 ${counter} ${log}`)),
    );
    assertEquals(sums.toSorted((a, b) => a - b), [sum += version, sum += version]);
  }
  await caller.expect(
    [`GET ${log}`, "112233"],
    [["FUNCTION", "LOAD", toCode(4)], /already exists$/],
    [`FCALL_RO ${library}_get 0`, 3],
    [`FUNCTION LIST LIBRARYNAME ${library} WITHCODE`, /_add,.*_get,.*no-writes,library_code,#!lua/],
    ["FUNCTION STATS", /libraries_count,[1-9]/],
  );
  await checkRivalLibraries(sessions, `${library}_rival`);
  await checkOwnLibraries(round, library, toCode(7), counter);
  await caller.expect([`FCALL_RO ${library}_get 0`, 3]);
  // These commands concern the libraries of other rounds, and the scripts of other clients.
  if (isHealed) {
    const payload = await caller.call<string>("FUNCTION DUMP");
    await loader.expect(["FUNCTION FLUSH", "OK"], ["FUNCTION KILL", /^error: NOTBUSY/]);
    await caller.expect(
      [`FCALL_RO ${library}_get 0`, /Function not found$/],
      [withPayload("FUNCTION RESTORE", payload, "APPEND"), "OK"],
      [withPayload("FUNCTION RESTORE", payload, "FLUSH"), "OK"],
    );
  }
  await loader.expect([`FUNCTION DELETE ${library}`, "OK"], [`DEL ${counter} ${log}`, 2]);
  await caller.expect([`FCALL_RO ${library}_get 0`, /Function not found$/]);
}

/** Loads libraries with the same function at once, of which exactly one must be stored. */
async function checkRivalLibraries(sessions: readonly Session[], name: string): Promise<void> {
  const replies = await runTogether(sessions.map((session, i) => {
    const register = `redis.register_function('${name}', function() return '${name}${i}' end)`;
    return session.call<string>(["FUNCTION", "LOAD", `#!lua name=${name}${i}\n${register}`]);
  }));
  const winners = replies.filter((reply) => !reply.endsWith("already exists"));
  assertEquals([await sessions[0].call(`FCALL ${name} 0`)], winners);
  await sessions[1].expect([`FUNCTION DELETE ${winners[0]}`, "OK"]);
}

/** Checks that the token `a` of `../../tokens.ts` keeps to its keys and to its own libraries. */
async function checkOwnLibraries(round: Round, library: string, code: string, key: string) {
  const tenant = await round.connect({ token: "a" });
  const user = await tenant.call("ACL WHOAMI");
  if (user === "default") return;
  assert(user === "a", `ACL WHOAMI returned ${user}`);
  await tenant.expect(
    [`FCALL_RO ${library}_get 0`, 3],
    [`FCALL ${library}_add 2 ${key} ${round.name}`, /^error: NOPERM/],
    [`FUNCTION DELETE ${library}`, /Library not found$/],
    [["FUNCTION", "LOAD", code], library],
    [`FCALL_RO ${library}_get 0`, 7],
    [`FUNCTION DELETE ${library}`, "OK"],
  );
}
