// Ties the whole-API workload to the product's tables: a new Redis command or store operation fails
// here until the simulator generates and models it.

import { assertEquals } from "@std/assert";
import { OPERATION_HELP } from "../../../src/client/txn.ts";
import { COMMAND_TABLE } from "../../../src/redis/commands/table.ts";
import { ROUTES } from "../../../src/http/routes.ts";
import { SeededRandom } from "../random.ts";
import { KeyGroup } from "./key_group.ts";
import { KEYSPACE_STEPS } from "./keyspace.ts";
import { parseRequest } from "./model/redis.ts";
import { PROBES } from "./rounds/access.ts";

/** Commands that have no row in the model, because `redis_user.ts` sends them itself. */
const SENT_BY_THE_CLIENT = ["keys", "scan", "eval_ro", "evalsha_ro"];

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
  const missing = [...COMMAND_TABLE.all()].filter(({ name, flags }) =>
    (flags.includes("write") || flags.includes("readonly")) && !sent.has(name)
  );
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
