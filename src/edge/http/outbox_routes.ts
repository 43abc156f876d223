// The routes of an outbox. A node does not have them, so a request that is meant for an outbox is
// never applied without one.

import type { RequestHandler } from "../../http/access/mod.ts";
import { problem } from "../../http/problem.ts";
import type { Route } from "../../http/route.ts";

export const ENTRY_PATH = "/outbox/{key}";

export interface OutboxHandlers {
  readonly submit: RequestHandler;
  readonly get: RequestHandler;
  readonly list: RequestHandler;
}

export function rejectWithoutOutbox(): Response {
  return problem("no-such-route", "This edge proxy has no outbox: start it with --outbox DIR");
}

const handle = rejectWithoutOutbox;

/** The routes, each with the name of its handler. */
export const OUTBOX_ROUTES: ReadonlyMap<Route, keyof OutboxHandlers> = new Map([
  [{ method: "PUT", path: ENTRY_PATH, role: "write", text: "Submit an entry", handle }, "submit"],
  [{ method: "GET", path: ENTRY_PATH, role: "read", text: "Read an entry", handle }, "get"],
  [{ method: "GET", path: "/outbox", role: "read", text: "List the entries", handle }, "list"],
]);
