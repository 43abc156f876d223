// Adapts commands to the selected database. Handlers see the client's key names, and a wrapper adds
// the database's prefix wherever a key reaches the store.

import type { Key, TxnOperation } from "../../store/types.ts";
import type {
  Call,
  CollectionAccess,
  Command,
  OperationPlan,
  QueuedCommand,
  ResolvedCommand,
} from "./command.ts";
import { belongsToDatabase, prefixOfDatabase } from "../../redis_data/databases.ts";
import type { CollectionAccessor } from "../collections/accessor.ts";
import { extractKeys } from "./command_info.ts";
import { CommandError } from "../../redis_data/command_error.ts";

/** Cache of wrapped commands, by database and command. */
const made = new Map<number, WeakMap<Command, Command>>();

/**
 * Returns a request adapted to a database. Throws `CommandError` if a key belongs to another
 * database.
 */
export function inDatabase(database: number, found: ResolvedCommand): QueuedCommand {
  const { command, words } = found;
  if (database === 0) {
    // Few arguments have the reserved prefix, so the keys are extracted only if one does.
    if (words.some((word) => !belongsToDatabase(0, word))) checkNames(command, words);
    return { command, words, database };
  }
  let own = made.get(database);
  if (own === undefined) made.set(database, own = new WeakMap());
  let there = own.get(command);
  if (there === undefined) {
    there = command.inDatabase?.(database) ?? withKeyPrefix(command, database);
    own.set(command, there);
  }
  return { command: there, words, database };
}

function checkNames(command: Command, words: readonly string[]): void {
  const { inDatabase } = command;
  const names = extractKeys(
    inDatabase === undefined ? command : { ...command, keysOf: undefined },
    words,
  );
  if (names.every((key) => belongsToDatabase(0, key))) return;
  throw new CommandError(
    "ERR this key name is reserved for another database; use SELECT to access it",
  );
}

function moveOperation(original: TxnOperation, there: (key: Key) => Key): TxnOperation {
  if (!("key" in original)) return original;
  const key = there(original.key);
  return original.kind === "move"
    ? { ...original, key, from: there(original.from) }
    : { ...original, key };
}

function withKeyPrefix(command: Command, database: number): Command {
  const prefix = prefixOfDatabase(database);
  const there = (key: Key): Key => prefix + key;
  const back = (key: Key): Key => key.slice(prefix.length);

  const work = (plan: OperationPlan): OperationPlan => ({
    ...plan,
    operations: plan.operations.map((operation) => moveOperation(operation, there)),
    ...plan.events && { events: plan.events.map(({ key, name }) => ({ key: there(key), name })) },
  });
  const edit = ({ keys, isBulk, run }: CollectionAccess): CollectionAccess => ({
    isBulk,
    keys: keys.map(there),
    run: (collections, timeMs) => run(prefixAccessor(collections, there), timeMs),
  });

  const { keys: _places, blockingCall, ...facts } = command;
  const shared = {
    ...facts,
    keysOf: (words: readonly string[]) => extractKeys(command, words).map(there),
    blockingCall: blockingCall && ((call: Call) => {
      const given = blockingCall(call);
      return {
        ...given,
        keys: given.keys.map(there),
        collection: (keys: readonly Key[], hasWaited?: boolean) =>
          edit(given.collection(keys.map(back), hasWaited)),
      };
    }),
  };
  if ("operations" in command) {
    return { ...shared, operations: (call) => work(command.operations(call)) };
  }
  if ("collection" in command) {
    return { ...shared, collection: (call) => edit(command.collection(call)) };
  }
  if ("readModifyWrite" in command) {
    return {
      ...shared,
      readModifyWrite: (call) => {
        const { keys, decide } = command.readModifyWrite(call);
        return {
          keys: keys.map(there),
          decide: (records, timeMs, listsOf) =>
            work(decide(records, timeMs, (key) => listsOf(there(key)))),
        };
      },
    };
  }
  if ("speculate" in command) {
    return {
      ...shared,
      speculate: async (call) => {
        const speculation = await command.speculate(call);
        return { ...speculation, keys: speculation.keys.map(there) };
      },
    };
  }
  return shared;
}

/** Wraps a collection accessor so that it maps the client's key names to store keys. */
function prefixAccessor(
  collections: CollectionAccessor,
  there: (key: Key) => Key,
): CollectionAccessor {
  return {
    need: (keys) => collections.need(Array.from(keys, there)),
    heldBy: (key) => collections.heldBy(there(key)),
    text: (key) => collections.text(there(key)),
    wallOffsetMs: (key) => collections.wallOffsetMs(there(key)),
    sizeBytes: (key) => collections.sizeBytes(there(key)),
    find: (key, kind) => collections.find(there(key), kind),
    open: (key, kind) => collections.open(there(key), kind),
    openString: (key) => collections.openString(there(key)),
    changed: (key, ackedCount) => collections.changed(there(key), ackedCount),
    announce: (key, name) => collections.announce(there(key), name),
    touch: (key) => collections.touch(there(key)),
    replace: (key, ...rest) => collections.replace(there(key), ...rest),
    operate: (operations) =>
      collections.operate(operations.map((one) => moveOperation(one, there))),
  };
}
