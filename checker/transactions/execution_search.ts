// Exact test of serializability and snapshot isolation by depth-first search over the prefixes of
// an execution (Biswas and Enea, "On the Complexity of Checking Transactional Consistency", 2019).
// The problem is NP-complete, so the search has a budget.
//
// A transaction may start once the versions that it read are current and no open transaction writes
// one of its keys. It may commit once no transaction still has to read a version that it replaces.
// In a serial execution, it must commit as soon as it starts. Under these rules the future depends
// only on which transactions have started and committed, so each such state is visited once.

import { type Accesses, INITIAL } from "./accesses.ts";
import { NEVER } from "./columnar_history.ts";
import type { TimeOrder } from "./consistency.ts";

/** A class of executions: an isolation level, and the order that transactions must respect. */
export interface ExecutionKind {
  readonly isolation: "serial" | "snapshot";
  readonly order: TimeOrder;
}

/** Limits that consecutive searches share. */
export interface SearchBudget {
  stepsLeft: number;
  readonly isOver: () => boolean;
}

/** Limit on the estimated memory of the visited states. The search gives up when it is reached. */
const VISITED_BYTES_MAX = 256 * 1024 ** 2;
const VISITED_ENTRY_BYTES = 64;
/** Number of moves between readings of the clock. */
const CLOCK_INTERVAL = 256;

/** One value of one key. */
interface Version {
  /** Number of transactions that read this version and have not started. */
  readerCount: number;
}

interface Key {
  readonly initial: Version;
  readonly byWriter: Map<number, Version>;
  current: Version;
  /** Whether an open transaction writes this key. */
  isLocked: boolean;
}

type Access = readonly [key: Key, version: Version];

/** A transaction in the list of uncommitted transactions, which is sorted by invocation. */
interface Node {
  readonly rank: number;
  readonly call: number;
  readonly end: number;
  readonly reads: Access[];
  readonly writes: Access[];
  /** The previous transaction of the same process, if process order applies. */
  predecessor: Node | undefined;
  /** Whether committing it as early as possible can never prevent an execution. */
  isHarmless: boolean;
  status: "waiting" | "open" | "committed";
  previous: Node | undefined;
  next: Node | undefined;
}

/** A start, a commit, or both, with what is needed to undo it and to try the next alternative. */
interface Move {
  readonly node: Node;
  readonly starts: boolean;
  /** Versions that the commit replaced, or undefined if the transaction remains open. */
  readonly replaced: readonly Version[] | undefined;
  /** Earliest completion among the uncommitted transactions up to `node`. */
  readonly deadline: number;
  /** Highest rank of any transaction that has started. */
  readonly highest: number;
}

/**
 * Returns whether the transactions have an execution of this kind, or undefined if the budget ran
 * out. Reads from transactions that are not in the list are ignored, so every subset of a legal
 * history is legal.
 */
export function hasExecution(
  transactions: readonly Accesses[],
  { isolation, order }: ExecutionKind,
  budget: SearchBudget,
): boolean | undefined {
  budget.stepsLeft -= transactions.length;
  const head = buildList(transactions, order);
  const moves: Move[] = [];
  const deadEnds = new Set<string>();
  let visitedBytes = 0;
  const stateName = () => {
    const name = nameState(head, moves.at(-1)?.highest ?? 0);
    budget.stepsLeft -= name.length >> 2;
    return name;
  };
  let candidate = head.next;
  let deadline = NEVER;
  for (let turn = 0; head.next !== undefined; turn++) {
    if (budget.stepsLeft <= 0 || visitedBytes > VISITED_BYTES_MAX) return undefined;
    if (turn % CLOCK_INTERVAL === 0 && budget.isOver()) return undefined;
    let move: Move | undefined;
    for (; candidate !== undefined && move === undefined; candidate = candidate.next) {
      if (order === "realtime" && candidate.call > deadline) break;
      budget.stepsLeft--;
      deadline = Math.min(deadline, candidate.end);
      move = tryMove(candidate, isolation, deadline, moves.at(-1)?.highest ?? 0);
    }
    if (move !== undefined) {
      moves.push(move);
      candidate = deadEnds.size > 0 && deadEnds.has(stateName()) ? undefined : head.next;
      deadline = NEVER;
      continue;
    }
    const name = stateName();
    if (!deadEnds.has(name)) visitedBytes += VISITED_ENTRY_BYTES + name.length;
    deadEnds.add(name);
    const last = moves.pop();
    if (last === undefined) return false;
    undo(last);
    // If a move that cannot hurt leads to a dead end, so does every alternative.
    const wasForced = last.replaced !== undefined && (!last.starts || last.node.isHarmless);
    candidate = wasForced ? undefined : last.node.next;
    deadline = last.deadline;
  }
  return true;
}

