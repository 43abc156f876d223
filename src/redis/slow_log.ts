// The log of a node's slow Redis commands, for SLOWLOG. Entries contain keys and values, so a token
// sees only its own, unless it is an administrator that may read everything. Arguments that can be
// passwords are never stored.

import { covers, type Principal } from "../auth/mod.ts";
import { copyString } from "../base/bytes.ts";
import { REDIS_SLOW_LOG_ENTRIES_MAX } from "../base/limits.ts";

/** Number of arguments and length of an argument beyond which Redis abbreviates an entry. */
const SHOWN_WORDS = 32;
const SHOWN_LENGTH = 128;
/** Commands whose arguments can contain a password. */
const MAY_HAVE_PASSWORD = /^(?:auth$|hello$|debug$|config\|set$|acl\||sentinel\|)/;

interface SlowCommand {
  /** The command's name in the command table. */
  readonly name: string;
  /** The request as it was received. */
  readonly words: readonly string[];
  /** The sender's principal when the command started. */
  readonly principal: Principal | undefined;
  readonly wallMs: number;
  readonly durationUs: number;
  readonly address: string;
  readonly clientName: string;
}

type Entry = SlowCommand & { readonly id: number };

/** Hides the arguments of a request if they can contain a password. */
export function redactSecrets(name: string, words: readonly string[]): readonly string[] {
  if (!MAY_HAVE_PASSWORD.test(name)) return words;
  const openCount = name.split("|").length;
  return words.map((word, i) => i < openCount ? word : "(redacted)");
}

function abbreviate({ name, words }: SlowCommand): string[] {
  const count = words.length > SHOWN_WORDS ? SHOWN_WORDS - 1 : words.length;

  const shown = redactSecrets(name, words.slice(0, count)).map((word) => {
    const rest = word.length > SHOWN_LENGTH ? `... (${word.length - SHOWN_LENGTH} more bytes)` : "";
    return copyString(word.slice(0, SHOWN_LENGTH)) + rest;
  });
  return count < words.length ? [...shown, `... (${words.length - count} more arguments)`] : shown;
}

/** Returns whether `viewer` may see others' commands. It is undefined if no token is needed. */
export function seesAllCommands(viewer: Principal | undefined): boolean {
  if (viewer === undefined) return true;
  const { roles, prefixes } = viewer;
  return roles.has("admin") && roles.has("read") && prefixes === undefined;
}

function maySee(viewer: Principal | undefined, { principal }: Entry): boolean {
  return seesAllCommands(viewer) || principal?.name === viewer!.name && covers(viewer, principal);
}

export class SlowLog {
  /** Duration from which a command is logged. A negative value disables the log. */
  thresholdUs = 10_000;
  #lengthMax = 128;
  /** The entries, oldest first. */
  #entries: Entry[] = [];
  #nextId = 0;

  settings(): Record<string, number> {
    return { "slowlog-log-slower-than": this.thresholdUs, "slowlog-max-len": this.#lengthMax };
  }

  /** Changes a setting. Returns false if the name is unknown or the value is out of range. */
  set(name: string, text: string): boolean {
    const value = /^-?\d{1,15}$/.test(text) ? Number(text) : NaN;
    if (name === "slowlog-log-slower-than" && value >= -1) this.thresholdUs = value;
    else if (name === "slowlog-max-len" && value >= 0) {
      this.#lengthMax = Math.min(value, REDIS_SLOW_LOG_ENTRIES_MAX);
      this.#entries.splice(0, this.#entries.length - this.#lengthMax);
    } else return false;
    return true;
  }

  add(command: SlowCommand): void {
    const clientName = copyString(command.clientName.slice(0, SHOWN_LENGTH));
    this.#entries.push({ ...command, words: abbreviate(command), clientName, id: this.#nextId++ });
    if (this.#entries.length > this.#lengthMax) this.#entries.shift();
  }

  /** Returns the entries that `viewer` may see, newest first. */
  list(viewer: Principal | undefined): Entry[] {
    return this.#entries.filter((entry) => maySee(viewer, entry)).reverse();
  }

  /** Deletes the entries that `viewer` may see. */
  reset(viewer: Principal | undefined): void {
    this.#entries = this.#entries.filter((entry) => !maySee(viewer, entry));
  }
}
