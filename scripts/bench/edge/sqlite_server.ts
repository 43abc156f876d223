// The least that a shop would write in place of an outbox: a Hono server that commits each sale to
// SQLite before it responds. It checks no token, parses no body, and delivers nothing.
//
//   sqlite_server.ts PORT FILE

import { DatabaseSync } from "node:sqlite";
import { Hono } from "hono";

const [port, file] = Deno.args;
const database = new DatabaseSync(file);
database.exec(`PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL;
  CREATE TABLE sales (seq INTEGER PRIMARY KEY, id TEXT UNIQUE, body TEXT)`);
const insert = database.prepare("INSERT OR IGNORE INTO sales (id, body) VALUES (?, ?)");

const app = new Hono();
app.get("/health/live", (context) => context.json({ live: true }));
app.put("/outbox/:id{.+}", async (context) => {
  const id = context.req.param("id");
  insert.run(id, await context.req.text());
  return context.json({ id, state: "pending" }, 202);
});
Deno.serve({ hostname: "127.0.0.1", port: Number(port), onListen() {} }, app.fetch);
