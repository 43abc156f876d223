// Route: `kv import` of generated files in every format, and the commands that read such input.

import { latin1FromBytes, utf8Bytes } from "../../../../../src/base/bytes.ts";
import type { SeededRandom } from "../../../world/random.ts";
import { checkKept } from "../compare.ts";
import { leavingTarget, maybe, require, type Scene, withClient } from "../scene.ts";
import type { Result } from "../shell.ts";

const FILE = "input";
const TEXTS = ["plain", "", 'a "quoted", text; |', "two\nlines", "é😀", " 007 ", "null"];
const ROUNDS = 4;
const LIST = "application/x-redis-list+json";

interface Row {
  readonly key: string;
  readonly value: string;
  /** TTL in seconds, which only some formats have. */
  readonly ttl: number | undefined;
}

interface Document {
  readonly text: string;
  readonly flags?: readonly string[];
  readonly hasTtls?: boolean;
  /** Text that no import may accept. */
  readonly invalid: string;
}

const base64 = (text: string) => utf8Bytes(text).toBase64();

function jsonDocument(random: SeededRandom, root: unknown): Document {
  const text = JSON.stringify(root, null, random.pick([0, 2]));
  const invalid = random.pick([
    text.slice(0, -1 - random.int(8)),
    `\`\`\`json\n${text}\n\`\`\``,
    `// keys\n${text}`,
    `${text.slice(0, -1)},${text.at(-1)}`,
  ]);
  return { text, invalid };
}

const FORMATS: Readonly<Record<string, (random: SeededRandom, rows: Row[]) => Document>> = {
  ndjson(random, rows) {
    const text = rows.map((row) => `${JSON.stringify(row)}\n`).join("");
    const defect = random.pick(['1,"colour":2}', "", `"${"x".repeat(70_000)}`]);
    return { text, hasTtls: true, invalid: `{"key":"doc/x","value":${defect}\n${text}` };
  },
  csv(random, rows) {
    const delimiter = random.pick([",", ";", "\t", "|"]);
    const quote = (cell: string) => /^\w*$/.test(cell) ? cell : `"${cell.replaceAll('"', '""')}"`;
    const line = (...cells: string[]) =>
      cells.map(quote).join(delimiter) + random.pick(["\n", "\r\n"]);
    const body = rows.map(({ key, value, ttl }) => line(value, key, `${ttl ?? ""}`, "x")).join("");
    const [head, flags] = random.pick<[string, string[]]>([
      [line("Value", "key", "ttl", "note"), []],
      [`Title\n${line("v", "id", "ttl", "note")}`, ["--key-column", "id", "--value-column", "v"]],
    ]);
    const defect = random.pick([
      line("a", "b"),
      line("a", "", "", ""),
      line("a", "b", "-1", ""),
      '"a',
    ]);
    return { text: head + body, flags, hasTtls: true, invalid: head + body + defect };
  },
  json: (random, rows) =>
    jsonDocument(random, Object.fromEntries(rows.map(({ key, value }) => [key, value]))),
  etcd(random, rows) {
    const kvs = rows.map(({ key, value }) => ({
      key: base64(key),
      ...value !== "" && { value: base64(value) },
      mod_revision: 2,
      ...random.chance(0.1) && { lease: 7 },
    }));
    const root = { header: { revision: 2 }, kvs, count: kvs.length };
    const document = jsonDocument(random, root);
    return {
      ...document,
      flags: ["--leased-keys", "keep"],
      ...random.chance(0.3) && { invalid: JSON.stringify({ ...root, more: true }) },
    };
  },
  consul: (random, rows) =>
    jsonDocument(
      random,
      rows.map(({ key, value }) => ({ key, flags: 0, value: base64(value) })),
    ),
};

/** Encodes text as UTF-8 or UTF-16, as editors and shells save it. */
export function encodeText(random: SeededRandom, text: string): Uint8Array {
  const encoding = random.pick(["utf-8", "utf-8", "utf-8 with a mark", "utf-16le", "utf-16be"]);
  if (encoding === "utf-8") return utf8Bytes(text);
  const marked = `\ufeff${text}`;
  if (encoding.startsWith("utf-8")) return utf8Bytes(marked);
  const view = new DataView(new ArrayBuffer(2 * marked.length));
  for (let i = 0; i < marked.length; i++) {
    view.setUint16(2 * i, marked.charCodeAt(i), encoding === "utf-16le");
  }
  return new Uint8Array(view.buffer);
}

/** Imports `bytes` from a file or from standard input, until the command succeeds. */
export function importFile(
  { machine, shell, target, random }: Scene,
  bytes: Uint8Array,
  flags: readonly string[],
  isFinal?: (result: Result) => boolean,
): Promise<Result> {
  // Without a checkpoint, `--if-absent` cannot tell a partly written collection from an older key.
  const needsCheckpoint = flags.includes("--if-absent");
  const isPiped = !needsCheckpoint && random.chance(0.25);
  machine.write(FILE, bytes);
  machine.write(`${FILE}.imported`, undefined);
  return shell.retry(() => {
    const resumes = machine.exists(`${FILE}.imported`) && (needsCheckpoint || random.chance(0.9));
    const args = ["import", isPiped ? "-" : FILE, "-e", target.urls, ...flags];
    return shell.run([...args, ...resumes ? ["--resume"] : []], { steps: 50, stdin: bytes });
  }, isFinal);
}

