// Checks the state of a connection against a model: its database, its transaction and its watches.
// The same few names are written in several databases, by the connection and by a second client.

import { assertEquals } from "@std/assert";
import type { Round } from "./round.ts";

const STEPS = 10;
const DATABASES = [0, 4, 5];
const SCRIPT = "redis.call('select', ARGV[1]) return redis.call('append', KEYS[1], ARGV[2])";

type Step = readonly [request: string | readonly string[], reply: unknown];

export async function checkDatabases(round: Round): Promise<void> {
  const { name, env: { random } } = round;
  const [session, other] = [await round.connect(), await round.connect()];
  const prefix = random.pick([`${name}/`, `{${name}}`]);
  const keys = [`${prefix}a`, `${prefix}b`];
  /** Values by database and key. */
  let values = new Map<string, string>();
  let database = 0;
  /** The watched keys, and whether one of them has been written. */
  const watched = new Set<string>();
  let isChanged = false;
  let count = 0;

  const store = (db: number, key: string, value: string | undefined) => {
    const id = `${db} ${key}`;
    if (value !== undefined || values.has(id)) isChanged ||= watched.has(id);
    if (value === undefined) values.delete(id);
    else values.set(id, value);
  };
  const append = (db: number, key: string, text: string) => {
    store(db, key, (values.get(`${db} ${key}`) ?? "") + text);
    return values.get(`${db} ${key}`)!.length;
  };
  /** Draws a command, and applies it to the model. */
  const drawCommand = (): Step => {
    const [key, db, text] = [random.pick(keys), random.pick(DATABASES), `v${++count}`];
    const value = values.get(`${database} ${key}`);
    return random.pick<() => Step>([
      () => [`SELECT ${database = db}`, "OK"],
      () => [`SELECT ${database = db}`, "OK"],
      () => [`GET ${key}`, value ?? null],
      () => [`APPEND ${key} ${text}`, append(database, key, text)],
      () => (store(database, key, text), [`SET ${key} ${text}`, "OK"]),
      () => (store(database, key, undefined), [`DEL ${key}`, Number(value !== undefined)]),
      () => [["EVAL", SCRIPT, "1", key, `${db}`, text], append(db, key, text)],
      () => {
        const target = db === database ? keys.find((name) => name !== key)! : key;
        if (value !== undefined) store(db, target, value);
        return [`COPY ${key} ${target} DB ${db} REPLACE`, Number(value !== undefined)];
      },
    ])();
  };
  const drawTransaction = (): Step[] => {
    const [before, end] = [
      { values: new Map(values), database },
      random.pick(["EXEC", "EXEC", "DISCARD"]),
    ];
    const isAborted = isChanged;
    const commands = Array.from({ length: 1 + random.int(4) }, drawCommand);
    if (isAborted || end === "DISCARD") ({ values, database } = before);
    watched.clear();
    isChanged = false;
    const reply = end === "DISCARD" ? "OK" : isAborted ? null : commands.map(([, reply]) => reply);
    return [["MULTI", "OK"], ...commands.map(([request]): Step => [request, "QUEUED"]), [
      end,
      reply,
    ]];
  };

  for (let i = 0; i < STEPS * (round.isHealed ? 2 : 1); i++) {
    const [key, db] = [random.pick(keys), random.pick(DATABASES)];
    const action = random.pick([
      "command",
      "command",
      "multi",
      "multi",
      "watch",
      "watch",
      "other",
      "unwatch",
    ]);
    if (action === "command") await session.expect(drawCommand(), drawCommand());
    else if (action === "watch") {
      watched.add(`${database} ${key}`);
      await session.expect([`WATCH ${key}`, "OK"]);
    } else if (action === "other") {
      await other.expect([`SELECT ${db}`, "OK"], [`APPEND ${key} x`, append(db, key, "x")]);
    } else if (action === "unwatch") {
      watched.clear();
      isChanged = false;
      await session.expect(["UNWATCH", "OK"]);
    } else {
      const steps = drawTransaction();
      const [end, expected] = steps.pop()!;
      await session.expect(...steps);
      const reply = await session.call(end);
      // An EXEC may abort without a write, for example if the watch history was dropped.
      if (reply === null && expected !== null) {
        round.endIfFailed(new Error("TRYAGAIN EXEC was aborted by WATCH"));
      }
      assertEquals(reply, expected, JSON.stringify(steps));
    }
  }
  for (const db of DATABASES) {
    const stored = keys.map((key) => values.get(`${db} ${key}`) ?? null);
    await other.expect([`SELECT ${db}`, "OK"], [["MGET", ...keys], stored]);
  }
}
