// The modules that only some commands need. They load on first use, to keep startup fast.

function once<T>(load: () => Promise<T>): () => Promise<T> {
  let loading: Promise<T> | undefined;
  return () => loading ??= load();
}

/** The loader of each module. After its first call has resolved, a loader performs no I/O. */
export const load = {
  agent: once(() => import("./repository/agent.ts")),
  backup: once(() => import("./backup/backup.ts")),
  csv: once(() => import("./import/csv.ts")),
  follow: once(() => import("./follow/follow.ts")),
  history: once(() => import("./history/history.ts")),
  listing: once(() => import("./repository/listing.ts")),
  prune: once(() => import("./repository/prune.ts")),
  recover: once(() => import("./backup/recover.ts")),
  restore: once(() => import("./backup/restore.ts")),
  verify: once(() => import("./backup/verify.ts")),
};
