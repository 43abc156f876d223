// Failover agent for one PostgreSQL node, modelled on the scripts that are used without a consensus
// store. It takes `AgentOptions` as a JSON argument, supervises the local server and polls all
// servers in rounds. With `--version`, it prints the server's version, or what the machine lacks.
//
// - If a replica reaches a majority and sees no primary for `FAILOVER_MS`, the most advanced
//   replica is promoted, unless another replica still streams from the primary.
// - A primary steps down if it reaches no majority for `STEP_DOWN_MS`, or if it sees a newer primary.
// - A restarted server always starts as a replica.
// - A replica that has diverged from the primary is rebuilt from a base backup.

import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { sleep } from "../../base/sleep.ts";
import { split } from "../network_layout.ts";
import { type Client, connect, DATABASE, drop, USER } from "./postgres_client.ts";
import { findObstacle, locatePrograms } from "./postgres_programs.ts";
import { SCHEMA } from "./postgres_store.ts";

export interface AgentOptions {
  readonly name: string;
  readonly address: string;
  /** Addresses by which this node reaches the other nodes, by name. */
  readonly peers: Readonly<Record<string, string>>;
  /** True for the node that creates the database and starts as the primary. */
  readonly isFirst: boolean;
  readonly dataDir: string;
  /** The networks from which a client or a replica may connect, without a password. */
  readonly trusted: readonly string[];
  /** Number of synchronous replicas that must confirm a commit. */
  readonly copies: number;
  /** Whether the server syncs its files. Only a power cut discards the page cache. */
  readonly syncs: boolean;
  /** Further settings of the server. */
  readonly settings: Readonly<Record<string, string>>;
}

/** Contents of the JSON status file, which the agent rewrites in every round. */
export interface AgentStatus {
  readonly term: number;
  readonly leader?: string;
  /** True if the server is the primary, or streams and has reached the primary's term. */
  readonly isLinked: boolean;
  readonly wallMs: number;
}

/** Replication state of one server. */
interface ServerState {
  readonly name: string;
  readonly isPrimary: boolean;
  /** Number of the latest failover that the server knows of. */
  readonly term: number;
  /** WAL position (LSN) that the server has reached. */
  readonly position: number;
  /** True if the server is streaming from another server. */
  readonly isFed: boolean;
  /** True if another server is streaming from this one. */
  readonly isFeeding: boolean;
  readonly upstream: string;
}

const STATE_QUERY = `select not pg_is_in_recovery() as "isPrimary",
  (select coalesce(max(term), 0) from terms) as term,
  case when pg_is_in_recovery()
    then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
    else pg_current_wal_flush_lsn() end - '0/0' as position,
  exists (select from pg_stat_wal_receiver where status = 'streaming') as "isFed",
  exists (select from pg_stat_replication) as "isFeeding",
  current_setting('primary_conninfo') as upstream`;
const ROUND_MS = 200;
const ASK_TIMEOUT_MS = 500;
/**
 * Timeouts are extended by this multiple of the local server's latency, to tolerate a busy machine.
 */
const SLOW_FACTOR = 4;
/** Cap on a latency sample. A longer one means that this process was paused. */
const SLOW_MS_MAX = 500;
/** Time without a majority after which a primary steps down. Must be below `FAILOVER_MS`. */
const STEP_DOWN_MS = 900;
const FAILOVER_MS = 1600;
/** Time without streaming after which a replica is assumed to have diverged and is rebuilt. */
const REBUILD_MS = 3000;
/**
 * Matches the messages of a replica that has replayed more of an old timeline than the primary has.
 * While it runs, it keeps reconnecting and so seems to stream. After a restart, it exits, or panics
 * when a record of the new timeline does not fit its pages.
 */
const DIVERGED =
  /forked off current database|requested timeline \d+ (does not contain|is not a child)|PANIC: .*\n.*WAL redo at/;
/** Number of rounds without a response after which a base backup from that server is given up. */
const SILENT_ROUNDS_MAX = 2;
const OUTPUT_CHARACTERS_MAX = 4096;
/** Command prefix that drops root, which PostgreSQL requires, but keeps access to root's files. */
const UNPRIVILEGED = Deno.uid() !== 0 ? [] : [
  ...["setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups"],
  ...["--inh-caps", "+dac_override", "--ambient-caps", "+dac_override"],
];