/** Links the transactions in order of invocation and returns the list's sentinel. */
function buildList(transactions: readonly Accesses[], order: TimeOrder): Node {
  const keys = new Map<number, Key>();
  const keyOf = (name: number): Key => {
    let key = keys.get(name);
    if (key === undefined) {
      const initial = { readerCount: 0 };
      keys.set(name, key = { initial, byWriter: new Map(), current: initial, isLocked: false });
    }
    return key;
  };
  const head = newNode(0, 0, NEVER);
  const nodes = new Map<number, Node>();
  let tail = head;
  for (const { id, call, end, writes } of transactions.toSorted((a, b) => a.call - b.call)) {
    const node = newNode(tail.rank + 1, call, end);
    for (const name of writes) {
      const [key, version] = [keyOf(name), { readerCount: 0 }];
      key.byWriter.set(id, version);
      node.writes.push([key, version]);
    }
    nodes.set(id, node);
    node.previous = tail;
    tail = tail.next = node;
  }
  const lastOfProcess = new Map<number, Node>();
  for (const { id, process, end, reads } of transactions) {
    const node = nodes.get(id)!;
    for (const [name, source] of reads) {
      const key = keyOf(name);
      const version = source === INITIAL ? key.initial : key.byWriter.get(source);
      if (version === undefined) continue;
      version.readerCount++;
      node.reads.push([key, version]);
    }
    if (order !== "process") continue;
    node.predecessor = lastOfProcess.get(process);
    if (end !== NEVER) lastOfProcess.set(process, node);
  }
  for (const node of nodes.values()) {
    // An early write blocks the key's other writers until its readers have run. That costs nothing
    // if it has no readers, or if it must directly follow the current version anyway.
    const read = new Set(node.reads.map(([key]) => key));
    node.isHarmless = node.writes.every(([key, own]) => own.readerCount === 0 || read.has(key));
  }
  return head;
}

function newNode(rank: number, call: number, end: number): Node {
  return {
    rank,
    call,
    end,
    reads: [],
    writes: [],
    predecessor: undefined,
    isHarmless: false,
    status: "waiting",
    previous: undefined,
    next: undefined,
  };
}

/** Advances the transaction as far as possible. Returns undefined if it cannot advance. */
function tryMove(
  node: Node,
  isolation: ExecutionKind["isolation"],
  deadline: number,
  highestBefore: number,
): Move | undefined {
  const starts = node.status === "waiting";
  if (starts) {
    if (node.predecessor !== undefined && node.predecessor.status !== "committed") return undefined;
    for (const [key, version] of node.reads) if (key.current !== version) return undefined;
    for (const [key] of node.writes) if (key.isLocked) return undefined;
    setStarted(node, true);
  }
  const highest = Math.max(highestBefore, node.rank);
  if (node.writes.some(([key]) => key.current.readerCount > 0)) {
    if (!starts) return undefined;
    if (isolation === "snapshot") return { node, starts, replaced: undefined, deadline, highest };
    setStarted(node, false);
    return undefined;
  }
  const replaced = node.writes.map(([key]) => key.current);
  for (const [key, version] of node.writes) {
    key.current = version;
    key.isLocked = false;
  }
  node.status = "committed";
  node.previous!.next = node.next;
  if (node.next !== undefined) node.next.previous = node.previous;
  return { node, starts, replaced, deadline, highest };
}

function setStarted(node: Node, isStarted: boolean): void {
  node.status = isStarted ? "open" : "waiting";
  for (const [, version] of node.reads) version.readerCount += isStarted ? -1 : 1;
  for (const [key] of node.writes) key.isLocked = isStarted;
}

function undo({ node, starts, replaced }: Move): void {
  if (replaced !== undefined) {
    node.writes.forEach(([key], i) => {
      key.current = replaced[i]!;
      key.isLocked = true;
    });
    node.status = "open";
    node.previous!.next = node;
    if (node.next !== undefined) node.next.previous = node;
  }
  if (starts) setStarted(node, false);
}

/** Returns a unique name for the state: the uncommitted transactions up to rank `highest`. */
function nameState(head: Node, highest: number): string {
  const ranks = [highest];
  for (let node = head.next; node !== undefined && node.rank <= highest; node = node.next) {
    ranks.push(node.status === "open" ? -node.rank : node.rank);
  }
  return ranks.join();
}
