// Tests that logs, folders, compressed files and other encodings parse to the same history as a
// plain file.

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { readHistoryFile } from "../cli/files.ts";
import { readTransactions } from "../cli/transactions.ts";
import { check, checkTransactions, HistoryError, modelNamed, parseHistory } from "../mod.ts";

const STALE = `{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":1,"type":"invoke","f":"read"}
{"process":1,"type":"ok","f":"read","value":7}
`;
const TRANSACTIONS = `{"process":0,"type":"invoke","f":"txn","value":[["append","x",1]]}
{"process":0,"type":"ok","f":"txn","value":[["append","x",1]]}
{"process":1,"type":"invoke","f":"txn","value":[["r","x",null]]}
{"process":1,"type":"ok","f":"txn","value":[["r","x",[1,7]]]}
`;

function verdictOf(text: string) {
  return check(parseHistory(text).operations, modelNamed({ name: "cas-register" })).verdict;
}

async function gzip(data: Uint8Array<ArrayBuffer>): Promise<Uint8Array> {
  const zipped = ReadableStream.from([data]).pipeThrough(new CompressionStream("gzip"));
  return new Uint8Array(await new Response(zipped).arrayBuffer());
}

function utf16(text: string, isLittle: boolean): Uint8Array<ArrayBuffer> {
  const view = new DataView(new ArrayBuffer(2 * text.length));
  for (let i = 0; i < text.length; i++) view.setUint16(2 * i, text.charCodeAt(i), isLittle);
  return new Uint8Array(view.buffer);
}

