// A small Raft store with a choice of planted bugs, which measures what the default series finds.
// Without a bug it is linearizable. It has neither snapshots nor membership changes.
//
//     deno task chaos --system 'cmd:deno run -A test/chaos/planted/raft.ts {port} {name} {named-peers} {data} BUG'
//
// ELECTION_MS sets the least election timeout, LISTEN_HOST the address to listen on, and
// HIDES_LEADER=1 removes the route `/leader`.

import {
  appendFileSync,
  fdatasyncSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readFileSync,
} from "node:fs";

const BUGS = {
  "lost-write": "A restart drops the end of the log",
  "early-read": "A new leader serves reads before it has committed an entry of its term",
  "forgotten-vote": "The term is durable, but the vote is not",
  "old-term-commit": "A leader commits entries of earlier terms by counting their replicas",
  "old-batch-commit": "The same, although the leader starts its term with an empty entry",
  "unchecked-vote": "A node votes for a candidate whose log is behind its own",
  "deposed-read": "A leader serves reads without confirming that it still leads",
  "torn-tail": "Recovery stops at a torn record, but leaves it in front of the later records",
  "heartbeat-commit": "A heartbeat commits entries that the follower has not matched",
  "unsynced-append": "A follower acknowledges entries before it syncs them",
  "late-sync": "A follower syncs entries right after it has acknowledged them",
  "unsynced-leader": "A leader counts its own entries before it syncs them",
  "unsynced-vote": "A node votes before it syncs the vote",
  "reused-index": "A deposed leader acknowledges a write when another entry commits at its index",
  "lost-truncation": "A restart brings back entries that a leader had overwritten",
  "stale-quorum": "A heartbeat that was sent before a read confirms the leadership for that read",
};

const ELECTION_TIMEOUT_MS = Number(Deno.env.get("ELECTION_MS") ?? 400);
const HEARTBEAT_MS = Math.min(100, ELECTION_TIMEOUT_MS / 5);
const HOST = Deno.env.get("LISTEN_HOST") ?? "127.0.0.1";
const HIDES_LEADER = Deno.env.has("HIDES_LEADER");
const RPC_TIMEOUT_MS = 500;
/** Nothing waits for a heartbeat, so its reply may come much later. */
const HEARTBEAT_TIMEOUT_MS = 5000;
const REQUEST_TIMEOUT_MS = 1500;
const BATCH_ENTRIES_MAX = 64;

interface Entry {
  readonly term: number;
  /** Undefined in the empty entry with which a leader starts its term. */
  readonly key?: string;
  readonly value?: unknown;
}

type Message =
  | { type: "vote"; lastIndex: number; lastTerm: number }
  | { type: "append"; prevIndex: number; prevTerm: number; entries: Entry[]; commit: number }
  | { type: "heartbeat"; commit: number };

interface Reply {
  readonly term: number;
  readonly ok: boolean;
  /** The index from which a rejected append should be retried. */
  readonly retryIndex?: number;
}

/** A leader's view of one follower. */
interface Progress {
  next: number;
  match: number;
  /** The last read that the follower has confirmed. */
  confirmedRead: number;
  isAppending: boolean;
  heartbeatsInFlight: number;
}

const [port, self, namedPeers, dataDir, bug = "none"] = Deno.args;
// A copy of this file alone runs with every bug but those of the matrix.
const matrix = bug === "none" || bug in BUGS
  ? undefined
  : await import("../matrix/service_bugs.ts");
if (matrix && !(bug in matrix.SERVICE_BUGS)) throw new Error(`Unknown bug ${bug}`);
const has = (name: keyof typeof BUGS) => bug === name;
/** Delay of a lazy sync. No power cut can follow a vote as closely as it can follow a reply. */
const lazySyncMs = has("unsynced-vote") ? 1000 : has("late-sync") ? 0 : 30;
const peers = new Map(namedPeers.split(",").map((pair) => pair.split("=") as [string, string]));
const majority = Math.floor((peers.size + 1) / 2) + 1;

const log: Entry[] = [{ term: 0 }];
const values = new Map<string, unknown>();
const progress = new Map<string, Progress>();
/** Requests that wait for a condition. Each returns true once it is decided. */
const waiters = new Set<() => boolean>();
let [term, commit, lastRead, inheritedIndex, electionAtMs] = [0, 0, 0, 0, 0];
let vote: string | undefined;
let leader: string | undefined;
let lazySync;

const lastIndex = () => log.length - 1;
const file = openSync(`${dataDir}/log`, "a");

function recover() {
  const data = readFileSync(`${dataDir}/log`);
  const whole = data.subarray(0, data.lastIndexOf("\n") + 1);
  for (const line of whole.toString().split("\n").slice(0, has("lost-write") ? -10 : undefined)) {
    let record;
    try {
      record = JSON.parse(line);
    } catch {
      break;
    }
    if (record.index === undefined) ({ term, vote } = record);
    else if (!has("lost-truncation") || record.index === log.length) {
      log.splice(record.index, Infinity, record.entry);
    }
  }
  // A torn write was never acknowledged.
  if (!has("torn-tail")) ftruncateSync(file, whole.length);
  // The sync covers what the last process had only written.
  fsyncSync(file);
  fsyncSync(openSync(dataDir, "r"));
}

