// Commands as they are tried: what each does to the records that its keys hold.

import type { Key } from "../../store/types.ts";
import { Basis, Unread } from "./basis.ts";
import type { Queued, Sight } from "../client.ts";
import type { Call, Command, Edit, Work } from "../commands/command.ts";
import { NO_LIST, type Reply } from "../protocol/reply.ts";
import type { Pacer } from "../scripts/pacer.ts";
import { DryRun, Impossible } from "./dry_run.ts";
import { checkReplySize, OverBudget, withBudget } from "../budget.ts";

/** What another node is told of a draft, to carry it out in this one's place (errands.ts). */
export interface Errand {
  readonly call: Call;
  /** What EXEC carries out, and the keys that must not have changed. */
  readonly queued?: readonly Queued[];
  readonly watched?: ReadonlyMap<Key, Sight>;
  /** Told of the words that mean the same later, if they are others by then. */
  noteWords?(words: readonly string[]): void;
}

/** One command, or several that are done in one step. */
export interface Draft {
  /** The keys that it is known to depend on; it may ask for others. */
  readonly keys: readonly Key[];
  /** For when it needs items of a long value that this node hasn't. */
  readonly errand?: Errand;
  /** May run several times, on other records each time. */
  tryOut(dryRun: DryRun): Reply;
}

/** A command that only looks at structures: what it reads goes with other reads. */
export function isReading({ flags, findsKeys }: Command): boolean {
  return flags.includes("readonly") && findsKeys !== true;
}

/** A command that depends on what keys hold. */
export type Drafting = Extract<
  Command,
  { revise: unknown } | { edit: unknown } | { draft: unknown }
>;

export function draftOfEdit(edit: Edit): Draft {
  return { keys: edit.keys, tryOut: (dryRun) => dryRun.edit(edit) };
}

/** For operations that are done together, each of which names a key. */
export function draftOfWork(work: Work): Draft {
  const { operations, requires } = work;
  return {
    keys: [
      ...requires?.keys() ?? [],
      ...operations.flatMap((one) => "key" in one ? [one.key] : []),
    ],
    tryOut: (dryRun) => dryRun.areUnchanged(requires) ? dryRun.run(work) : NO_LIST,
  };
}

/** What the command does to copies of records. Throws CommandError. */
export function draftOf(command: Drafting, call: Call): Draft | Promise<Draft> {
  if ("draft" in command) return command.draft(call);
  if ("edit" in command) return draftOfEdit(command.edit(call));
  const revision = command.revise(call);
  return { keys: revision.keys, tryOut: (dryRun) => dryRun.revise(revision) };
}

const NO_ROOM = { valueSizeBytesMax: 0, documentSizeBytesMax: Infinity };

/**
 * Returns the draft with a key that it depends on, if there is one. A script need not name its keys,
 * so it is run until it uses the first.
 */
export function located(draft: Draft, pacer: Pacer): Draft | Promise<Draft> {
  if (draft.keys.length > 0) return draft;
  return pacer.isPaused ? pacer.whenReady(() => locate(draft)) : locate(draft);
}

function locate(draft: Draft): Draft {
  try {
    withBudget(() => draft.tryOut(new DryRun(Basis.empty(), NO_ROOM)));
  } catch (error) {
    if (error instanceof Unread) return { ...draft, keys: error.keys };
    if (!(error instanceof Impossible || error instanceof OverBudget)) throw error;
  }
  return draft;
}

/** The reply to a draft that depends on no key. */
export function replyAlone(draft: Draft, pacer: Pacer): Promise<Reply> {
  return pacer.whenReady(() => runAlone(draft));
}

function runAlone(draft: Draft): Reply {
  const dryRun = new DryRun(Basis.empty(), NO_ROOM);
  try {
    const reply = withBudget(() => draft.tryOut(dryRun));
    checkReplySize(reply);
    dryRun.done(0);
    return reply;
  } catch (error) {
    if (error instanceof Impossible || error instanceof OverBudget) return error.reply;
    throw error;
  }
}
