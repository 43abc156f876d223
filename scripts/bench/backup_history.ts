// Measures the time and peak memory of `kv verify` and `kv restore` for recordings of different
// lengths that end with the same keys. Linux only.
//
// The files are generated directly. A tenth of the changes overwrite the live keys, so that their
// last writes are spread over the recording. The others create and delete short-lived keys.
//
//   deno task bench backup-history [--changes 2000000,20000000] [--keys 100000]

import { fileURLToPath } from "node:url";
import {
  BACKUP_FORMAT_VERSION,
  BlockType,
  ContentSum,
  encodeMetadata,
  writeChanges,
} from "../../src/backup/mod.ts";
import { BytesWriter } from "../../src/base/codec.ts";
import { BackupWriter } from "../../src/cli/backup/file.ts";
import type { WatchEvent } from "../../src/store/types.ts";
import { WHOLE_REVISION } from "../../src/store/watch_position.ts";
import { cpuMs, peakResidentBytes, TestCluster } from "../support/cluster.ts";
import { checkoutFlags } from "../support/lock_file.ts";
import { readFlags } from "./support/flags.ts";
import { printTable } from "./support/report.ts";

const CLI = fileURLToPath(new URL("../../src/cli/main.ts", import.meta.url));
const MIB = 1024 * 1024;
const PARTITION = 1;
const BLOCK_CHANGES = 2000;
/** Number of short-lived keys that exist at a time. */
const BACKLOG = 1000;
const SAMPLE_INTERVAL_MS = 50;

function* generateEvents(count: number, keyCount: number): Generator<WatchEvent, void> {
  const nameJob = (number: number) => `session/${String(number).padStart(24, "0")}`;
  let [created, deleted, updated] = [0, 0, 0];
  for (let revision = 1; revision <= count; revision++) {
    const put = (key: string): WatchEvent => {
      const value = String(revision).padStart(32, "v");
      const record = { key, value, contentType: "text/plain", createRevision: revision };
      return { revision, subIndex: 0, kind: "put", ...record };
    };
    const backlog = created - deleted;
    if (backlog > BACKLOG || backlog > 0 && backlog + 1 > count - revision) {
      yield { revision, subIndex: 0, kind: "delete", key: nameJob(deleted++) };
    } else if (updated * 10 < revision || backlog + 2 > count - revision) {
      const isNew = updated++ < keyCount;
      yield put(`user/${isNew ? updated - 1 : Math.floor(Math.random() * keyCount)}`);
    } else yield put(nameJob(created++));
  }
}

function generateFile(path: string, changeCount: number, keyCount: number): void {
  using writer = BackupWriter.create(path, true);
  const [partition, wallMs] = [PARTITION, Date.now()];
  const append = (type: BlockType, document: unknown) =>
    writer.append(type, partition, 1, encodeMetadata(document));
  writer.begin({ clusterId: "generated", version: "0" }, [{ partition, slots: [[0, 16384]] }]);
  const origin = { formatVersion: BACKUP_FORMAT_VERSION, copy: "1", nodeId: "", url: "" };
  append(BlockType.Begin, { ...origin, partition, applied: 0, timeMs: 0, records: 0, wallMs });
  append(BlockType.End, { content: new ContentSum().content(), stateHash: "0".repeat(16) });
  const bytes = new BytesWriter();
  let from = { revision: 0, subIndex: WHOLE_REVISION };
  let events: WatchEvent[] = [];
  for (const event of generateEvents(changeCount, keyCount)) {
    if (events.push(event) < BLOCK_CHANGES && event.revision < changeCount) continue;
    const to = { revision: event.revision, subIndex: WHOLE_REVISION };
    writeChanges(bytes, { from, to, timeMs: 0, wallMs, events });
    writer.append(BlockType.Changes, partition, 1, bytes.take());
    [from, events] = [to, []];
  }
  writer.finish(Date.now());
}

/** Runs `kv`, and returns its output with the last sample of its CPU time and peak memory. */
async function measure(...args: string[]) {
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", ...checkoutFlags(), "-A", CLI, ...args],
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const usage = { "CPU s": 0, "peak MiB": 0 };
  const timer = setInterval(() => {
    try {
      usage["peak MiB"] = Math.round(peakResidentBytes(child.pid) / MIB) || usage["peak MiB"];
      usage["CPU s"] = Math.round(cpuMs(child.pid) / 100) / 10;
    } catch {
      // The process has just exited.
    }
  }, SAMPLE_INTERVAL_MS);
  const { success, stdout, stderr } = await child.output().finally(() => clearInterval(timer));
  const output = new TextDecoder().decode(stderr) + new TextDecoder().decode(stdout);
  if (!success) throw new Error(`kv ${args.join(" ")} failed: ${output}`);
  return { usage, output };
}

const flags = readFlags({ changes: [2_000_000, 20_000_000], keys: 100_000 });
const rows = [];
for (const changes of flags.changes) {
  await using cluster = TestCluster.start({ nodes: 1, partitions: 8 });
  const file = `${cluster.dir}/history.kvb`;
  generateFile(file, changes, flags.keys);
  await cluster.ready();
  for (const command of ["verify", "restore"]) {
    const { usage, output } = await measure(command, file, "-e", cluster.nodes[0].http);
    const writes = /restored (\S+) keys in/.exec(output)?.[1] ?? "";
    const sizeMiB = Math.round(Deno.statSync(file).size / MIB);
    rows.push({ changes, "file MiB": sizeMiB, command, ...usage, writes });
  }
}
printTable(rows);
