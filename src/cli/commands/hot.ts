// Implements `kv hot`, which samples the cluster's traffic and lists the busiest keys.

import type { Command } from "commander";
import type { Context, Run } from "../context.ts";
import { formatCount, keyDocument, keyText, parseDuration, tableLines } from "../format.ts";
import { parsePositive } from "../options.ts";

interface HotOptions {
  readonly duration: string;
  readonly limit: number;
}

export function addHotCommand(program: Command, run: Run): void {
  program.command("hot").summary("find the busiest keys")
    .description(
      "Samples the reads and writes on all members, and lists the busiest keys. Needs the roles admin and read, for all keys.",
    )
    .option("--duration <duration>", "time to sample, at most 30s", "5s")
    .option("--limit <n>", "number of keys, at most 100", parsePositive, 10)
    .action(run(listHotKeys));
}

async function listHotKeys(context: Context, _: string[], options: HotOptions): Promise<void> {
  const durationMs = Math.round(parseDuration(options.duration));
  const { keys, unknown } = await (await context.kv()).admin.hotKeys({
    durationMs,
    limit: options.limit,
    timeoutMs: durationMs + context.timeoutMs,
  });
  if (unknown.length > 0) {
    context.note(`The load of ${unknown.join(", ")} is unknown: silent, busy or too old.`);
  }
  const rows = keys.map(({ key, truncated, partition, leader = "-", share, ...rates }) => ({
    key: keyText(key) + (truncated ? "…" : ""),
    partition,
    leader,
    "reads/s": Math.round(rates.readsPerSecond),
    "writes/s": Math.round(rates.writesPerSecond),
    share: `${(100 * share).toFixed(1)}%`,
  }));
  if (context.form() === "json") {
    for (const { key, ...rest } of keys) context.printJson({ ...keyDocument(key), ...rest });
  } else if (context.form() === "raw") {
    for (const row of rows) context.print(Object.values(row).join("\t"));
  } else if (rows.length === 0) context.note("No key was read or written.");
  else for (const line of tableLines(rows, formatCount)) context.print(line);
}
