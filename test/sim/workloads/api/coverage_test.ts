// Ties the whole-API workload to the product's tables: a new Redis command, store operation or
// option fails here until the simulator generates it.

import { assertEquals } from "@std/assert";
import { OPERATION_HELP } from "../../../../src/client/txn.ts";
import { OPTIONS } from "../../../../src/client/option_names.ts";
import { COMMAND_TABLE } from "../../../../src/redis/commands/table.ts";
import { ROUTES } from "../../../../src/http/routes.ts";
import { SeededRandom } from "../../world/random.ts";
import { KeyGroup } from "./key_group.ts";
import { KEYSPACE_STEPS } from "./keyspace.ts";
import { parseRequest } from "./model/redis.ts";
import { readTranscripts } from "./redis/transcript.ts";
import { PROBES } from "./rounds/access.ts";
import { listPooledFields, loadOperations, ROUTE_POOLS } from "./rounds/route_arguments.ts";
import { SDK_POOLS } from "./rounds/sdk_arguments.ts";

/** Commands that have no row in the model, because `redis_user.ts` or a round sends them. */
const SENT_BY_THE_CLIENT = ["keys", "scan", "eval_ro", "evalsha_ro", "pfadd", "pfcount", "pfmerge"];

/** Returns whether the rounds of `redis/newer_rounds.ts` or the geospatial transcripts send it. */
function isNewer({ name, group }) {
  const names = ["msetex", "delex", "hgetdel", "dump", "restore", "fcall", "fcall_ro"];
  return names.includes(name) || group === "geo" || name.startsWith("function|");
}

/** Returns the TypeScript files at or below `paths`, which are relative to this folder. */
function readTexts(...paths: string[]): string[] {
  return paths.flatMap((path) => {
    const url = new URL(path, import.meta.url);
    if (Deno.statSync(url).isFile) return path.endsWith(".ts") ? [Deno.readTextFileSync(url)] : [];
    return readTexts(...[...Deno.readDirSync(url)].map(({ name }) => `${path}/${name}`));
  });
}

function generateGroups(): KeyGroup[] {
  const random = new SeededRandom(1);
  return Array.from(
    { length: 200 },
    (_, i) => new KeyGroup("g", random.stream(`${i}`), {}, () => 0),
  );
}

Deno.test("the simulator sends every Redis command that reads or writes data", () => {
  const sent = new Set(SENT_BY_THE_CLIENT);
  for (const [words] of KEYSPACE_STEPS) sent.add(COMMAND_TABLE.find(words.split(" ")).command.name);
  for (const { redis } of generateGroups()) {
    for (let i = 0; i < 100; i++) {
      sent.add(parseRequest(i % 10 === 0 ? redis.blockingCommand() : redis.command()).name);
    }
  }
  // `redis/coverage_long_test.ts` checks that the rounds send the newer commands.
  const missing = [...COMMAND_TABLE.all()].filter((one) => !isNewer(one)).filter((
    { name, flags },
  ) => (flags.includes("write") || flags.includes("readonly")) && !sent.has(name));
  assertEquals(missing.map(({ name }) => name), []);
});

Deno.test("the simulator sends every store operation", () => {
  // The scenario `log` sends `putStamped`.
  const sent = new Set(["putStamped"]);
  for (const group of generateGroups()) {
    group.leases.push(1);
    for (let i = 0; i < 10; i++) for (const { op } of group.txns.txn().then!) sent.add(op);
  }
  assertEquals([...sent].sort(), Object.keys(OPERATION_HELP).sort());
});

Deno.test("the simulator checks the access rules of every route", () => {
  const routes = ROUTES.map(({ method, path }) => `${method} ${path}`);
  assertEquals(Object.keys(PROBES).sort(), routes.sort());
});

Deno.test("the simulator sends every option of every SDK method", () => {
  const { submit, outboxGet, outboxList, ...ofNodes } = OPTIONS;
  const tills = readTexts("../../themes/edge/tills.ts", "../../themes/edge/ledger.ts").join();
  const unsent = [submit, outboxGet, outboxList].flatMap(({ known }) => [...known])
    .filter((name) => !(name in SDK_POOLS) && !new RegExp(`[{,] ${name}[:, ]`).test(tills));
  assertEquals(unsent, [], "use them in themes/edge/tills.ts");
  const names = new Set(Object.values(ofNodes).flatMap(({ known }) => [...known]));
  const missing = [...names].filter((name) => name !== "" && !(name in SDK_POOLS));
  assertEquals(missing, [], "add pools to rounds/sdk_arguments.ts");
  const round = readTexts("rounds/sdk_options.ts").join();
  const undrawn = Object.keys(ofNodes).filter((method) => method !== "none").filter((method) =>
    !round.includes(`"${method}"`)
  );
  assertEquals(undrawn, [], "add steps to rounds/sdk_options.ts");
});

Deno.test("the simulator sends every parameter and field of the routes that access keys", async () => {
  const names = new Set((await loadOperations()).flatMap(listPooledFields));
  const missing = [...names].filter((name) => !(name in ROUTE_POOLS));
  assertEquals(missing, [], "add pools to rounds/route_arguments.ts");
});

Deno.test("the simulator sends every keyword of the Redis commands", () => {
  // The command table does not list options, so they are taken from the parsers.
  const parsers = readTexts("../../../../src/redis/commands").join();
  const keywords = [...parsers.matchAll(/(?:[=!]== |case )"([A-Z][A-Z-]+)"/g)].map(([, word]) =>
    word
  );
  const requests = readTranscripts().flatMap(({ exchanges }) =>
    exchanges.flatMap(({ words }) => words)
  );
  const texts = [
    requests.join(" ").toUpperCase(),
    ...readTexts("model", "redis", "redis_user.ts", "redis_generator.ts", "keyspace.ts"),
  ];
  const sent = new Set(texts.join().match(/[A-Z][A-Z-]+/g));
  const missing = [...new Set(keywords)].filter((word) => !sent.has(word));
  assertEquals(missing, [], "add templates to model/, or requests to a round in redis/");
});
