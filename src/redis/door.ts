// The door for clients of Redis: its ports, its connections, and what they share. It holds no data and decides nothing
// of it: that is the node's work, as for HTTP.

import {
  type NodeInfo,
  type Principal,
  REVOCATION_POLL_MS,
  Scope,
  scopedService,
} from "../auth/mod.ts";
import {
  REDIS_CLIENTS_MAX,
  REDIS_HELD_SIZE_BYTES_MAX,
  REDIS_STALLED_MS_MAX,
  REDIS_SWEEP_INTERVAL_MS,
} from "../base/limits.ts";
import type { PartitionId } from "../base/ids.ts";
import type { Failure, NodeService, RequestOptions } from "../node/service.ts";
import type {
  Address,
  Clock,
  Connection,
  Digest,
  Listener,
  Log,
  LogLevel,
  Network,
  Random,
  TimerHandle,
} from "../platform/ports.ts";
import type { Key, TxnCompare, TxnOperation } from "../store/types.ts";
import type { Access } from "./access.ts";
import { endIfRevoked } from "./admission.ts";
import { reportingDraft, scopedDraft } from "./observed_drafts.ts";
import { Changes } from "./push/changes.ts";
import { type Broadcasting, Channels } from "./push/channels.ts";
import type { Client } from "./client.ts";
import type { Command, CommandTable } from "./commands/command.ts";
import { COMMAND_TABLE } from "./commands/table.ts";
import { ClientConnection } from "./connection.ts";
import { Cursors } from "./cursors.ts";
import { Directory } from "./directory.ts";
import type { Draft, Errand } from "./execution/drafts.ts";
import { Encodings } from "./encodings.ts";
import { carryOutErrand, type Errands, send } from "./execution/errands.ts";
import { failureReply } from "./errors.ts";
import { KeptStructures } from "./structures/kept_structures.ts";
import { KeyCounts } from "./key_counts.ts";
import { hasEffect, isRead, type KeyspaceAnswer } from "./execution/answers.ts";
import { Keyspace } from "./execution/keyspace.ts";
import { Notifications } from "./push/notifications.ts";
import { Tally } from "./push/tally.ts";
import { Tracking } from "./push/tracking.ts";
import { withTypes } from "./types_told.ts";
import { ErrorReply } from "./protocol/reply.ts";
import { type Drafted, ReadsThenWrites } from "./execution/read_then_write.ts";
import { SEVERAL, SpreadKeyspace } from "./spread.ts";
import { BlockedClients } from "./blocking/blocked_clients.ts";
import { Scripts } from "./scripts/scripts.ts";
import { bytesFromLatin1 } from "../base/bytes.ts";
import { replyText } from "./protocol/reply_encoder.ts";

export interface DoorOptions {
  readonly service: NodeService;
  readonly clock: Clock;
  readonly random: Random;
  readonly digest: Digest;
  readonly log: Log;
  readonly network: Network;
  readonly broadcast: Broadcasting;
  readonly errands: Errands;
  readonly access: Access;
  readonly requestTimeoutMs: number;
  memoryBytes(): number | undefined;
  /** The CPU time that the process has used, if the platform reports it. */
  cpuSeconds?(): number | undefined;
}

