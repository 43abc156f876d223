// Mutants of individual Redis commands.

import { killedBy, type Mutant } from "../types.ts";

const scoresAndTrims = killedBy("test/redis/scores_and_trims_test.ts");
const cursors = killedBy("test/redis/cursors_test.ts");
const connections = killedBy("test/sim/scenarios/redis/connections_long_test.ts");
const functions = killedBy("test/redis/functions_test.ts");

export const REDIS_COMMAND_MUTANTS: readonly Mutant[] = [
  {
    name: "large-score-is-padded-with-zeros",
    breaks: "an integer score is returned with the digits that were stored",
    recipe: scoresAndTrims("digits"),
    file: "src/redis/commands/collections/scores.ts",
    target: "return String(BigInt(score));",
    replacement: "return String(score);",
  },
  {
    name: "approximate-trim-ignores-sizes",
    breaks: "a capped stream keeps few large entries beyond its threshold",
    recipe: scoresAndTrims("approximate"),
    file: "src/redis_data/stream.ts",
    target: "Math.min(trimming.pieceLength, fitting)",
    replacement: "Math.min(trimming.pieceLength, fitting + 100)",
  },
  {
    name: "tokens-share-one-set-of-libraries",
    breaks: "a token with prefixes cannot change the code that other tokens run",
    recipe: functions("prefixes"),
    file: "src/redis/libraries/library_store.ts",
    target: "allowsChange(principal, LIBRARIES_KEY)) return",
    replacement: "allowsChange(principal, LIBRARIES_KEY) || principal.name) return",
  },
  {
    name: "cached-libraries-outlive-their-revision",
    breaks: "a call runs the code that was loaded before it",
    recipe: functions("notices"),
    file: "src/redis/libraries/library_reader.ts",
    target: "cached?.revision === record.revision",
    replacement: "cached !== undefined",
  },
  {
    name: "stack-exchange-finds-a-cluster",
    breaks: "StackExchange.Redis can use all databases and multi-key commands",
    recipe: killedBy("test/redis/handshake_test.ts")("whatever"),
    file: "src/redis/handshake.ts",
    target: "database !== 0 || needsStandalone(client)",
    replacement: "database !== 0",
  },
  {
    name: "client-ids-start-at-one",
    breaks: "a client ID names one connection in the cluster",
    recipe: connections("UNBLOCK"),
    file: "src/redis/server.ts",
    target: "options.firstClientId ?? 1",
    replacement: "1",
  },
  {
    name: "client-list-stays-on-its-node",
    breaks: "CLIENT LIST names the connections of all nodes",
    recipe: connections("UNBLOCK"),
    file: "src/redis/client_directory.ts",
    target: "if (caller.isClusterMode || namesOne",
    replacement: 'if (action === "list" || caller.isClusterMode || namesOne',
  },
  {
    name: "redirect-ignores-a-lost-message",
    breaks: "a client-side cache learns of every change",
    recipe: connections("followed"),
    file: "src/redis/push/redirects.ts",
    target: "message.sequence === incoming.sequence + 1",
    replacement: "message.sequence > incoming.sequence",
  },
  {
    name: "old-pages-displace-a-paused-scan",
    breaks: "a cursor survives other scans",
    recipe: cursors("paused"),
    file: "src/redis/cursors.ts",
    target: "    this.#spend(obsolete, owner);\n",
    replacement: "    if (to === undefined) this.#spend(obsolete, owner);\n",
  },
  {
    name: "one-connection-evicts-all-cursors",
    breaks: "a client uses up only its own share of cursors",
    recipe: cursors("abandons"),
    file: "src/redis/cursor_pool.ts",
    target: "Math.max(rank, REDIS_CURSOR_SHARE_BYTES_MIN)",
    replacement: "REDIS_CURSOR_SHARE_BYTES_MIN",
  },
  {
    name: "unknown-cursor-starts-again",
    breaks: "a scan never starts again silently",
    recipe: cursors("unknown"),
    file: "src/redis/cursors.ts",
    target: "const isInDoubt =",
    replacement: 'if (of === "members") return undefined;\n    const isInDoubt =',
  },
  {
    name: "cursor-has-sixteen-digits",
    breaks: "a cursor fits in 32 bits",
    recipe: cursors("bits"),
    file: "src/redis/cursors.ts",
    target: "1 + this.#random.int(CURSOR_MAX)",
    replacement: "2 ** 52 + this.#random.int(CURSOR_MAX)",
  },
  {
    name: "short-prefix-changes-libraries",
    breaks: "only a token that is meant to can change the shared functions",
    recipe: killedBy("test/auth/shared_state_test.ts")("accident"),
    file: "src/auth/principal.ts",
    target: "prefixes?.filter(isMeant)",
    replacement: "prefixes?.filter(() => isMeant)",
  },
  {
    name: "monitor-shows-tokens",
    breaks: "MONITOR shows no secret",
    recipe: killedBy("test/redis/monitor_test.ts")("administrator"),
    file: "src/redis/push/monitors.ts",
    target: "redactSecrets(command.name, request)",
    replacement: 'redactSecrets("", request)',
  },
  {
    name: "small-collection-ignores-count",
    breaks: "a scan pages a collection that Redis pages, as BullMQ expects",
    recipe: cursors("paged"),
    file: "src/redis/commands/collections/command_builders.ts",
    target: "hasCount && found.length > count &&",
    replacement: "hasCount && found.length > REDIS_ITEMS_READ_MAX &&",
  },
];