/** Writes `files` to a temporary folder, calls `use`, and removes the folder. */
async function withFolder(
  files: Record<string, Uint8Array | string>,
  use: (folder: string) => Promise<void>,
) {
  const folder = await Deno.makeTempDir();
  try {
    for (const [name, data] of Object.entries(files)) {
      const bytes = typeof data === "string" ? new TextEncoder().encode(data) : data;
      await Deno.writeFile(`${folder}/${name}`, bytes);
    }
    await use(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Returns the same history in every supported encoding and wrapping. */
async function formsOf(text: string): Promise<Record<string, Uint8Array | string>> {
  const plain = new TextEncoder().encode(text);
  const lines = text.trimEnd().split("\n");
  return {
    "plain": plain,
    "gz": await gzip(plain),
    "utf-16le": utf16(`\uFEFF${text}`, true),
    "utf-16be": utf16(`\uFEFF${text}`, false),
    "utf-16 without mark": utf16(text, true),
    "carriage returns alone": text.replaceAll("\n", "\r"),
    "utf-16, zipped": await gzip(utf16(text, true)),
    "windows": `\uFEFF${text.replaceAll("\n", "\r\n")}`,
    "array": `[${lines.join(", ")}]`,
    "pretty array": JSON.stringify(lines.map((line) => JSON.parse(line)), null, 2),
    "pretty objects": lines.map((line) => JSON.stringify(JSON.parse(line), null, 2)).join("\n"),
    "docker": lines.map((line, i) => `recorder-${i % 2}  | ${line}\n`).join(""),
    "kubernetes": lines.map((line) => `2026-01-02T03:04:05.678901234Z stdout F ${line}\n`).join(""),
  };
}

Deno.test("a history parses identically from gzip, UTF-16, a JSON array and container logs", async () => {
  await withFolder(await formsOf(STALE), async (folder) => {
    const clean = (await readHistoryFile(`${folder}/plain`)).operations;
    for await (const { name } of Deno.readDir(folder)) {
      const { operations } = await readHistoryFile(`${folder}/${name}`);
      assertEquals(
        operations.map(({ line: _, ...rest }) => rest),
        clean.map(({ line: _, ...rest }) => rest),
        name,
      );
    }
  });
});

Deno.test("a transactional history parses from every encoding and from Jepsen logs", async () => {
  const log = TRANSACTIONS.trimEnd().split("\n").map((line) => {
    const { process, type, value } = JSON.parse(line);
    const edn = JSON.stringify(value).replaceAll("null", "nil").replaceAll(",", " ");
    return `${process}\t:${type}\t:txn\t${edn}\n`;
  });
  const files = {
    ...await formsOf(TRANSACTIONS),
    "history.txt": log.join(""),
    "jepsen.log": log.map((line) =>
      `INFO [2019-04-01 11:25:00,000] jepsen worker 0 - jepsen.util ${line}`
    )
      .join(""),
  };
  await withFolder(files, async (folder) => {
    for await (const { name } of Deno.readDir(folder)) {
      const record = await readTransactions(`${folder}/${name}`, "list-append");
      // 7 was never appended.
      assertEquals(checkTransactions(record, { model: "list-append" }).verdict, "illegal", name);
      assertEquals(record.length, 2, name);
    }
  });
});

Deno.test("a folder resolves to the history file in it", async () => {
  await withFolder({
    "history.edn.gz": await gzip(new TextEncoder().encode("[{:process 0 :type :invoke :f :read}]")),
  }, async (folder) => {
    assertEquals((await readHistoryFile(folder)).format, "edn");
    await Deno.mkdir(`${folder}/store`);
    await Deno.symlink(folder, `${folder}/store/latest`);
    assertEquals((await readHistoryFile(`${folder}/store/`)).operations.length, 1);
    await Deno.mkdir(`${folder}/empty`);
    await assertRejects(
      () => readHistoryFile(`${folder}/empty`),
      HistoryError,
      "contains no history",
    );
  });
});

Deno.test("an unreadable file is rejected with the cause", async () => {
  const zipped = await gzip(new TextEncoder().encode(STALE.repeat(50)));
  await withFolder({
    "zip": new Uint8Array([0x50, 0x4b, 3, 4, 0]),
    "zst": new Uint8Array([0x28, 0xb5, 0x2f, 0xfd, 0]),
    "cut": zipped.subarray(0, zipped.length - 12),
    "test.jepsen": new TextEncoder().encode("JEPSEN\0\0\0\x01"),
    "latin": Uint8Array.from('{"process":"é"}', (c) => c.charCodeAt(0)),
  }, async (folder) => {
    for (
      const [name, cause] of [
        ["zip", "zip archive"],
        ["zst", "zstd"],
        ["cut", "truncated"],
        ["test.jepsen", "history.edn"],
        ["latin", "save it as UTF-8"],
      ] as const
    ) await assertRejects(() => readHistoryFile(`${folder}/${name}`), HistoryError, cause);
  });
});

Deno.test("Jepsen logs parse identically with any line prefix and with tabs or spaces", () => {
  const events = (seen: number) => [
    "3\t:invoke\t:read\tnil",
    "3\t:ok\t:read\tnil",
    "4\t:invoke\t:write\t2",
    "4\t:ok\t:write\t2",
    "1\t:invoke\t:cas\t[0 1]",
    "1\t:fail\t:cas\t[0 1]",
    ":nemesis\t:info\t:start\tnil",
    "3\t:invoke\t:read\tnil",
    `3\t:ok\t:read\t${seen}`,
  ];
  const heads = [
    "INFO  jepsen.util - ",
    "INFO [2019-04-01 11:25:00,000] jepsen worker 3 - jepsen.util ",
    "2024-01-02 03:04:05,678{GMT}\tINFO\t[jepsen worker 3] jepsen.util: ",
    "2026-01-02 03:04:05,678{GMT}\tINFO\t[jepsen worker 3] jepsen.print: ",
    "[2024-01-02 03:04:05] INFO jepsen.util - ",
    "control  | \x1b[32mINFO\x1b[0m [2019-04-01 11:25:00,000] jepsen worker 3 - jepsen.util ",
  ];
  for (const head of heads) {
    for (const separator of ["\t", "   "]) {
      const text = (seen: number) =>
        `${head.replace(/jepsen\.\w+/, "jepsen.core")}Running test:\n{:concurrency 5}\n` +
        events(seen).map((event) => head + event.replaceAll("\t", separator)).join("\n");
      // Only in Porcupine's logs is the failed cas an operation.
      assertEquals(parseHistory(text(2)).operations.length, head === heads[0] ? 4 : 3, head);
      // The register's final value is 2. It never held 0.
      assertEquals(verdictOf(text(2)), "linearizable", head);
      assertEquals(verdictOf(text(0)), "illegal", head);
    }
  }
});

Deno.test("history.txt is interpreted with the same defaults as history.edn", () => {
  const text = (seen: string) => `0\t:invoke\t:write\t[3 1]
0\t:ok\t:write\t[3 1]
:nemesis\t:info\t:start-partition\t:majority
1\t:invoke\t:read\t[3 nil]
1\t:ok\t:read\t[3 ${seen}]
1\t:invoke\t:write\t[3 2]
1\t:info\t:write\t[3 2]\t:net-timeout
`;
  const { format, fail, nil } = parseHistory(text("1"));
  assertEquals([format, fail, nil], ["jepsen-txt", "did-not-happen", "unknown"]);
  // Key 3 held 1 when it was read; 2 was written after the read had returned.
  assertEquals(verdictOf(text("1")), "linearizable");
  assertEquals(verdictOf(text("nil")), "linearizable");
  assertEquals(verdictOf(text("2")), "illegal");
  assertThrows(() => parseHistory(`${text("1")}oops`), HistoryError, "line 8: expected");
  assertThrows(() => parseHistory(text("1] [3 2")), HistoryError, "line 5");
});

Deno.test("errors in a JSON array report their line", () => {
  const good = '{"process":0,"type":"invoke","f":"read"}';
  for (
    const [text, cause] of [
      [`[${good},\n{"process":0}]`, 'line 2: "type"'],
      [`[${good},\n 3]`, "line 2: expected an event"],
      [`[${good}\n`, "line 2: the file ends"],
      [`[${good}]\n[]`, "unexpected text after"],
    ] as const
  ) assertThrows(() => parseHistory(text), HistoryError, cause);
});

Deno.test("a tab inside a string in history.txt is part of the value", () => {
  const value = (text: string) =>
    parseHistory(`0\t:invoke\t:write\t${text}\n0\t:ok\t:write\t${text}\n`).operations[0]!.input;
  assertEquals(value('"a\tb"'), { f: "write", value: "a\tb" });
  assertEquals(value('["a\tb" "\\"\t"]'), { f: "write", value: ["a\tb", '"\t'] });
  assertThrows(() => value("1 2"), HistoryError, "expected a single value");
});

Deno.test("an explicit format also applies to transactional histories", async () => {
  await withFolder({ "h.ndjson": TRANSACTIONS }, async (folder) => {
    const read = (format?: "edn" | "ndjson" | "jepsen-txt") =>
      readTransactions(`${folder}/h.ndjson`, "list-append", format);
    assertEquals(await read("ndjson"), await read());
    await assertRejects(
      () => read("edn"),
      HistoryError,
      "--format edn does not match the history, which looks like ndjson",
    );
    await assertRejects(() => read("jepsen-txt"), HistoryError, "line 1");
  });
});

Deno.test("deno task check resolves paths against the caller's directory", async () => {
  await withFolder({ "h.ndjson": STALE }, async (folder) => {
    const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "--allow-read",
        "--allow-env=INIT_CWD",
        "checker/cli/main.ts",
        "h.ndjson",
        "--model",
        "register",
      ],
      cwd: new URL("../../", import.meta.url),
      env: { INIT_CWD: folder },
    }).output();
    const text = new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr);
    assertEquals(code, 1, text);
  });
});