export class Door {
  /**
   * Node information without key access. Commands reach keys through `submit`, `draft` and
   * `serviceFor`.
   */
  readonly service: NodeInfo;
  readonly clock: Clock;
  readonly random: Random;
  readonly access: Access;
  readonly commands: CommandTable = COMMAND_TABLE;
  readonly cursors: Cursors;
  readonly scripts: Scripts;
  readonly channels: Channels;
  readonly notifications: Notifications;
  readonly tracking: Tracking;
  readonly encodings = new Encodings();
  readonly kept = new KeptStructures();
  readonly directory: Directory;
  readonly blockedClients: BlockedClients;
  readonly startedMs: number;
  readonly memoryBytes: () => number | undefined;
  readonly tally: Tally;
  readonly keyCounts: KeyCounts;
  /** Address of the standalone port that SENTINEL gives to clients. */
  advertisedAddress: Address | undefined;
  #lastId = 0;
  readonly #options: DoorOptions;
  readonly #connections = new Map<number, ClientConnection>();
  readonly #keyspace: Keyspace;
  readonly #strictKeyspace: Keyspace;
  readonly #revisions: ReadsThenWrites;
  readonly #strictRevisions: ReadsThenWrites;
  /**
   * Cross-partition executors, one per client, so that no client waits for a partition that it does
   * not use.
   */
  readonly #spreads = new WeakMap<Client, ReadsThenWrites>();
  readonly #newSpread: () => ReadsThenWrites;
  readonly #listeners: Listener[] = [];
  readonly #scopes = new WeakMap<Principal, Scope>();
  #sweep: TimerHandle | undefined;
  #revocationPoll: TimerHandle | undefined;
  /** Buffered request and reply bytes of all connections. */
  #heldBytes = 0;
  #isStopping = false;

  constructor(options: DoorOptions) {
    const { service, clock, random, access, requestTimeoutMs: timeoutMs } = options;
    this.#options = options;
    this.service = service;
    this.clock = clock;
    this.random = random;
    this.access = access;
    this.memoryBytes = options.memoryBytes;
    this.startedMs = clock.monotonicMs();
    this.tally = new Tally(this.startedMs);
    this.keyCounts = new KeyCounts(service, clock, timeoutMs);
    this.cursors = new Cursors(random);
    this.scripts = new Scripts(options);
    this.channels = new Channels(options.broadcast);
    const changes = new Changes(options);
    this.notifications = new Notifications(changes, this.channels, clock);
    this.tracking = new Tracking(changes, clock, (id) => this.#connections.get(id)?.client);
    this.directory = new Directory(service, clock);
    this.blockedClients = new BlockedClients(options);
    const shared = { service, clock, random, timeoutMs };
    this.#keyspace = new Keyspace({ ...shared, forward: "forward" });
    this.#strictKeyspace = new Keyspace({ ...shared, forward: "never" });
    const spread = new SpreadKeyspace({ ...shared, forward: "forward" });
    const { errands } = options;
    errands.listen((request) => carryOutErrand(this, request));
    const rest = {
      clock,
      kept: this.kept,
      pacer: this.scripts.pacer,
      valueSizeBytesMax: service.valueSizeBytesMax,
      documentSizeBytesMax: () => this.encodings.documentSizeBytesMax,
    };
    const forwarding = {
      ...rest,
      send: (partition: PartitionId, errand: Errand) => send(errands, partition, errand, timeoutMs),
    };
    this.#newSpread = () => new ReadsThenWrites({ ...forwarding, keyspace: spread });
    const elsewhere = (draft: Draft) => this.#newSpread().submit(SEVERAL, draft);
    this.#revisions = new ReadsThenWrites({ ...forwarding, keyspace: this.#keyspace, elsewhere });
    this.#strictRevisions = new ReadsThenWrites({ ...rest, keyspace: this.#strictKeyspace });
  }

  /**
   * Starts listening, in cluster mode if `isStrict` is set. Resolves with the bound address, or
   * rejects with an error that names the address.
   */
  async listen(address: Address, isStrict: boolean): Promise<Address> {
    const listener = await this.#options.network.listen(
      address,
      (connection) => this.#accept(connection, listener.address, isStrict),
    );
    this.#listeners.push(listener);
    this.#sweep ??= this.#sweepLater();
    if (this.access.isGuarded()) this.#revocationPoll ??= this.#pollRevocationsLater();
    return listener.address;
  }

  #accept(connection: Connection, local: Address, isStrict: boolean): void {
    if (this.#isStopping) return connection.close();
    if (this.#connections.size >= REDIS_CLIENTS_MAX) {
      const refusal = replyText(new ErrorReply("ERR max number of clients reached"), 2);
      connection.write(bytesFromLatin1(refusal)).catch(() => {}).finally(() => connection.close());
      return;
    }
    const id = ++this.#lastId;
    this.tally.counts.connections++;
    const client = new ClientConnection(this, connection, { id, local, isStrict });
    this.#connections.set(id, client);
    client.run().catch((error) => {
      this.#options.log.log("error", "Redis connection failed", { error: String(error) });
    }).finally(() => {
      connection.close();
      this.channels.leave(client.client);
      this.tracking.end(client.client);
      this.#connections.delete(id);
    });
  }