const programs = locatePrograms();
if (Deno.args[0] === "--version") {
  const obstacle = findObstacle();
  if (obstacle !== undefined) console.error(obstacle);
  Deno.exit(obstacle === undefined && await run("postgres", "--version") ? 0 : 1);
}

const options: AgentOptions = JSON.parse(Deno.args[0]!);
const { name, address, peers, copies, syncs } = options;
/** The server's directory. It lies inside the node's, because a rebuild replaces it. */
const dataDir = `${options.dataDir}/data`;
const statusFile = `${options.dataDir}.status`;
const servers = new Map([[name, address], ...Object.entries(peers)]);
const connections = new Map<string, Client>();
/** Decaying maximum of the local server's response time. */
let slowMs = 0;
/** Highest term that any server has reported. */
let latestTerm = 0;
let server: ChildProcess | undefined;
/** True if the server has reported that it has diverged. */
let needsRebuild = false;

function start(
  program: string,
  args: readonly string[],
  stderr: "inherit" | "pipe" = "inherit",
): ChildProcess {
  const [first, ...rest] = [...UNPRIVILEGED, `${programs}/${program}`, ...args];
  return spawn(first!, rest, { stdio: ["ignore", "inherit", stderr] });
}

async function run(program: string, ...args: string[]): Promise<boolean> {
  const [code] = await once(start(program, args), "exit");
  return code === 0;
}

function startServer(isReplica: boolean): void {
  if (isReplica) writeFileSync(`${dataDir}/standby.signal`, "");
  // The previous server has exited, and its PID may have been reused.
  rmSync(`${dataDir}/postmaster.pid`, { force: true });
  const { host, port } = split(address);
  const settings = {
    listen_addresses: host,
    port,
    unix_socket_directories: "",
    cluster_name: name,
    // Commits that wait for a replica keep their connections, and the agents must still get one.
    max_connections: 500,
    fsync: syncs ? "on" : "off",
    // A base backup fetches its log at the end, and a replica may return after a long fault.
    wal_keep_size: "256MB",
    wal_retrieve_retry_interval: "200ms",
    wal_sender_timeout: "2s",
    wal_receiver_timeout: "2s",
    synchronous_standby_names: copies === 0 ? "" : `ANY ${copies} (${[...servers.keys()]})`,
    ...options.settings,
  };
  const flags = Object.entries(settings).flatMap(([key, value]) => ["-c", `${key}=${value}`]);
  const child = start("postgres", ["-D", dataDir, ...flags], "pipe");
  server = child;
  needsRebuild = false;
  let lastOutput = "";
  child.stderr!.on("data", (chunk) => {
    process.stderr.write(chunk);
    lastOutput = (lastOutput + chunk).slice(-OUTPUT_CHARACTERS_MAX);
    if (server === child) needsRebuild ||= DIVERGED.test(lastOutput);
  });
  child.on("exit", async (code) => {
    // The last output may arrive after the exit.
    await sleep(ROUND_MS);
    if (server !== child) return;
    // After any other exit, the chaos runner restarts the node.
    if (needsRebuild) server = undefined;
    else Deno.exit(code === 0 ? 1 : code ?? 1);
  });
}

/** Stops the server in immediate mode, without waiting for replication. */
async function stopServer(): Promise<void> {
  const child = server!;
  server = undefined;
  for (const connection of connections.values()) drop(connection);
  connections.clear();
  // A server that has just exited takes no signal.
  if (child.kill("SIGQUIT")) await once(child, "exit");
}

/** Runs SQL on a node and returns the rows of the last statement. */
async function query(node: string, text: string): Promise<Record<string, string>[]> {
  let client = connections.get(node);
  try {
    const timeoutMs = ASK_TIMEOUT_MS + SLOW_FACTOR * slowMs;
    client ??= await connect(servers.get(node)!, timeoutMs);
    connections.set(node, client);
    return [await client.query({ text, query_timeout: timeoutMs } as { text: string })].flat().at(
      -1,
    )!.rows;
  } catch (cause) {
    if (client !== undefined) drop(client);
    connections.delete(node);
    throw cause;
  }
}

