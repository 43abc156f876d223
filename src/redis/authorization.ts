// Authentication and authorization of Redis commands. A token's roles, key prefixes and limits
// apply as they do in the HTTP API.

import { allowsKey, allowsRead, covers, type Principal, type Role } from "../auth/mod.ts";
import type { Key } from "../store/types.ts";
import { encodeUserName } from "./access.ts";
import type { Client } from "./client.ts";
import type { Command } from "./commands/command.ts";
import { extractKeys } from "./commands/command_info.ts";
import { CommandError } from "../redis_data/command_error.ts";
import type { RedisContext } from "./context.ts";
import { NO_AUTH, WRONG_PASS } from "./errors.ts";
import { ErrorReply } from "../redis_data/resp/reply.ts";

/** User name that is accepted with any valid token. */
const DEFAULT_USER = "default";

const REDUCED = new ErrorReply(
  "NOPERM this connection's token has lost permissions; no element was consumed",
);

type Server = Pick<RedisContext, "access" | "channels" | "clock" | "monitors" | "tracking">;

/**
 * Authenticates a connection. Throws `CommandError` if the token is unknown or belongs to another
 * user.
 */
export function login(
  client: Client,
  server: Server,
  user: string | undefined,
  token: string,
): void {
  const { access } = server;
  if (!access.requiresAuth()) {
    if (user === DEFAULT_USER) return;
    throw new CommandError(WRONG_PASS);
  }
  const principal = access.find(token);
  if (principal === undefined) throw new CommandError(WRONG_PASS);
  const isNamed = user === undefined || user === DEFAULT_USER || user === encodeUserName(principal);
  if (!isNamed) throw new CommandError(WRONG_PASS);
  dropRevokedState(client, server, principal);
  client.token = token;
  client.principal = principal;
}

/** Returns whether the client's token is currently valid, or no authentication is required. */
export function isAuthenticated(client: Client, server: Server): boolean {
  const { access } = server;
  if (!access.requiresAuth()) return true;
  // Look the token up again, because tokens may have been reloaded.
  const current = client.token === undefined ? undefined : access.find(client.token);
  dropRevokedState(client, server, current);
  // Keep the principal of a removed token, because commands in flight treat a missing principal as
  // unrestricted.
  client.principal = current ?? client.principal;
  return current !== undefined;
}

/**
 * If `next` lacks any of the client's current rights, aborts its transaction, subscriptions and
 * tracking, and returns true. A subscriber or a client-side cache would not notice that messages
 * stop, so its connection is closed.
 */
function dropRevokedState(client: Client, server: Server, next: Principal | undefined): boolean {
  if (client.principal === undefined || covers(next, client.principal)) return false;
  if (client.transaction !== undefined) client.transaction.isBroken = true;
  if (client.watched.size > 0) client.isUnwatched = true;
  if (client.receivesPushes) client.isLeaving = true;
  server.channels.leave(client, server.clock);
  server.tracking.end(client);
  if (client.isMonitoring) server.monitors.end(client);
  return true;
}

/** Ends the client's subscriptions, tracking and blocked command if its token has lost rights. */
export function endIfRevoked(client: Client, server: Server): void {
  const { token, receivesPushes } = client;
  if (token === undefined || !receivesPushes && client.endWait === undefined) return;
  const current = server.access.find(token);
  if (!dropRevokedState(client, server, current)) return;
  client.endWait?.(current === undefined ? new ErrorReply(NO_AUTH) : REDUCED);
  if (receivesPushes) client.line.close();
}

function requiredRoles(command: Command, words: readonly string[]): readonly Role[] {
  const { flags, roles } = command;
  if (roles !== undefined) return roles(words);
  if (flags.includes("admin")) return ["admin"];
  if (flags.includes("pubsub")) return [command.message === undefined ? "read" : "write"];
  if (flags.includes("write")) return command.reveals?.(words) ? ["read", "write"] : ["write"];
  return flags.includes("readonly") ? ["read"] : [];
}

/**
 * Authorizes a command, or throws `CommandError`. Returns the principal whose limits it counts
 * against.
 */
export function admit(
  client: Client,
  server: Server,
  command: Command,
  words: readonly string[],
): Principal | undefined {
  const { access } = server;
  if (!access.requiresAuth()) return undefined;
  const isProvenNow = isAuthenticated(client, server);
  if (command.flags.includes("no_auth")) return undefined;
  const { principal } = client;
  if (!isProvenNow || principal === undefined) throw new CommandError(NO_AUTH);
  checkRights(principal, command, words);
  const rejection = access.begin(principal);
  if (rejection !== undefined) throw new CommandError(`TRYAGAIN ${rejection}`);
  return principal;
}

/**
 * Counts a malformed request against the client's rate limit. Throws `CommandError` if the limit is
 * reached.
 */
export function countMalformed(client: Client, server: Server): void {
  const { access } = server;
  if (!isAuthenticated(client, server) || client.principal === undefined) return;
  const rejection = access.begin(client.principal);
  if (rejection !== undefined) throw new CommandError(`TRYAGAIN ${rejection}`);
  access.end(client.principal);
}

/** Throws `CommandError` unless the principal's roles and key prefixes allow the command. */
export function checkRights(
  principal: Principal,
  command: Command,
  words: readonly string[],
): void {
  if (requiredRoles(command, words).some((role) => !principal.roles.has(role))) {
    throw new CommandError(
      `NOPERM this user has no permissions to run the '${command.name}' command`,
    );
  }
  const keys = extractKeys(command, words);
  checkKeys(principal, keys, command.flags.includes("write") ? command.sources : "all");
}

/**
 * Throws `CommandError` if any key is outside the principal's prefixes. The `sources` are only
 * read, so they may also lie within its read-only prefixes.
 */
export function checkKeys(
  principal: Principal,
  keys: readonly Key[],
  sources: Command["sources"] | "all",
): void {
  const isSource = (i: number) => sources === "all" || sources === (i === 0 ? "first" : "rest");
  if (keys.every((key, i) => (isSource(i) ? allowsRead : allowsKey)(principal, key))) return;
  throw new CommandError(
    "NOPERM this user has no permissions to access one of the keys used as arguments",
  );
}
