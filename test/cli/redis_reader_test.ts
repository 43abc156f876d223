// Tests how `kv import --redis` reads keys from servers that treat a shared MULTI differently.

import { assertEquals } from "@std/assert";
import { RedisReader } from "../../src/cli/import/redis_reader.ts";
import { ServerError } from "../../src/redis_data/resp/reply_parser.ts";

const WRONG_TYPE = new ServerError("WRONGTYPE Operation against a key of the wrong kind");

/**
 * Returns a server with strings and lists. `execute` decides a transaction, given its commands and
 * a function that runs one. `onRead` runs before each pipeline that reads values.
 */
function createServer(data, { execute = (queued, run) => queued.map(run), onRead = () => {} }) {
  const run = ([name, key]) => {
    const value = data[key];
    const isList = Array.isArray(value);
    if (name === "TYPE") return value === undefined ? "none" : isList ? "list" : "string";
    if (name === "PTTL") return value === undefined ? -2 : key === "a" ? 500 : -1;
    if (name === "GET") return isList ? WRONG_TYPE : value ?? null;
    return name === "LRANGE" ? isList ? value : WRONG_TYPE : 1;
  };
  let queued;
  const reply = (command) => {
    if (command[0] === "MULTI") return (queued = [], "OK");
    if (command[0] !== "EXEC") return queued ? (queued.push(command), "QUEUED") : run(command);
    const commands = queued;
    queued = undefined;
    return execute(commands, run);
  };
  return {
    attempt: (...command) => reply(command),
    pipeline(commands) {
      if (commands.some(([name]) => name === "PTTL")) onRead();
      return commands.map(reply);
    },
  };
}

async function read(data, options = {}) {
  const reader = await RedisReader.open(createServer(data, options));
  const losses = [];
  const groups = await Array.fromAsync(reader.read(["a", "b"], (...loss) => losses.push(loss)));
  assertEquals(losses, []);
  return groups.flat().map(({ key, value, ttlMs }) => [key, value, ttlMs]).sort();
}

const createData = () => ({ a: "1", b: ["x"] });
const BOTH = [["a", "1", 500], ["b", '["x"]', undefined]];
const hasOneKey = (queued) => queued.every(([, key]) => key === queued[0][1]);

Deno.test("keys are read from a server, a cluster and a proxy that routes by the first key", async () => {
  const cluster = (queued, run) =>
    hasOneKey(queued) ? queued.map(run) : new ServerError("CROSSSLOT");
  const proxy = (queued, run) =>
    queued.map(([name, key]) => run([name, key === queued[0][1] ? key : "absent"]));
  for (const execute of [undefined, cluster, proxy]) {
    assertEquals(await read(createData(), { execute }), BOTH);
  }
});

Deno.test("a key that changes its type after the first pass is read again", async () => {
  const data = { a: ["old"], b: "old" };
  assertEquals(await read(data, { onRead: () => Object.assign(data, createData()) }), BOTH);
});

Deno.test("a key that is deleted after the first pass is left out", async () => {
  const data = createData();
  assertEquals(await read(data, { onRead: () => delete data.a }), BOTH.slice(1));
});