async function queryState(node: string): Promise<ServerState | undefined> {
  const startMs = performance.now();
  const [row] = await query(node, STATE_QUERY).catch(() => []);
  if (node === name) {
    slowMs = Math.max(Math.min(performance.now() - startMs, SLOW_MS_MAX), 0.9 * slowMs);
  }
  if (row === undefined) return undefined;
  const { term, position, ...said } = row;
  latestTerm = Math.max(latestTerm, Number(term));
  return {
    name: node,
    term: Number(term),
    position: Number(position),
    ...said,
  } as unknown as ServerState;
}

function upstreamOf(node: string): string {
  const { host, port } = split(servers.get(node)!);
  const plainly = "sslmode=disable gssencmode=disable connect_timeout=3";
  return `host=${host} port=${port} user=${USER} application_name=${name} ${plainly}`;
}

/** Points `node` at the primary with the connection string `upstream`. "" stops its replication. */
async function setUpstream(node: string, upstream: string): Promise<void> {
  await query(node, `alter system set primary_conninfo = '${upstream}'`);
  await query(node, "select pg_reload_conf()");
}

/** Replaces the status file atomically. */
function writeStatus(status: AgentStatus): void {
  writeFileSync(`${statusFile}.new`, JSON.stringify(status));
  renameSync(`${statusFile}.new`, statusFile);
}

async function create(): Promise<void> {
  await run("initdb", "-D", dataDir, "-U", USER, "-A", "trust", "-N", "-E", "UTF8", "--locale=C");
  const rules = options.trusted.map((network) => `host all,replication all ${network} trust\n`);
  writeFileSync(`${dataDir}/pg_hba.conf`, rules.join(""));
  startServer(false);
  const tables = `set synchronous_commit = local; ${SCHEMA}
    create table if not exists terms (term int primary key, leader text);
    insert into terms values (1, '${name}') on conflict do nothing`;
  while (await query(name, tables).catch(() => undefined) === undefined) await sleep(ROUND_MS);
}

/** Takes a base backup of `node`. It fails if that server hangs, so that another can be copied. */
async function backUp(node: string, toDir: string): Promise<boolean> {
  const source = `${upstreamOf(node)} dbname=${DATABASE}`;
  // Fetching the log needs no second process, which would outlive a killed backup.
  const child = start("pg_basebackup", ["-D", toDir, "-d", source, "-N", "-c", "fast", "-X", "f"]);
  const exited = once(child, "exit");
  const isRunning = () => child.exitCode === null && child.signalCode === null;
  for (let silentRounds = 0; isRunning(); await Promise.race([exited, sleep(ROUND_MS)])) {
    silentRounds = await queryState(node) === undefined ? silentRounds + 1 : 0;
    if (silentRounds === SILENT_ROUNDS_MAX) child.kill("SIGKILL");
  }
  return child.exitCode === 0;
}

/** Replaces the local data with a base backup of `node`. */
async function copy(node: string): Promise<boolean> {
  // A copy from before the first server has created its tables could never report its state.
  if (await queryState(node) === undefined) return false;
  const fresh = `${dataDir}.new`;
  rmSync(fresh, { recursive: true, force: true });
  if (!await backUp(node, fresh)) return false;
  // The node has a file system of its own, and one sync of it is far faster than one of each file.
  if (syncs) execFileSync("sync", ["--file-system", fresh]);
  if (server !== undefined) await stopServer();
  // A crash between these steps leaves either directory whole, or none.
  const old = `${dataDir}.old`;
  rmSync(old, { recursive: true, force: true });
  if (existsSync(dataDir)) renameSync(dataDir, old);
  renameSync(fresh, dataDir);
  rmSync(old, { recursive: true, force: true });
  return true;
}

/**
 * Detaches all reachable replicas from the old primary, then promotes this node if it is the most
 * advanced.
 */