async function importDocument(scene: Scene, prefix: string): Promise<void> {
  const { random, target, shell, limits } = scene;
  const rows = Array.from({ length: 2 + random.int(25) }, (_, i): Row => ({
    key: `${prefix}${random.pick(["", "é ", ","])}${random.int(10)}`,
    value: i === 0 ? "first" : random.pick(TEXTS).repeat(random.pick([1, 1, 12])),
    ttl: random.pick([undefined, undefined, 3600, 7200]),
  }));
  const format = random.pick(Object.keys(FORMATS));
  const { text, flags = [], hasTtls, invalid } = FORMATS[format](random, rows);
  const args = [...flags, ...maybe(scene, 0.3, "--format", format)];
  if (random.chance(0.5)) {
    const bytes = random.chance(0.2) ? Uint8Array.of(1, 2, 0xff, 3, 4) : utf8Bytes(invalid);
    const command = ["import", "-e", target.urls, ...args];
    await leavingTarget(scene, () => shell.expectRefusal(command, /kv: (Line|The|Input)/, bytes));
  }
  const ifAbsent = maybe(scene, 0.3, "--if-absent");
  const own = rows[0].key;
  await withClient(target, (kv) => kv.set(own, "own"));
  const bytes = encodeText(random, text);
  const isTooLarge = ({ err }: Result) =>
    bytes.length > (limits.IMPORT_DOCUMENT_SIZE_BYTES_MAX ?? Infinity) &&
    /cannot exceed/.test(err);
  const latin1 = (text: string) => latin1FromBytes(utf8Bytes(text));
  const kept = new Map([[latin1(own), target.ledger.items().get(latin1(own))]]);
  if ((await importFile(scene, bytes, [...args, ...ifAbsent], isTooLarge)).code !== 0) return;
  const items = target.ledger.items();
  // The first row of a key wins with `--if-absent`, and the last row otherwise or in one object.
  const winners = ifAbsent.length > 0 && format !== "json" ? rows.toReversed() : rows;
  const wanted = new Map(winners.map((row) => [latin1(row.key), row]));
  if (ifAbsent.length > 0) checkKept(items, kept);
  for (const key of new Set([...wanted.keys(), ...items.keys()])) {
    if (!key.startsWith(prefix) || ifAbsent.length > 0 && kept.has(key)) continue;
    const [row, item] = [wanted.get(key), items.get(key)];
    const found = JSON.stringify([item?.value, item?.contentType.split(";")[0], item?.ttlMs]);
    const ttlMs = hasTtls && row?.ttl ? row.ttl * 1000 : undefined;
    const expected = JSON.stringify([row && latin1(row.value), "text/plain", ttlMs]);
    require(
      found === expected,
      "an import writes its input",
      `${key} is ${found}, not ${expected}`,
    );
  }
}

/** Writes keys with `kv batch` and `kv txn`. */
async function writeOperations({ shell, target, limits }: Scene): Promise<void> {
  const puts = (name: string) =>
    Array.from({ length: 5 }, (_, i) => ({ op: "put", key: `${name}/${i}`, value: name }));
  const inputs = {
    batch: puts("batch").map((put) => JSON.stringify(put)).join("\n"),
    txn: JSON.stringify({ then: puts("txn") }),
  };
  for (const [name, text] of Object.entries(inputs)) {
    const { code } = await shell.retry(
      () => shell.run([name, "-", "-e", target.urls], { stdin: utf8Bytes(text) }),
      ({ err }) => "CLI_DOCUMENT_SIZE_BYTES_MAX" in limits && /cannot exceed/.test(err),
    );
    const count = puts(name).filter(({ key }) => target.ledger.items().has(key)).length;
    require(count === (code === 0 ? 5 : 0), "an import writes its input", `${count} of ${text}`);
  }
}

/** Returns the export lines of a list that has one item in each part. */
function formatParts(key: string, items: readonly string[], ttlMs?: number): Uint8Array {
  const lines = items.map((item, i) => {
    const page = { key, value: JSON.stringify([item]), encoding: "json", contentType: LIST, ttlMs };
    return `${JSON.stringify({ ...page, part: i + 1, more: i < items.length - 1 })}\n`;
  });
  return utf8Bytes(lines.join(""));
}

/** Imports lists in parts: one that expires on the way, and one whose key exists already. */
async function importParts(scene: Scene): Promise<void> {
  const { target, random } = scene;
  const items = [..."abcde"];
  await importFile(scene, formatParts("parts/brief", items, 1), []);
  const brief = target.ledger.items().get("parts/brief");
  require(!brief || brief.ttlMs !== undefined, "an import writes its input", "a list lost its TTL");
  await importFile(scene, formatParts("parts/kept", items), []);
  const given = random.pick([items, items.with(random.int(items.length), "other")]);
  await leavingTarget(scene, async () => {
    await importFile(scene, formatParts("parts/kept", given), ["--if-absent"]);
  });
}

async function rejectLongLine({ shell, target }: Scene, sizeBytes: number): Promise<void> {
  const line = utf8Bytes(`{"key":"long","value":"${"x".repeat(sizeBytes)}"}\n`);
  await shell.expectRefusal(["import", "-e", target.urls, "--format", "ndjson"], /too long/, line);
}

export async function importDocuments(scene: Scene): Promise<void> {
  for (let i = 0; i < ROUNDS; i++) await importDocument(scene, `doc${i}/`);
  await writeOperations(scene);
  const { CLI_LINE_SIZE_BYTES_MAX: lineBytesMax } = scene.limits;
  if (lineBytesMax !== undefined) await rejectLongLine(scene, lineBytesMax);
  await importParts(scene);
}
