// Sends requests with every parameter of the routes that access keys, as a token with random roles
// and a prefix whose neighbours belong to somebody else. No request may cause an internal error or
// reach a foreign key. One that is rejected or lacks the role `write` must store nothing, and a
// token without the role `read` must see no value.

import { assert, assertEquals } from "@std/assert";
import { setToken } from "../../../world/tokens.ts";
import { type Json, NodeClient, type Round } from "./round.ts";
import { drawRequest, loadOperations } from "./route_arguments.ts";

const FIRST_REQUESTS = 8;
const LAST_REQUESTS = 30;
/** Text in all values of the foreign keys, and in the names of those that no request names. */
const SECRET = "secret";
const OWN_VALUE = "own-value";
const FOREIGN_KEYS = [`a.${SECRET}`, `a0${SECRET}`, "b/named", `b/${SECRET}`];
const STATUSES = [200, 201, 204, 304, 307, 400, 403, 404, 409, 410, 412, 415, 421, 422];
/** Fields of responses that later requests use. */
const REUSED =
  /"(revision|applied|cursor|watchCursor|snapshot|lease|token|reservation)":(\d+|"[^"]*")/g;

async function play(round: Round, { node }: NodeClient): Promise<void> {
  const { env: { random, note }, kv, name, isLast } = round;
  const root = random.pick([`${name}/`, `{${name}}`]);
  const roles = random.pick([["read", "write"], ["read", "write"], ["read"], ["write"]]);
  const names = ["lock", "election", "rate"].map((kind) => `{${kind}/${name}a}`);
  setToken(name, { roles, prefixes: [`${root}a/`, ...names] });
  const http = new NodeClient(round, node, name);
  await kv.set(`${root}a/1`, OWN_VALUE);
  for (const key of FOREIGN_KEYS) await kv.set(root + key, SECRET);
  const listVersions = async () =>
    (await Array.fromAsync(kv.list(root, { keysOnly: true }))).map(({ key, revision }) =>
      `${key} ${revision}`
    );
  const isForeign = (version: string) => !version.startsWith(`${root}a/`);
  const operations = await loadOperations();
  // Transactions have most of the fields.
  const weighted = [
    ...operations,
    ...Array(8).fill(operations.find(({ path }) => path === "/txn")),
  ];
  const seen: Json = {};
  const usedKeys = new Set<string | null>();
  let before = await listVersions();
  for (let i = 0; i < (isLast ? LAST_REQUESTS : FIRST_REQUESTS); i++) {
    const request = drawRequest({ random, name, root, seen }, random.pick(weighted));
    const what = `${JSON.stringify(request)} with ${roles}`;
    note(name, what);
    const idempotencyKey = new Headers(request.headers).get("idempotency-key");
    // If one partition rejects a reused key while the others delete, the outcome is unknown.
    const mayBePartial = request.method === "DELETE" && /^\/keys(\?|$)/.test(request.path) &&
      usedKeys.has(idempotencyKey);
    if (idempotencyKey !== null) usedKeys.add(idempotencyKey);
    const { status, text } = await http.send(request, ...STATUSES, ...mayBePartial ? [504] : []);
    assert(!text.includes(SECRET), `${what} revealed a foreign key: ${text}`);
    assert(
      roles.includes("read") || !text.includes(OWN_VALUE),
      `${what} revealed a value: ${text}`,
    );
    const namesForeignKey = /^\/key\/[^?]*named|"(key|from)":"[^"]*named/.test(
      request.path + request.body,
    );
    assert(
      !namesForeignKey || status >= 400 || request.path.startsWith("/batch"),
      `${what} got ${status}`,
    );
    if (request.path.startsWith("/batch") && status === 200) {
      const failed = JSON.parse(text).results.find(({ status }: Json) =>
        !STATUSES.includes(status)
      );
      if (failed !== undefined) http.fail(failed.problem);
    }
    for (const [, field, value] of text.matchAll(REUSED)) seen[field] = JSON.parse(value);
    if (text.includes('"snapshot":"')) {
      await http.send({ method: "DELETE", path: `/keys/moment?snapshot=${seen.snapshot}` }, 200);
    }
    if (request.method === "GET" || request.method === "HEAD") continue;
    const after = await listVersions();
    assertEquals(
      after.filter(isForeign),
      before.filter(isForeign),
      `${what} changed a foreign key`,
    );
    if (status >= 300 || !roles.includes("write")) {
      assertEquals(
        after.filter((version) => !before.includes(version)),
        [],
        `${what} got ${status}`,
      );
    }
    if (!roles.includes("write")) assertEquals(after, before, what);
    before = after;
  }
}

export async function checkRoutes(round: Round): Promise<void> {
  const root = await NodeClient.find(round);
  if (!await root.requiresTokens()) return;
  try {
    await play(round, root);
  } finally {
    setToken(round.name, undefined);
  }
}