function sync(isLazy: boolean) {
  if (isLazy) lazySync ??= setTimeout(() => sync(false), lazySyncMs);
  else {
    fdatasyncSync(file);
    lazySync = undefined;
  }
}

function saveVote() {
  appendFileSync(file, `${JSON.stringify(has("forgotten-vote") ? { term } : { term, vote })}\n`);
  sync(has("unsynced-vote"));
}

function saveEntries(first: number, entries: readonly Entry[]) {
  log.splice(first, Infinity, ...entries);
  const lines = entries.map((entry, i) => `${JSON.stringify({ index: first + i, entry })}\n`);
  appendFileSync(file, lines.join(""));
  sync(leader === self ? has("unsynced-leader") : has("unsynced-append") || has("late-sync"));
}

function notify() {
  for (const waiter of waiters) if (waiter()) waiters.delete(waiter);
}

/** Resolves to whether `condition` became true in time. */
function waitFor(condition: () => boolean): Promise<boolean> {
  return new Promise((resolve) => {
    const endMs = performance.now() + REQUEST_TIMEOUT_MS;
    waiters.add(() => {
      const isMet = condition();
      if (!isMet && performance.now() < endMs) return false;
      resolve(isMet);
      return true;
    });
  });
}

function commitUpTo(index: number) {
  while (commit < Math.min(index, lastIndex())) {
    const { key, value } = log[++commit];
    if (key !== undefined) values.set(key, value);
  }
  notify();
}

function resetElectionTimer() {
  electionAtMs = performance.now() + ELECTION_TIMEOUT_MS * (1 + Math.random());
}

function observeTerm(seen: number) {
  if (seen <= term) return;
  if (leader === self) resetElectionTimer();
  [term, vote, leader] = [seen, undefined, undefined];
  saveVote();
}

/** Returns the reply, or undefined if there was none or the term has since changed. */
async function send(peer: string, message: Message): Promise<Reply | undefined> {
  const sentTerm = term;
  const reply: Reply | undefined = await fetch(`http://${peers.get(peer)}/raft`, {
    method: "POST",
    body: JSON.stringify({ ...message, term, from: self }),
    signal: AbortSignal.timeout(
      message.type === "heartbeat" ? HEARTBEAT_TIMEOUT_MS : RPC_TIMEOUT_MS,
    ),
  }).then((response) => response.json()).catch(() => undefined);
  observeTerm(reply?.term ?? 0);
  return term === sentTerm ? reply : undefined;
}

function receive(message: Message & { term: number; from: string }): Omit<Reply, "term"> {
  observeTerm(message.term);
  if (message.term < term) return { ok: false };
  if (message.type === "vote") {
    const lead = message.lastTerm - log[lastIndex()].term || message.lastIndex - lastIndex();
    const isBehind = lead < 0 && !has("unchecked-vote");
    if (isBehind || (vote ?? message.from) !== message.from) return { ok: false };
    vote = message.from;
    saveVote();
    resetElectionTimer();
    return { ok: true };
  }
  leader = message.from;
  resetElectionTimer();
  if (message.type === "heartbeat") {
    commitUpTo(message.commit);
    return { ok: true };
  }
  const { prevIndex, prevTerm, entries } = message;
  if (log[prevIndex]?.term !== prevTerm) {
    const conflict = log.findIndex((entry) => entry.term === log[prevIndex]?.term);
    return { ok: false, retryIndex: conflict < 0 ? log.length : conflict };
  }
  const fresh = entries.findIndex((entry, i) => log[prevIndex + 1 + i]?.term !== entry.term);
  if (fresh >= 0) saveEntries(prevIndex + 1 + fresh, entries.slice(fresh));
  commitUpTo(Math.min(message.commit, prevIndex + entries.length));
  return { ok: true };
}

function campaign() {
  [term, vote, leader] = [term + 1, self, undefined];
  saveVote();
  resetElectionTimer();
  let votes = 1;
  const request = { type: "vote", lastIndex: lastIndex(), lastTerm: log.at(-1)!.term } as const;
  for (const peer of peers.keys()) {
    send(peer, request).then((reply) => reply?.ok && ++votes === majority && lead());
  }
}

function lead() {
  [leader, inheritedIndex] = [self, lastIndex()];
  if (!has("old-term-commit")) saveEntries(log.length, [{ term }]);
  for (const peer of peers.keys()) {
    const idle = { isAppending: false, heartbeatsInFlight: 0 };
    progress.set(peer, { next: Math.max(1, lastIndex()), match: 0, confirmedRead: 0, ...idle });
    replicate(peer);
    sendHeartbeat(peer);
  }
}