  /**
   * Schedules a sweep that closes connections stalled in reading replies or in sending a large
   * request.
   */
  #sweepLater(): TimerHandle {
    return this.clock.setTimer(REDIS_SWEEP_INTERVAL_MS, () => {
      const nowMs = this.clock.monotonicMs();
      for (const connection of this.#connections.values()) {
        if (connection.stalledMs(nowMs) >= REDIS_STALLED_MS_MAX) connection.cut();
      }
      if (!this.#isStopping) this.#sweep = this.#sweepLater();
    });
  }

  #pollRevocationsLater(): TimerHandle {
    return this.clock.setTimer(REVOCATION_POLL_MS, () => {
      for (const client of this.clients()) endIfRevoked(client, this);
      this.#revocationPoll = this.#pollRevocationsLater();
    });
  }

  /**
   * Records a change in a connection's buffered bytes. While the total exceeds the limit, closes
   * the connection with the highest product of buffered bytes and stall time.
   */
  countHeld(differenceBytes: number): void {
    this.#heldBytes += differenceBytes;
    while (this.#heldBytes > REDIS_HELD_SIZE_BYTES_MAX) {
      const nowMs = this.clock.monotonicMs();
      const costs = Array.from(this.#connections.values(), (connection) => ({
        connection,
        cost: connection.heldBytes * (1 + connection.stalledMs(nowMs)),
      }));
      costs.reduce((worst, one) => one.cost > worst.cost ? one : worst).connection.cut();
    }
  }

  /**
   * Stops accepting connections, replies to the requests already received, and closes all
   * connections. Resolves when they are closed, or after `graceMs`.
   */
  async stop(graceMs: number): Promise<void> {
    this.#isStopping = true;
    this.#sweep?.cancel();
    this.#revocationPoll?.cancel();
    this.directory.stop();
    for (const listener of this.#listeners) listener.close();
    const grace = Promise.withResolvers<void>();
    const timer = this.clock.setTimer(graceMs, grace.resolve);
    const all = [...this.#connections.values()];
    await Promise.race([Promise.all(all.map((connection) => connection.finish())), grace.promise]);
    timer.cancel();
    for (const connection of this.#connections.values()) connection.cut();
  }

  // ------------------------------------------------------------------------------- what commands use

  /** Port of the first listener. */
  get port(): number {
    return Number(this.#listeners[0]?.address.split(":").at(-1) ?? 0);
  }

  *clients(): Generator<Client> {
    for (const { client } of this.#connections.values()) yield client;
  }

  count(client: Client, command: Command): void {
    this.tally.counts.commands++;
    client.lastCommand = command.name;
  }

  /** Logs a message from a Lua script. */
  tell(level: LogLevel, text: string): void {
    this.#options.log.log(level, "Redis script log message", { text });
  }

  /** Returns the client's access scope, or undefined if the node requires no authentication. */
  #scopeFor({ principal, token }: Client): Scope | undefined {
    if (principal === undefined) return undefined;
    let scope = this.#scopes.get(principal);
    if (scope === undefined) {
      // A forwarded command has a principal but no token, because the forwarding node checked the
      // token.
      const current = () => token === undefined ? principal : this.access.find(token);
      this.#scopes.set(principal, scope = new Scope(principal, current, this.clock));
    }
    return scope;
  }

  /** Returns the node service, restricted to the client's access scope. */
  serviceFor(client: Client): NodeService {
    const scope = this.#scopeFor(client);
    const { service } = this.#options;
    return scope === undefined ? service : scopedService(service, scope);
  }

  /** Authorizes operations on one partition and submits them to {@linkcode Keyspace}. */
  async submit(
    client: Client,
    partition: PartitionId,
    operations: readonly TxnOperation[],
    compares?: readonly TxnCompare[],
    readBytesMax?: number,
  ): Promise<KeyspaceAnswer> {
    const keyspace = client.isStrict ? this.#strictKeyspace : this.#keyspace;
    const denial = this.#scopeFor(client)?.checkOperations(operations, compares);
    if (denial !== undefined) return denial;
    const submitted = keyspace.submit(partition, operations, compares, readBytesMax);
    if (this.tracking.authors !== undefined) this.#attribute(client, operations, submitted);
    const outcome = await submitted;
    return await this.#prepared(client, await withTypes(keyspace, partition, operations, outcome));
  }

  /** Records the client as the author of the changes that its operations make. */
  #attribute(
    client: Client,
    operations: readonly TxnOperation[],
    submitted: Promise<KeyspaceAnswer>,
  ): void {
    if (operations.every(isRead)) return;
    const recorded = submitted.then((outcome) => {
      if (!outcome.ok) return;
      outcome.results.forEach((result, i) => {
        const operation = operations[i];
        if (!hasEffect(result) || !("revision" in result) || !("key" in operation)) return;
        this.tracking.authors?.record(client, operation.key, result.revision);
      });
    });
    this.tracking.authors?.expect(client, recorded);
  }

  /**
   * Authorizes a speculative command and submits it to {@linkcode ReadsThenWrites}. `partition` may
   * be `SEVERAL`.
   */
  async draft(client: Client, partition: PartitionId, draft: Draft): Promise<Drafted> {
    const revisions = partition === SEVERAL
      ? this.#spreadOf(client)
      : client.isStrict
      ? this.#strictRevisions
      : this.#revisions;
    const scope = this.#scopeFor(client);
    const denial = scope?.checkKeys("lookup", draft.keys);
    if (denial !== undefined) return denial;
    const { authors } = this.tracking;
    if (scope !== undefined) draft = scopedDraft(draft, scope);
    if (authors !== undefined) {
      draft = reportingDraft(draft, (key, revision) => authors.record(client, key, revision));
    }
    const submitted = revisions.submit(partition, draft, client);
    authors?.expect(client, submitted);
    return await this.#prepared(client, await submitted);
  }

  #spreadOf(client: Client): ReadsThenWrites {
    let own = this.#spreads.get(client);
    if (own === undefined) this.#spreads.set(client, own = this.#newSpread());
    return own;
  }

  /**
   * Returns `outcome`, after refreshing the topology if the client will be redirected with MOVED.
   */
  async #prepared<T extends { readonly ok: true }>(
    client: Client,
    outcome: T | Failure,
  ): Promise<T | Failure> {
    if (client.isStrict && !outcome.ok && outcome.code === "not-leader") {
      await this.directory.refresh();
    }
    return outcome;
  }

  /**
   * Returns whether the local replica has a large collection under any of the keys, which must
   * share a partition.
   */
  hasLong(client: Client, keys: readonly Key[]): boolean {
    const keyspace = client.isStrict ? this.#strictKeyspace : this.#keyspace;
    const state = keys.length === 0 ? undefined : keyspace.applied(keyspace.partitionOf(keys[0]));
    return state !== undefined && keys.some((key) => state.isLong(key));
  }

  optionsFor(client: Client): RequestOptions {
    return {
      forward: client.isStrict ? "never" : "forward",
      timeoutMs: this.#options.requestTimeoutMs,
    };
  }

  /**
   * Returns the partitions that the client's port serves: all, or in cluster mode those that this
   * node leads.
   */
  partitionsFor(client: Client): readonly PartitionId[] {
    if (!client.isStrict) return this.service.dataPartitions();
    const { routing, nodeId } = this.service.cluster();
    return routing.filter(({ leader }) => leader === nodeId).map(({ partition }) => partition);
  }

  /**
   * Converts the failure of a command on `key` to an error reply, which in cluster mode may be
   * MOVED.
   */
  refusal(client: Client, failure: Failure, key: Key): ErrorReply {
    const isElsewhere = client.isStrict && failure.code === "not-leader";
    return (isElsewhere ? this.directory.moved(key) : undefined) ?? failureReply(failure);
  }
}
