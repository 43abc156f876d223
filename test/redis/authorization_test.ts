// Tests the authentication of connections and the authorization of their commands.

import { assertEquals, assertThrows } from "@std/assert";
import { ROLES } from "../../src/auth/mod.ts";
import { OPEN_ACCESS } from "./open_access.ts";
import {
  admit,
  checkRights,
  countMalformed,
  endIfRevoked,
  isAuthenticated,
  login,
} from "../../src/redis/authorization.ts";
import { COMMAND_TABLE } from "../../src/redis/commands/table.ts";
import { NO_AUTH, WRONG_PASS } from "../../src/redis/errors.ts";
import { replying } from "../../src/redis/replies.ts";
import { CommandError } from "../../src/redis_data/command_error.ts";
import { ErrorReply } from "../../src/redis_data/resp/reply.ts";
import { createClient, createPrincipal, spy } from "./doubles.ts";

const APP = createPrincipal();

/** Returns a client that has logged in as `APP`, and a server whose token table can be changed. */
function createSession(overrides = {}) {
  const tokens = new Map([["t", APP]]);
  const access = {
    requiresAuth: () => true,
    find: (token) => tokens.get(token),
    begin: spy(),
    end: spy(),
    ...overrides,
  };
  const server = { access, channels: { leave: spy() }, tracking: { end: spy() } };
  const { client, pushes } = createClient();
  Object.assign(client, { token: "t", principal: APP });
  const admitLine = (line: string) =>
    admit(client, server, COMMAND_TABLE.find(line.split(" ")).command, line.split(" "));
  return { tokens, server, client, pushes, admitLine };
}

Deno.test("a token is accepted under its own name or the default user, and without tokens only that user", () => {
  const { server } = createSession();
  for (const user of [undefined, "default", "app"]) {
    const { client } = createClient();
    login(client, server, user, "t");
    assertEquals([client.token, client.principal], ["t", APP]);
  }
  const open = { access: OPEN_ACCESS };
  login(createClient().client, open, "default", "any");
  for (
    const [target, user, token] of [
      [server, "other", "t"],
      [server, "app", "wrong"],
      [open, "app", "t"],
    ]
  ) {
    assertThrows(() => login(createClient().client, target, user, token), CommandError, WRONG_PASS);
  }
});

Deno.test("a loss of rights aborts what the client has open, and nothing else", () => {
  for (const hasState of [false, true]) {
    const { tokens, server, client } = createSession();
    if (hasState) {
      Object.assign(client, { transaction: { isBroken: false }, tracked: {} }).watched.set("k", {});
    }
    tokens.set("reader", createPrincipal("read"));
    login(client, server, undefined, "reader");
    assertEquals(
      [client.transaction?.isBroken ?? false, client.isUnwatched, client.isLeaving],
      [hasState, hasState, hasState],
    );
    assertEquals([server.channels.leave.calls.length, server.tracking.end.calls.length], [1, 1]);
  }
});

Deno.test("a removed token keeps its principal for commands in flight, and a changed one is adopted", () => {
  const { tokens, server, client } = createSession();
  const wider = createPrincipal("read write admin");
  tokens.set("t", wider);
  assertEquals(
    [isAuthenticated(client, server), client.principal, server.tracking.end.calls],
    [true, wider, []],
  );
  tokens.clear();
  assertEquals([isAuthenticated(client, server), client.principal], [false, wider]);
});

Deno.test("a revocation closes a subscriber and unblocks a waiting command, but leaves idle clients alone", () => {
  for (
    const [current, state, expected, endCount] of [
      [undefined, {}, [], 0],
      [undefined, { tracked: {}, token: undefined }, [], 0],
      [APP, { tracked: {}, isBlocked: true }, [], 0],
      [undefined, { tracked: {} }, ["closed"], 1],
      [undefined, { isBlocked: true }, ["NOAUTH"], 1],
      [createPrincipal("read"), { isBlocked: true }, ["NOPERM"], 1],
    ]
  ) {
    const { tokens, server, client, pushes } = createSession();
    tokens.set("t", current);
    Object.assign(
      client,
      state,
      state.isBlocked && { endWait: ({ text }) => pushes.push(text.split(" ")[0]) },
    );
    endIfRevoked(client, server);
    assertEquals([pushes, server.tracking.end.calls.length], [expected, endCount]);
  }
});

Deno.test("a command needs exactly the roles that its kind implies", () => {
  for (
    const [line, needed] of [
      ["ping", []],
      ["get k", ["read"]],
      ["watch k", ["read"]],
      ["set k v", ["write"]],
      ["getdel k", ["read", "write"]],
      ["subscribe c", ["read"]],
      ["publish c m", ["write"]],
      ["config resetstat", ["admin"]],
    ]
  ) {
    const { command, words } = COMMAND_TABLE.find(line.split(" "));
    const isDeniedWithout = (role) => {
      const principal = { ...APP, roles: new Set(ROLES).difference(new Set([role])) };
      return replying(() => checkRights(principal, command, words)) instanceof ErrorReply;
    };
    assertEquals(ROLES.filter(isDeniedWithout), needed, line);
  }
});

Deno.test("a command counts against its token's limits, unless it needs no authentication", () => {
  const { tokens, server, admitLine } = createSession({ begin: spy(undefined, "slow down") });
  assertEquals(
    [admitLine("get k"), admitLine("auth t"), server.access.begin.calls],
    [APP, undefined, [[APP]]],
  );
  assertThrows(() => admitLine("get k"), CommandError, "TRYAGAIN slow down");
  tokens.clear();
  assertThrows(() => admitLine("get k"), CommandError, NO_AUTH);
});

Deno.test("a malformed request counts against the limits of a valid token only", () => {
  const { tokens, server, client } = createSession({ begin: spy(undefined, "slow down") });
  countMalformed(client, server);
  assertThrows(() => countMalformed(client, server), CommandError, "TRYAGAIN slow down");
  assertEquals(server.access.end.calls, [[APP]]);
  tokens.clear();
  countMalformed(client, server);
  countMalformed(createClient().client, {
    access: { ...server.access, requiresAuth: () => false },
  });
});
