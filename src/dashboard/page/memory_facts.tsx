/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Where a member's memory goes: its data, its overhead and the accounts of its ledger.

import {
  MEMORY_ACCOUNTS,
  type MemoryAccount,
  type MemoryUse,
} from "../../base/views/memory_accounts.ts";
import { bytes } from "../format.ts";
import { Fact } from "./partition_map.tsx";

const NAMES: Record<MemoryAccount, string> = {
  views: "Snapshot scans",
  backups: "Backups",
  responses: "Responses",
  uploads: "Uploads",
  log: "Log window",
  histories: "Watch histories",
  scripts: "Lua scripts",
};

export function MemoryFacts({ use }: { use: MemoryUse }) {
  return (
    <div>
      <p class="dim">Memory</p>
      <dl class="facts">
        <Fact name="Data" value={bytes(use.dataBytes)} />
        <Fact name="Overhead" value={bytes(use.overheadBytes)} />
        {MEMORY_ACCOUNTS.map((account) => (
          <Fact key={account} name={NAMES[account]} value={bytes(use.accounts[account])} />
        ))}
      </dl>
    </div>
  );
}
