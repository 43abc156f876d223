// Keyspace notifications on the channels `__keyspace@0__:KEY` and `__keyevent@0__:EVENT`. They are
// read from the watch history, in which each change has its events (`redis_data/events.ts`).

import type { Clock } from "../../platform/ports.ts";
import type { Key, WatchEvent } from "../../store/types.ts";
import type { ChangeFeed } from "./change_feed.ts";
import { NOTIFICATION_PREFIX } from "./channel_access.ts";
import type { Channels } from "./channels.ts";
import type { SubscriptionKind } from "../client.ts";
import { splitDatabaseKey } from "../../redis_data/databases.ts";
import { literalPrefix } from "../glob.ts";
import { EVENT_CLASSES, type KeyEvent, listEvents } from "../../redis_data/events.ts";

/** Event classes that `A` stands for, in Redis's order. `REST` has the remaining flags. */
const CLASSES = "g$lshzxetd";
const REST = "nKEm";
const REMOVALS = { delete: "del", expire: "expired" } as const;

/**
 * Normalizes a `notify-keyspace-events` value as Redis does. Returns undefined if a flag is
 * unknown.
 */
export function parseEventFlags(text: string): string | undefined {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(text)) return undefined;
  const has = (flag: string) => text.includes(flag) || CLASSES.includes(flag) && text.includes("A");
  const all = [...CLASSES].every(has);
  return (all ? "A" : [...CLASSES].filter(has).join("")) + [...REST].filter(has).join("");
}

/**
 * Returns whether a name explicitly targets notification channels, unlike a broad pattern such as
 * `*`.
 */
function targetsNotifications(name: string): boolean {
  return name.startsWith(NOTIFICATION_PREFIX);
}

/** The cluster-wide setting, merged by last-writer-wins on wall-clock time. */
interface Setting {
  readonly flags: string;
  readonly atMs: number;
}

export class Notifications {
  readonly #changes: ChangeFeed;
  readonly #channels: Channels;
  readonly #clock: Clock;
  readonly #leads: (key: Key) => boolean;
  #setting: Setting = { flags: "", atMs: 0 };
  /**
   * Number of subscribed names that explicitly target notifications, and of broader patterns that
   * may match.
   */
  readonly #audiences = { meant: 0, others: 0 };
  #following: Promise<void> | undefined;
  /** The keys that the current revision has created. A second write of one looks like the first. */
  readonly #created = new Set<Key>();

  /** @param leads returns whether this node leads the partition of a key */
  constructor(
    changes: ChangeFeed,
    channels: Channels,
    clock: Clock,
    leads: (key: Key) => boolean = () => true,
  ) {
    this.#leads = leads;
    this.#changes = changes;
    this.#channels = channels;
    this.#clock = clock;
    channels.onAudience = (how, name, change) => this.#count(how, name, change);
    channels.peers.on("exchange", ({ exchange }: { exchange: Setting }) => this.#adopt(exchange));
  }

  /** Normalized flags. Even if they are empty, explicit subscribers receive notifications. */
  get flags(): string {
    return this.#setting.flags;
  }

  set(flags: string): void {
    this.#setting = { flags, atMs: this.#clock.wallMs() };
    this.#review();
    void this.#channels.peers.ask({ exchange: this.#setting });
  }

  #adopt(setting: Setting): Setting {
    if (setting.atMs > this.#setting.atMs) {
      this.#setting = setting;
      this.#review();
    }
    return this.#setting;
  }

  /**
   * Promise that resolves once current subscribers will receive every change; undefined if no feed
   * is needed.
   */
  get ready(): Promise<void> | undefined {
    return this.#following;
  }

  #count(how: SubscriptionKind, name: string, change: 1 | -1): void {
    if (how === "shard") return;
    const start = how === "pattern" ? literalPrefix(name) : name;
    if (targetsNotifications(start)) this.#audiences.meant += change;
    else if (how === "pattern" && NOTIFICATION_PREFIX.startsWith(start)) {
      this.#audiences.others += change;
    } else return;
    this.#review();
  }

  #review(): void {
    const { meant, others } = this.#audiences;
    const isNeeded = meant > 0 || others > 0 && this.flags !== "";
    if (isNeeded && this.#following === undefined) {
      this.#following = this.#begin();
    } else if (!isNeeded && this.#following !== undefined) {
      this.#following = undefined;
      this.#changes.forget(this);
    }
  }

  async #begin(): Promise<void> {
    for (const setting of await this.#channels.peers.ask<Setting>({ exchange: this.#setting })) {
      this.#adopt(setting);
    }
    // The last subscriber may have left meanwhile.
    if (this.#following !== undefined) await this.#changes.follow(this);
  }

  missed(): void {
    // Pub/Sub delivery is at most once, so missed notifications are dropped.
  }

  changed(change: WatchEvent): void {
    const { key, kind, evicted, contentType, revision, createRevision, redisEvents } = change;
    if (change.subIndex === 0) this.#created.clear();
    const isCreated = createRevision === revision && !this.#created.has(key);
    if (isCreated) this.#created.add(key);
    else if (kind !== "put") this.#created.delete(key);
    const removal = evicted ? "evicted" : kind === "put" ? undefined : REMOVALS[kind];
    const hasExpiry = change.expiresAtMs !== undefined;
    const summary = { key, removal, contentType, isCreated, hasExpiry, redisEvents } as const;
    for (const event of listEvents(summary)) this.#notify(event);
  }

  #notify({ key, name: event }: KeyEvent): void {
    const eventClass = EVENT_CLASSES[event];
    const { database, name } = splitDatabaseKey(key);
    const { flags } = this;
    const isOn = flags !== "";
    const isAmongAll = CLASSES.includes(eventClass);
    const isWanted = flags.includes(eventClass) || isAmongAll && (!isOn || flags.includes("A"));
    if (!isWanted) return;
    const isMeant = isOn ? undefined : targetsNotifications;
    const isLeader = this.#leads(key);
    const report = (channel: string, message: string) =>
      this.#channels.notify(key, channel, message, isMeant, isLeader);
    if (!isOn || flags.includes("K")) report(`__keyspace@${database}__:${name}`, event);
    if (!isOn || flags.includes("E")) report(`__keyevent@${database}__:${event}`, name);
  }
}
