// Whether a client may have its command: its token, the token's roles and keys, as at the HTTP door.

import { allowsKey, type Principal, type Role } from "../auth/mod.ts";
import type { Key } from "../store/types.ts";
import { type Access, userNameOf } from "./access.ts";
import type { Client } from "./client.ts";
import { type Command, CommandError, keysOf } from "./commands/command.ts";
import { NO_AUTH, WRONG_PASS } from "./errors.ts";

/** The user name that stands for the token's principal. */
const DEFAULT_USER = "default";

/** Takes a token as the connection's own. Throws CommandError if it is unknown, or another principal's. */
export function login(
  client: Client,
  access: Access,
  user: string | undefined,
  token: string,
): void {
  if (!access.isGuarded()) {
    if (user === DEFAULT_USER) return;
    throw new CommandError(WRONG_PASS);
  }
  const principal = access.find(token);
  if (principal === undefined) throw new CommandError(WRONG_PASS);
  const isNamed = user === undefined || user === DEFAULT_USER || user === userNameOf(principal);
  if (!isNamed) throw new CommandError(WRONG_PASS);
  client.token = token;
  client.principal = principal;
}

/** Whether the client has shown a token that holds now, if there have to be any. */
export function isProven(client: Client, access: Access): boolean {
  if (!access.isGuarded()) return true;
  // Tokens may have been replaced since.
  client.principal = client.token === undefined ? undefined : access.find(client.token);
  return client.principal !== undefined;
}

function rolesFor(command: Command, words: readonly string[]): readonly Role[] {
  const { flags } = command;
  if (flags.includes("admin")) return ["admin"];
  if (flags.includes("pubsub")) return [command.after === undefined ? "read" : "write"];
  if (flags.includes("write")) return command.reveals?.(words) ? ["read", "write"] : ["write"];
  return flags.includes("readonly") ? ["read"] : [];
}

/** Throws CommandError if the client may not have the command. Returns the principal whose limit it counts against. */
export function admit(
  client: Client,
  access: Access,
  command: Command,
  words: readonly string[],
): Principal | undefined {
  if (!access.isGuarded()) return undefined;
  const isProvenNow = isProven(client, access);
  if (command.flags.includes("no_auth")) return undefined;
  const { principal } = client;
  if (!isProvenNow || principal === undefined) throw new CommandError(NO_AUTH);
  checkRights(principal, command, words);
  const refusal = access.begin(principal);
  if (refusal !== undefined) throw new CommandError(`TRYAGAIN ${refusal}`);
  return principal;
}

/** Throws CommandError if the principal's roles or keys don't allow the command. */
export function checkRights(
  principal: Principal,
  command: Command,
  words: readonly string[],
): void {
  if (rolesFor(command, words).some((role) => !principal.roles.has(role))) {
    throw new CommandError(
      `NOPERM this user has no permissions to run the '${command.name}' command`,
    );
  }
  checkKeys(principal, keysOf(command, words));
}

/** Throws CommandError if the principal's keys are others. */
export function checkKeys(principal: Principal, keys: readonly Key[]): void {
  if (keys.every((key) => allowsKey(principal, key))) return;
  throw new CommandError(
    "NOPERM this user has no permissions to access one of the keys used as arguments",
  );
}
