// Sends every Redis command with tokens that lack the prefix or the role: directly, in MULTI and from
// a script. Nothing may be disclosed, and nothing may change.

import { assertEquals } from "@std/assert";
import { hashSlot } from "../../src/base/slot.ts";
import "../../src/redis/mod.ts";
import type { CommandTable } from "../../src/redis/commands/command.ts";
import { COMMAND_TABLE } from "../../src/redis/commands/table.ts";
import { PayloadWriter } from "../../src/redis/dump_payload.ts";
import { replies } from "../redis/client.ts";
import { GuardedNode, RW } from "./harness.ts";
import { CASES, SCRIPT, SEED } from "./redis_cases.ts";

const TOKENS = {
  foreign: { roles: [...RW, "admin"], prefixes: ["own/"] },
  viewer: { roles: RW, prefixes: ["own/"], readPrefixes: ["v/", "far", "redis-select-3/"] },
  editor: { roles: RW, prefixes: ["own/", "v/", "far", "redis-select-3/"] },
  reader: { roles: ["read"] },
  writer: { roles: ["write"] },
  admin: { roles: ["admin"] },
};
/** A payload of DUMP, escaped for an inline request. */
const PAYLOAD = (() => {
  const writer = new PayloadWriter("value");
  writer.add({ contentType: "application/octet-stream", value: "x" });
  return writer.finish().replace(
    /[^]/g,
    (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`,
  );
})();
const ALL_CASES = Object.values(CASES).flat();

/** The cases of write commands that only read their keys under `v/`. */
const READS_SOURCES = /^(copy|sort|bitop|pfmerge|[szg]\w+store|georadiusbymember|georadius v\/)/;

/** The ways in which a client can execute a command. */
const CONTEXTS: Record<string, (args: string[]) => string[][]> = {
  direct: (args) => [args],
  multi: (args) => [["multi"], args, ["exec"]],
  script: (args) => [["eval", "return redis.pcall(unpack(ARGV))", "0", ...args]],
};

/**
 * Starts a node on which the owner has data, subscriptions and a blocked connection, unless
 * `isEmpty`.
 */
async function openWorld({ isEmpty = false } = {}) {
  const node = await GuardedNode.open(TOKENS);
  const [owner, victim] = [await node.client("owner"), await node.client("owner")];
  const id = String(await victim.call("client", "id"));
  await owner.call("rpush", "own/list", "str");
  if (!isEmpty) {
    await replies(owner, ...SEED);
    victim.send("subscribe v/channel v/SECRET\r\nssubscribe v/channel v/SECRET\r\n");
    victim.send("psubscribe v/SECRET*\r\n");
    await victim.call("client", "setname", "SECRET");
    victim.call("blpop", "v/never", 0);
    await node.blocked();
  }
  victim.pushes.length = 0;

  /**
   * Sends a request and returns everything that the client receives, including pushes that
   * `provoke` causes.
   */
  const send = async (token: string, request: string, context = "direct", provoke = false) => {
    const client = await node.client(token);
    const sha = request.includes("$SHA") ? await client.call("script", "load", SCRIPT) : "";
    const args = request.replace("$VICTIM", id).replace("$SHA", String(sha))
      .replace("$PAYLOAD", PAYLOAD)
      .replace("$SLOT", String(hashSlot("{str}"))).split(" ");
    // Subscription commands send pushes instead of replies, so a marker ends the replies.
    const requests = [...CONTEXTS[context](args), ...request === "multi" ? [["discard"]] : [], [
      "echo",
      "END",
    ]];
    client.send(
      requests.map((words) => `${words.map((word) => `"${word}"`).join(" ")}\r\n`).join(""),
    );
    const received: unknown[] = [];
    while (!/^(END|connection closed|NOAUTH.*)$/.test(String(received.at(-1)))) {
      const reply = client.reply().catch((error) => error.message);
      received.push(await Promise.race([reply, client.closed.then(() => "connection closed")]));
    }
    if (provoke && !isEmpty) {
      await replies(owner, "set v/str SECRET", "set v/SECRET-later 1", "del v/SECRET-later");
      await replies(owner, "publish v/channel SECRET", "spublish v/channel SECRET", "get v/str");
      await client.call("ping");
      victim.pushes.length = 0;
    }
    client.send("quit\r\n");
    await client.closed;
    return JSON.stringify(
      [received, client.pushes],
      (_, value) =>
        value instanceof Error ? value.message : value instanceof Map ? [...value] : value,
    );
  };
  /** Describes the records and the owner's other connection. */
  const state = async (ignoredPrefix?: string) => {
    const { endWait } = [...node.redis.door.clients()].find((one) => String(one.id) === id) ?? {};
    return `${await node.dump(ignoredPrefix)} blocked=${
      endWait !== undefined
    } pushes=${victim.pushes.length}`;
  };
  return { node, send, state, [Symbol.asyncDispose]: () => node[Symbol.asyncDispose]() };
}

/**
 * Removes the key and role declarations of every command, to simulate a command that omits them.
 */
function forgetDeclarations({ redis: { door } }: GuardedNode): void {
  const commands: CommandTable = Object.create(COMMAND_TABLE);
  commands.find = (request) => {
    const found = COMMAND_TABLE.find(request);
    const command = { ...found.command, keys: undefined, keysOf: undefined, roles: () => [] };
    return { ...found, command };
  };
  Object.assign(door, { commands });
}

Deno.test("every Redis command has a case", () => {
  const covered = new Set(ALL_CASES.map((one) => COMMAND_TABLE.find(one.split(" ")).command.name));
  const names = Array.from(COMMAND_TABLE.all(), ({ name }) => name);
  assertEquals(names.filter((name) => !covered.has(name)), [], "add them to redis_cases.ts");
});

Deno.test("the cases are valid requests for a token that has all rights", async () => {
  const invalid = [];
  for (const request of [...CASES.withKeys, ...CASES.withoutKeys]) {
    await using world = await openWorld();
    const received = await world.send("owner", request);
    const isUnsupported = request.startsWith("object freq");
    if (/NOPERM|WRONGTYPE|NOSCRIPT|NOGROUP|ERR /.test(received) && !isUnsupported) {
      invalid.push(`${request}: ${received}`);
    }
  }
  assertEquals(invalid, []);
});

for (const isForgetful of [false, true]) {
  const cases = isForgetful ? CASES.withKeys : ALL_CASES;
  const suffix = isForgetful ? ", even if commands declare no keys and no roles" : "";

  Deno.test(`a token for other keys cannot distinguish a full node from an empty one${suffix}`, async () => {
    await using full = await openWorld();
    await using empty = await openWorld({ isEmpty: true });
    if (isForgetful) [full, empty].forEach(({ node }) => forgetDeclarations(node));
    const before = await full.state();
    const faults = [];
    for (const request of cases) {
      for (const context of Object.keys(CONTEXTS)) {
        const seen = await full.send("foreign", request, context);
        const expected = await empty.send("foreign", request, context);
        const differs = seen !== expected && !CASES.withoutData.includes(request);
        if (differs || seen.includes("SECRET")) faults.push(`${context}: ${request}: ${seen}`);
        assertEquals(await full.state(), before, `${context}: ${request}`);
      }
    }
    assertEquals(faults, []);
  });

  Deno.test(`a token changes no key that it may only read${suffix}`, async () => {
    await using world = await openWorld();
    if (isForgetful) forgetDeclarations(world.node);
    const before = await world.state("own/");
    for (const request of cases) {
      for (const context of Object.keys(CONTEXTS)) {
        await world.send("viewer", request, context);
        assertEquals(await world.state("own/"), before, `${context}: ${request}`);
      }
    }
  });

  Deno.test(`a token without the write role changes nothing${suffix}`, async () => {
    await using world = await openWorld();
    if (isForgetful) forgetDeclarations(world.node);
    const before = await world.state();
    for (const request of cases) {
      for (const context of Object.keys(CONTEXTS)) {
        await world.send("reader", request, context);
        assertEquals(await world.state(), before, `${context}: ${request}`);
      }
    }
  });
}

Deno.test("a read-only prefix allows exactly the commands that change none of its keys", async () => {
  await using world = await openWorld();
  const faults = [];
  for (const request of [...CASES.withKeys, ...CASES.withoutKeys]) {
    const { command } = COMMAND_TABLE.find(request.split(" "));
    const isRefused = command.flags.includes("write") && !READS_SOURCES.test(request) ||
      /publish|getset|db 3/.test(request);
    for (const context of Object.keys(CONTEXTS)) {
      const seen = await world.send("viewer", request, context);
      const isAsExpected = isRefused
        ? /NOPERM|not allowed/.test(seen)
        : READS_SOURCES.test(request) ||
            /rand(member|field)|client list|xinfo|xpending|scan 0 count/.test(request)
        ? !seen.includes("NOPERM")
        : seen === await world.send("editor", request, context);
      if (!isAsExpected) faults.push(`${context}: ${request}: ${seen}`);
    }
  }
  assertEquals(faults, []);
});

Deno.test("a token without the read role receives no data", async () => {
  const faults = [];
  for (const request of [...CASES.withKeys, ...CASES.withoutKeys]) {
    // Each write gets a fresh node, so that there is always something to disclose.
    await using world = await openWorld();
    const before = await world.node.dump();
    const toAdmin = await world.send("admin", request);
    assertEquals(await world.node.dump(), before, request);
    if (toAdmin.includes("SECRET") && request !== "client list") faults.push(`admin: ${request}`);
    for (const context of Object.keys(CONTEXTS)) {
      const seen = await world.send("writer", request, context);
      if (/SECRET|424\d{3}\b(?!-)|keys=/.test(seen)) faults.push(`${context}: ${request}: ${seen}`);
    }
  }
  assertEquals(faults, []);
});

Deno.test("no command makes a token receive later changes or messages that it may not read", async () => {
  await using world = await openWorld();
  // Positive control: the writes do reach a client that may read them.
  for (
    const request of ["psubscribe __key*", "client tracking on bcast prefix v/", "psubscribe *"]
  ) {
    assertEquals((await world.send("reader", request, "direct", true)).includes("SECRET"), true);
  }
  for (
    const request of ["psubscribe __key*", "client tracking on bcast prefix v/", "psubscribe v/*"]
  ) {
    assertEquals((await world.send("viewer", request, "direct", true)).includes("SECRET"), true);
  }
  const faults = [];
  for (const token of ["foreign", "writer"]) {
    for (const request of CASES.withoutKeys) {
      const seen = await world.send(token, request, "direct", true);
      if (/SECRET|message|invalidate/.test(seen)) faults.push(`${token}: ${request}: ${seen}`);
    }
  }
  assertEquals(faults, []);
});
