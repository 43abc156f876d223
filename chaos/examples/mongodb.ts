// A MongoDB replica set as a system under test. It needs `mongod` on the PATH, and root on Linux for
// partitions, because its members share one list of addresses:
//
//     deno task chaos --system chaos/examples/mongodb.ts --set w=1
//
// The defaults are the safe settings. `--set` changes `w` (majority), `read` (linearizable), `txn`
// (snapshot, the read concern of transactions) and `election` (MongoDB's own, in milliseconds).
//
// MongoDB's transactions promise snapshot isolation, which allows write skew. Test them with
// `--consistency snapshot-isolation`, and single keys with `--workload register+durability`.

// deno-lint-ignore-file no-import-prefix -- the file must work when it is copied elsewhere
import { MongoClient, MongoError, type ReadConcernLevel } from "npm:mongodb@8.0.0";
import type { Client, NodeInfo, SystemModule } from "../system_module.ts";

/** NotWritablePrimary and NotPrimaryNoSecondaryOk, with which a secondary rejects a request. */
const NOT_PRIMARY: readonly unknown[] = [10107, 13435];
const ALREADY_INITIALIZED = 23;
const WRITE_CONFLICT = 112;
const TIMEOUT_MS = 2500;

function open({ host, port }: NodeInfo): MongoClient {
  return new MongoClient(`mongodb://${host}:${port}`, {
    // Each client talks to its own node, so that a deposed primary is still asked.
    directConnection: true,
    retryWrites: false,
    retryReads: false,
    serverSelectionTimeoutMS: 500,
    socketTimeoutMS: 2 * TIMEOUT_MS,
  });
}

function findCode(cause: unknown): unknown {
  return cause instanceof MongoError ? cause.code : undefined;
}

function markNotApplied(cause: Error): Error {
  return Object.assign(new Error(cause.message), { notApplied: true });
}

function createClient(node: NodeInfo): Client {
  const { w = "majority", read = "linearizable", txn = "snapshot" } = node.settings ?? {};
  const writeConcern = { w: w === "majority" ? "majority" as const : Number(w) };
  const mongo = open(node);
  const records = mongo.db("chaos").collection<{ _id: string; value: string }>("records");
  return {
    async get(_id) {
      const readConcern = { level: read as ReadConcernLevel };
      return (await records.findOne({ _id }, { readConcern, maxTimeMS: TIMEOUT_MS }))?.value;
    },

    put: (_id, value) =>
      records.updateOne({ _id }, { $set: { value } }, { upsert: true, writeConcern })
        .catch((cause) => {
          // An error of the write concern comes after the write, whatever its code.
          const isRejected = cause.name === "MongoServerError" && NOT_PRIMARY.includes(cause.code);
          const wasSent = cause.name !== "MongoServerSelectionError";
          throw isRejected || !wasSent ? markNotApplied(cause) : cause;
        }),

    async runTransaction(steps, log) {
      const session = mongo.startSession();
      const results = [];
      try {
        session.startTransaction({ readConcern: { level: txn as ReadConcernLevel }, writeConcern });
        try {
          for (const step of steps) {
            const filter = { _id: step.key };
            log(Object.values(step).join(" "));
            if (step.op === "get") {
              results.push((await records.findOne(filter, { session }))?.value);
              continue;
            }
            const value = {
              $concat: [step.op === "put" ? "" : { $ifNull: ["$value", ""] }, step.value],
            };
            const options = { session, upsert: true };
            results.push(await records.updateOne(filter, [{ $set: { value } }], options));
          }
        } catch (cause) {
          // A transaction that was never asked to commit has no effect.
          if (findCode(cause) === WRITE_CONFLICT) return { aborted: "WriteConflict" };
          throw markNotApplied(cause as Error);
        }
        await session.commitTransaction();
        return results;
      } finally {
        session.endSession().catch(() => {});
      }
    },

    async leader() {
      const { primary } = await mongo.db("admin").command({ hello: 1 });
      return node.members.find(({ address }) => address === primary)?.name;
    },
  };
}

/** The driver reconnects by itself, so each node keeps its first client. */
const clients = new Map<string, Client>();

export default {
  interfaces: ["setup", "runTransaction"],
  advertisesAddresses: true,

  command: ({ host, port, dataDir }) => [
    ...[
      "mongod",
      "--bind_ip",
      host,
      "--port",
      `${port}`,
      "--dbpath",
      dataDir,
      "--replSet",
      "chaos",
    ],
    ...["--nounixsocket", "--oplogSize", "64", "--wiredTigerCacheSizeGB", "0.25", "--quiet"],
  ],

  async setup(node) {
    const members = node.members.map(({ address }, _id) => ({ _id, host: address }));
    const { election } = node.settings ?? {};
    const settings = election === undefined
      ? {}
      : { electionTimeoutMillis: +election, heartbeatIntervalMillis: Math.ceil(+election / 5) };
    const mongo = open(node);
    try {
      await mongo.db("admin").command({ replSetInitiate: { _id: "chaos", members, settings } });
    } catch (cause) {
      if (findCode(cause) !== ALREADY_INITIALIZED) throw cause;
    } finally {
      await mongo.close();
    }
  },

  connect(node) {
    if (!clients.has(node.name)) clients.set(node.name, createClient(node));
    return clients.get(node.name)!;
  },
} satisfies SystemModule;
