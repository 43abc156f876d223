// The state machine of a prefix's synchronization. `prefix_sync.ts` acts on the phase, and reports
// each outcome as an event.
//
//   loading ──────┐                  ┌─> memory-full ──> loading
//                 ├─> current <─┐    │
//   catching-up ──┘      └──> catching-up
//                                    └─> disk-full ──> catching-up
//
// A load can overflow in the same two ways. From every phase, lost history leads to a load.

import type { Draft } from "./draft.ts";
import type { Overflow } from "./overflow.ts";

export type SyncState =
  /** The published contents, if there are any, cannot be followed. */
  | { readonly phase: "loading"; readonly draft?: Draft }
  /** Home may have further changes, so a poll does not wait. */
  | { readonly phase: "catching-up"; readonly draft?: Draft }
  /** The last poll has brought every change, so the next one may wait. */
  | { readonly phase: "current"; readonly draft?: undefined }
  /** The draft was too large. Polls only look for signs that the prefix fits again. */
  | { readonly phase: "memory-full"; readonly draft?: undefined; readonly overflow: Overflow }
  /** The draft follows home in memory, until the disk takes it. */
  | { readonly phase: "disk-full"; readonly draft: Draft; readonly storeAtMs: number };

export type SyncEvent =
  | { readonly kind: "draft-started"; readonly draft: Draft }
  | { readonly kind: "published"; readonly isCurrent: boolean }
  | { readonly kind: "request-failed" }
  /** The draft needs a partition that home cannot read, and would hold back all others. */
  | { readonly kind: "draft-stuck" }
  | { readonly kind: "history-lost" }
  | { readonly kind: "overflowed"; readonly overflow: Overflow }
  | { readonly kind: "may-fit" }
  | { readonly kind: "store-failed"; readonly draft: Draft; readonly storeAtMs: number };

export function transition(state: SyncState, event: SyncEvent): SyncState {
  switch (event.kind) {
    case "draft-started":
      return { phase: event.draft.isLoad ? "loading" : "catching-up", draft: event.draft };
    case "published":
      return { phase: event.isCurrent ? "current" : "catching-up" };
    case "request-failed":
      return state.phase === "current" ? { phase: "catching-up" } : state;
    case "draft-stuck":
      return { phase: "catching-up" };
    case "history-lost":
    case "may-fit":
      return { phase: "loading" };
    case "overflowed":
      return { phase: "memory-full", overflow: event.overflow };
    case "store-failed":
      return { phase: "disk-full", draft: event.draft, storeAtMs: event.storeAtMs };
  }
}