async function elect(others: readonly ServerState[]): Promise<void> {
  const voters = [name, ...others.map((other) => other.name)];
  await Promise.all(voters.map((voter) => setUpstream(voter, "")));
  await sleep(ROUND_MS);
  const said = await Promise.all(voters.map(queryState));
  if (said.some((one) => one === undefined || one.isPrimary || one.isFed)) return;
  const [first] = (said as ServerState[]).sort((a, b) =>
    b.term - a.term || b.position - a.position || (a.name < b.name ? -1 : 1)
  );
  if (first!.name !== name) return;
  await query(name, "select pg_promote(false)");
  // Report the promotion now, because the next round may wait for unreachable servers.
  writeStatus({ term: latestTerm + 1, leader: name, isLinked: true, wallMs: Date.now() });
  // The commit must not wait for a replica, or an isolated primary would never get to step down.
  const term = `begin; set local synchronous_commit = local;
    insert into terms values (${latestTerm + 1}, '${name}') on conflict do nothing; commit`;
  while (await query(name, term).catch(() => undefined) === undefined) await sleep(ROUND_MS);
}

/** Returns whether primary `own` must yield to `other`. Names break ties, so exactly one yields. */
function isReplacedBy(own: ServerState, other: ServerState): boolean {
  return other.term > own.term || (other.term === own.term && other.name < own.name);
}

async function watch(): Promise<never> {
  // The step-down timer starts only after the first contact with a majority.
  let majorityMs = Infinity;
  let primaryMs = performance.now();
  let fedMs = primaryMs;
  for (;; await sleep(ROUND_MS)) {
    const [own, ...responses] = await Promise.all([...servers.keys()].map(queryState));
    const others = responses.filter((one) => one !== undefined);
    const primary = others.filter((one) => one.isPrimary).sort((a, b) => b.term - a.term)[0];
    if (needsRebuild && !own?.isPrimary && primary !== undefined && await copy(primary.name)) {
      startServer(true);
      primaryMs = fedMs = performance.now();
      continue;
    }
    if (own === undefined) continue;
    const nowMs = performance.now();
    const timeoutMs = SLOW_FACTOR * slowMs;
    const isMajority = 2 * (others.length + 1) > servers.size;
    if (isMajority) majorityMs = nowMs;
    const leader = own.isPrimary ? name : primary?.name;
    writeStatus({
      term: own.isPrimary ? own.term : primary?.term ?? own.term,
      ...leader === undefined ? {} : { leader },
      isLinked: own.isPrimary || own.isFed && own.term === primary?.term,
      wallMs: Date.now(),
    });
    if (own.isPrimary) {
      const isReplaced = primary !== undefined && isReplacedBy(own, primary);
      if (isReplaced || nowMs - majorityMs > STEP_DOWN_MS + timeoutMs) {
        await stopServer();
        startServer(true);
        primaryMs = fedMs = performance.now();
      }
    } else if (primary !== undefined) {
      primaryMs = nowMs;
      if (own.isFed) fedMs = nowMs;
      if (own.upstream !== upstreamOf(primary.name)) {
        await setUpstream(name, upstreamOf(primary.name)).catch(() => {});
        fedMs = nowMs;
      } else if (nowMs - fedMs > REBUILD_MS + timeoutMs && await copy(primary.name)) {
        startServer(true);
        fedMs = performance.now();
      }
    } else if (isMajority && nowMs - primaryMs > FAILOVER_MS + 2 * timeoutMs) {
      // A voter that still reaches the primary would return to it, and confirm further commits.
      // After a restart, replicas stream from each other instead.
      const isPrimaryAlive = others.some((one) => one.isFed) &&
        ![own, ...others].some((one) => one.isFeeding);
      if (!isPrimaryAlive) await elect(others).catch(() => {});
    }
  }
}

mkdirSync(options.dataDir, { recursive: true });
if (existsSync(`${dataDir}/PG_VERSION`)) startServer(true);
// A node that has lost its files must not found a second database.
else if (options.isFirst && !existsSync(statusFile)) await create();
else {
  const [first, ...others] = Object.keys(peers);
  const sources = existsSync(statusFile) ? [first!, ...others] : [first!];
  for (let i = 0; !await copy(sources[i % sources.length]!); i++) await sleep(ROUND_MS);
  startServer(true);
}
await watch();