/** Returns the three files of a Jepsen run, in the code page and line endings of Windows. */
function writeRun(events: [process: number, type: string, f: string, value: string, error?][]) {
  const lines = events.map(([process, type, f, value, error]) =>
    [process, `:${type}`, `:${f}`, value, ...error ? [error] : []].join("\t")
  );
  const maps = events.map(([process, type, f, value, error]) =>
    `{:process ${process}, :type :${type}, :f :${f}, :value ${value}${
      error ? `, :error ${JSON.stringify(error)}` : ""
    }}`
  );
  const logged = lines.map((line) => `2026-01-02 03:04:05,678\tINFO\t[w] jepsen.print: ${line}`);
  const encode = (some) =>
    Uint8Array.from(`${some.join("\n")}\n`.replaceAll("\n", "\r\n"), (c) => c.charCodeAt(0));
  return {
    "history.edn": encode(maps),
    "history.txt": encode(lines),
    "jepsen.log": encode(logged),
  };
}

const LONG_ERROR =
  "Verbindung zurückgesetzt:\n\n{:code 11}\n\tat jepsen.util$retry.invoke(util.clj)";

Deno.test("the history and the log of a Jepsen run get one verdict", async () => {
  const call = (f, value, type, result = value, error?) => [
    [0, "invoke", f, value],
    [0, type, f, result, error],
  ];
  for (
    const [events, expected] of [
      [call("cas", "[1 2]", "fail"), "linearizable"],
      [call("cas", "[1 2]", "fail", "[1 2]", LONG_ERROR), "linearizable"],
      [call("read", "nil", "ok"), "linearizable"],
      [[[1, "invoke", "write", "2"], [1, "info", "write", "2", LONG_ERROR]], "linearizable"],
      [[...call("write", "2", "fail", "2", LONG_ERROR), ...call("write", "3", "ok")], "illegal"],
    ]
  ) {
    const files = writeRun([
      ...call("write", "1", "ok"),
      ...events,
      ...call("read", "nil", "ok", "1"),
    ]);
    await withFolder(files, async (folder) => {
      for (const name of Object.keys(files)) {
        const { operations } = await readHistoryFile(`${folder}/${name}`);
        const { verdict } = check(operations, modelNamed({ name: "cas-register" }));
        assertEquals(verdict, expected, `${name}: ${events}`);
      }
    });
  }
});

