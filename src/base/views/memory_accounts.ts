// The accounts of a node's memory ledger, as its metrics, its report and the dashboard show them.

/** The users of memory beside a node's data that can each hold much of it. */
export const MEMORY_ACCOUNTS = [
  "views",
  "backups",
  "responses",
  "uploads",
  "log",
  "histories",
  "scripts",
] as const;

export type MemoryAccount = typeof MEMORY_ACCOUNTS[number];

/** The bytes that each account holds or has reserved. */
export type MemoryBalances = Readonly<Record<MemoryAccount, number>>;

/** Where a node's memory goes. */
export interface MemoryUse {
  /** Memory of the stores, without their watch histories. */
  readonly dataBytes: number;
  /** Memory that the process lastingly needs beside its data and its accounts. */
  readonly overheadBytes: number;
  readonly accounts: MemoryBalances;
}
