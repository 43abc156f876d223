// Deterministic in-process Raft cluster for tests, with in-memory storage and a network that drops
// messages according to a filter. Time advances only through `tick`.

import { assert } from "@std/assert";
import {
  type ConfState,
  decodeConfChange,
  decodeConfChangeV2,
  type Entry,
  EntryType,
  MemoryStorage,
  type Message,
  MessageType,
  newMessage,
  NO_DATA,
  type RaftConfig,
  RawNode,
  type ReadState,
  type Ready,
  Role,
} from "../../src/raft/mod.ts";

export const ELECTION_TICKS = 10;

export type Options = Partial<Omit<RaftConfig, "id" | "storage">>;

export function confState(voters: number[], learners: number[] = []): ConfState {
  return { voters, learners, votersOutgoing: [], learnersNext: [], autoLeave: false };
}

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function text(data: Uint8Array): string {
  return new TextDecoder().decode(data);
}

export function entry(term: number, index: number, data = ""): Entry {
  return { term, index, type: EntryType.Normal, data: bytes(data) };
}

/** Creates a message with the given fields. */
export function message(
  type: MessageType,
  to: number,
  from: number,
  fields: Partial<Message> = {},
): Message {
  return Object.assign(newMessage(type, to, from), fields);
}

/** Creates a bootstrapped storage whose log starts after a snapshot at index 1, term 1. */
export function newStorage(state: ConfState, entries: Entry[] = [], term = 1): MemoryStorage {
  const storage = new MemoryStorage();
  storage.applySnapshot({ data: NO_DATA, metadata: { index: 1, term: 1, confState: state } });
  storage.append(entries);
  storage.setHardState({ term, vote: 0, commit: 1 });
  return storage;
}

/** Creates a replica on `storage`, with everything up to the snapshot applied. */
export function newNode(id: number, storage: MemoryStorage, options: Options = {}): RawNode {
  return new RawNode({
    random: () => 0,
    electionTicks: ELECTION_TICKS,
    heartbeatTicks: 1,
    maxInflightMessages: 256,
    ...options,
    id,
    storage,
  });
}

/** A replica and the entries that it has applied. */
export class Member {
  readonly id: number;
  readonly storage: MemoryStorage;
  readonly raw: RawNode;
  readonly applied: Entry[] = [];
  readonly reads: ReadState[] = [];

  constructor(id: number, storage: MemoryStorage, options: Options = {}) {
    this.id = id;
    this.storage = storage;
    this.raw = newNode(id, storage, options);
  }

  /** Processes one `Ready` and returns the messages to send. */
  process(): readonly Message[] {
    const ready = this.raw.ready();
    this.persist(ready);
    this.apply(ready.committedEntries);
    this.reads.push(...ready.readStates);
    this.raw.advance();
    return ready.messages;
  }

  persist(ready: Ready): void {
    if (ready.hardState !== null) this.storage.setHardState(ready.hardState);
    if (ready.snapshot !== null) this.storage.applySnapshot(ready.snapshot);
    this.storage.append(ready.entries);
  }

  apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.applied.push(entry);
      if (entry.type === EntryType.ConfChange) {
        this.raw.applyConfChange(decodeConfChange(entry.data), entry.index);
      } else if (entry.type === EntryType.ConfChangeV2) {
        this.raw.applyConfChange(decodeConfChangeV2(entry.data), entry.index);
      }
    }
  }

  /** Processes `Ready` values until none is left, and returns all messages. */
  drain(): Message[] {
    const messages: Message[] = [];
    while (this.raw.hasReady()) messages.push(...this.process());
    return messages;
  }

  /** Returns the data of the non-empty normal entries applied so far. */
  appliedText(): string[] {
    return this.applied.filter((e) => e.type === EntryType.Normal && e.data.length > 0)
      .map((e) => text(e.data));
  }

  /** Returns the term of each stored entry. */
  terms(): number[] {
    const terms: number[] = [];
    for (let i = this.storage.firstIndex(); i <= this.storage.lastIndex(); i++) {
      terms.push(this.storage.term(i));
    }
    return terms;
  }
}

export class Cluster {
  readonly members = new Map<number, Member>();
  /** Message filter. A message is dropped if it returns false. */
  filter: (message: Message) => boolean = () => true;

  constructor(voters: number[], options: Options = {}, learners: number[] = []) {
    for (const id of [...voters, ...learners]) {
      this.add(id, newStorage(confState(voters, learners)), options);
    }
  }

  add(id: number, storage: MemoryStorage, options: Options = {}): Member {
    const member = new Member(id, storage, options);
    this.members.set(id, member);
    return member;
  }

  get(id: number): Member {
    const member = this.members.get(id);
    assert(member !== undefined, `no member ${id}`);
    return member;
  }

  raw(id: number): RawNode {
    return this.get(id).raw;
  }

  /** Partitions these replicas from the rest of the cluster, but not from each other. */
  isolate(...ids: number[]): void {
    this.filter = (m) => ids.includes(m.from) === ids.includes(m.to);
  }

  heal(): void {
    this.filter = () => true;
  }

  /** Processes `Ready` values and delivers messages until the cluster is idle. */
  pump(): void {
    for (let work = true; work;) {
      work = false;
      for (const member of [...this.members.values()]) {
        if (!member.raw.hasReady()) continue;
        work = true;
        for (const m of member.process()) {
          if (this.filter(m)) this.members.get(m.to)?.raw.step(m);
        }
      }
    }
  }

  tick(id: number, count = 1): void {
    for (let i = 0; i < count; i++) {
      this.raw(id).tick();
      this.pump();
    }
  }

  /** Makes `id` campaign and asserts that it wins. */
  elect(id: number): Member {
    this.raw(id).campaign();
    this.pump();
    assert(this.raw(id).role === Role.Leader, `${id} did not become leader`);
    return this.get(id);
  }

  propose(id: number, data: string): void {
    const result = this.raw(id).propose(bytes(data));
    assert(result.kind === "appended" || result.kind === "forwarded", `${data}: ${result.kind}`);
  }

  /** Returns the IDs of the replicas in the leader role. */
  leaders(): number[] {
    return [...this.members.values()].filter((m) => m.raw.role === Role.Leader).map((m) => m.id);
  }
}