Deno.test("bytes that are not UTF-8 are tolerated in an error, but not in a value", async () => {
  const txn = (key) => `[[:append "${key}" 1]]`;
  for (const read of [readHistoryFile, (path) => readTransactions(path, "list-append")]) {
    const good = writeRun([
      [0, "invoke", "txn", txn("k")],
      [0, "info", "txn", txn("k"), LONG_ERROR],
    ]);
    await withFolder(good, async (folder) => {
      for (const name of Object.keys(good)) await read(`${folder}/${name}`);
    });
    const bad = writeRun([[0, "invoke", "txn", txn("é")], [0, "ok", "txn", txn("é")]]);
    await withFolder(bad, async (folder) => {
      for (const name of Object.keys(bad)) {
        await assertRejects(() => read(`${folder}/${name}`), HistoryError, "save it as UTF-8");
      }
    });
  }
});

Deno.test("a failed cas that names an error is no failed comparison", () => {
  const log = (error) =>
    `INFO jepsen.util - 0 :invoke :cas [1 2]\nINFO jepsen.util - 0 :fail :cas [1 2]${error}`;
  assertEquals(
    ["", "\t:no-leader", " [:abort 14]"].map((error) => parseHistory(log(error)).operations.length),
    [1, 0, 0],
  );
  const operation = {
    process: 0,
    call: 0,
    return: 1,
    type: "fail",
    input: { f: "cas" },
    error: "x",
  };
  assertEquals(parseHistory(JSON.stringify(operation), { fail: "not-equal" }).operations, []);
});