async function replicate(peer: string) {
  const follower = progress.get(peer)!;
  if (leader !== self || follower.isAppending || follower.match >= lastIndex()) return;
  const prevIndex = follower.next - 1;
  const entries = log.slice(follower.next, follower.next + BATCH_ENTRIES_MAX);
  const prevTerm = log[prevIndex].term;
  follower.isAppending = true;
  const reply = await send(peer, { type: "append", prevIndex, prevTerm, entries, commit });
  follower.isAppending = false;
  if (reply === undefined) return;
  if (reply.ok) follower.match = prevIndex + entries.length;
  follower.next = reply.retryIndex ?? follower.match + 1;
  const matches = [...progress.values()].map(({ match }) => match).sort((a, b) => b - a);
  const replicated = matches[majority - 2];
  const countsOldTerms = has("old-term-commit") || has("old-batch-commit");
  if (log[replicated]?.term === term || countsOldTerms) commitUpTo(replicated);
  replicate(peer);
}

async function sendHeartbeat(peer: string) {
  const [follower, read] = [progress.get(peer)!, lastRead];
  const safe = has("heartbeat-commit") ? commit : Math.min(commit, follower.match);
  follower.heartbeatsInFlight++;
  const reply = await send(peer, { type: "heartbeat", commit: safe });
  follower.heartbeatsInFlight--;
  if (!reply?.ok) return;
  follower.confirmedRead = Math.max(follower.confirmedRead, has("stale-quorum") ? lastRead : read);
  notify();
  if (leader === self && follower.confirmedRead < lastRead) confirmReads(peer);
}

/** Sends a heartbeat immediately. If one is in flight, the reads share the next. */
function confirmReads(peer: string) {
  if (progress.get(peer)!.heartbeatsInFlight === 0) sendHeartbeat(peer);
}

function respond(status: number, body: unknown = {}) {
  return Response.json(body, { status });
}

/** Serves a read with the ReadIndex protocol. */
async function read(key: string): Promise<Response> {
  const [readTerm, id] = [term, ++lastRead];
  const isCaughtUp = () =>
    has("early-read") || commit >= inheritedIndex + (has("old-term-commit") ? 0 : 1);
  const isConfirmed = () =>
    has("deposed-read") ||
    [...progress.values()].filter(({ confirmedRead }) => confirmedRead >= id).length >=
      majority - 1;
  for (const peer of peers.keys()) confirmReads(peer);
  const isDecided = await waitFor(() => term !== readTerm || isCaughtUp() && isConfirmed());
  if (!isDecided || term !== readTerm) return respond(503);
  return values.has(key) ? respond(200, { value: values.get(key) }) : respond(404);
}

async function write(key: string, value: unknown): Promise<Response> {
  const [entry, index] = [{ term, key, value }, log.length];
  saveEntries(index, [entry]);
  for (const peer of peers.keys()) replicate(peer);
  const isCommitted = await waitFor(() => commit >= index);
  return respond(isCommitted && (log[index] === entry || has("reused-index")) ? 200 : 504);
}

/** `fetch` repeats a request if a pooled connection is reset, although it may have been applied. */
const unpooled = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });

async function forward(method: string, path: string, body: string): Promise<Response> {
  try {
    const response = await fetch(`http://${peers.get(leader!)}${path}?forwarded`, {
      method,
      ...method === "PUT" && { body },
      signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
      client: unpooled,
    });
    return respond(response.status, await response.json());
  } catch {
    return respond(504);
  }
}

async function serve(request: Request): Promise<Response> {
  const [{ method }, { pathname, search }] = [request, new URL(request.url)];
  const body = await request.text();
  if (pathname === "/raft") return respond(200, { ...receive(JSON.parse(body)), term });
  if (pathname === "/leader" && !HIDES_LEADER) {
    return respond(200, { leader: leader ?? null, term });
  }
  if (!/^\/key\/[^/]+$/.test(pathname) || !["GET", "PUT"].includes(method)) return respond(404);
  if (leader === self) return method === "GET" ? read(pathname) : write(pathname, JSON.parse(body));
  if (leader === undefined || search === "?forwarded") return respond(503);
  return forward(method, pathname, body);
}

recover();
resetElectionTimer();
setInterval(() => {
  if (leader !== self) return;
  for (const peer of peers.keys()) {
    sendHeartbeat(peer);
    replicate(peer);
  }
}, HEARTBEAT_MS);
setInterval(() => {
  notify();
  if (leader !== self && performance.now() > electionAtMs) campaign();
}, HEARTBEAT_MS / 4);
const isLast = [...peers.keys()].every((peer) => peer < self);
Deno.serve(
  { hostname: HOST, port: Number(port), onError: () => respond(504) },
  matrix?.withServiceBug(serve, bug, { dataDir, isLast }) ?? serve,
);
