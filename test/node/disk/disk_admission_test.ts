// Tests which writes each state of a disk admits.

import { assertEquals } from "@std/assert";
import { checkDiskAdmission } from "../../../src/node/disk/disk_admission.ts";
import { encodeEnvelope } from "../../../src/store/mod.ts";
import { DiskThresholds } from "../../../src/wal/disk_state.ts";

const put = (key, sizeBytes) => (
  { kind: "put", key, value: new Uint8Array(sizeBytes), contentType: "" }
);
const COMMANDS = {
  add: put("new", 1),
  shorten: put("old", 50_000),
  drain: put("old", 10),
  remove: { kind: "delete", key: "old" },
  flush: { kind: "clear", start: "", end: "" },
};

/** Returns the rejection of each command, which is undefined if it is admitted. */
function check(
  { own = "ok", needed = "ok", fitsFlush = true, fitsEviction, isCold, coldBytes = 0, values },
  commands = COMMANDS,
) {
  const store = {
    get: (key) => key === "old" ? { value: "v".repeat(60_000), contentType: "" } : undefined,
    metadata: (key) => store.get(key),
    coldSizeBytes: (key) => key === "old" ? coldBytes : 0,
    copiesColdValue: ({ kind }) => isCold && ["delete", "txn"].includes(kind),
  };
  const deps = {
    wal: {
      space: {
        state: own,
        roomState: own,
        slackBytes: Number(fitsEviction),
        floorBytes: 1,
        ...values,
      },
      fitsFlush,
    },
    hosting: { data: () => ({ data: { store } }) },
    queueGrowth: { findStage: () => "results" },
    memberDisks: { findNeededState: () => needed },
  };
  return Object.entries(commands).map(([name, command]) => (
    { name, rejection: checkDiskAdmission(deps, 1, encodeEnvelope({ timeMs: 0, command })) }
  ));
}

const listAdmitted = (disks) =>
  check(disks).filter(({ rejection }) => !rejection).map(({ name }) => name).join(" ");

Deno.test("the less room a disk has, the more a write must free", () => {
  assertEquals(
    ["ok", "low", "short", "critical", "exhausted"].map((own) => listAdmitted({ own })),
    [
      "add shorten drain remove flush",
      "shorten drain remove flush",
      "drain remove flush",
      "remove flush",
      "flush",
    ],
  );
  assertEquals(listAdmitted({ own: "exhausted", fitsFlush: false }), "");
  assertEquals(listAdmitted({ own: "low", isCold: true }), "shorten drain flush");
});

Deno.test("a low disk admits the move of a cold value while it can evict the copy", () => {
  const move = { kind: "move", key: "new", from: "old" };
  const admits = (fitsEviction, ...then) => {
    const txn = { kind: "txn", compares: [], then, else: [] };
    return !check({ own: "low", isCold: true, fitsEviction }, { txn })[0].rejection;
  };
  assertEquals(
    [admits(true, move), admits(false, move), admits(true, move, COMMANDS.add)],
    [true, false, false],
  );
});

Deno.test("the disk of a needed follower limits the writes too", () => {
  assertEquals(listAdmitted({ needed: "short" }), "drain remove flush");
  assertEquals(listAdmitted({ needed: "critical" }), "remove flush");
});

Deno.test("a rejection says whose disk is full", () => {
  const explain = (disks) => check(disks)[0].rejection.detail.split(":")[0];
  assertEquals([{ own: "exhausted" }, { own: "low" }, { needed: "short" }].map(explain), [
    "the leader's disk is full",
    "the leader's disk is almost full",
    "a follower's disk is almost full",
  ]);
});

Deno.test("a rewrite of a cold value waits on a short disk only while compaction can free space", () => {
  const GiB = 2 ** 30;
  const moving = (sizeBytes) => (
    { kind: "txn", compares: [], then: [COMMANDS.remove, put("new", sizeBytes)], else: [] }
  );
  const commands = { move: moving(20_000), finish: moving(10), remove: COMMANDS.remove };
  const list = (own, deadValueBytes, beyondDebtBytes, coldBytes = 20_000) => {
    const values = { deadValueBytes, beyondDebtBytes, thresholds: new DiskThresholds() };
    return check({ own, fitsEviction: true, coldBytes, values }, commands)
      .filter(({ rejection }) => rejection).map(({ name }) => name);
  };
  assertEquals(list("short", GiB, GiB), ["move"]);
  assertEquals(list("low", GiB, GiB), []);
  assertEquals(list("short", 0, GiB), [], "nothing is left to compact");
  assertEquals(list("short", GiB, 0), [], "no compaction fits");
  assertEquals(list("short", GiB, GiB, 0), [], "the value is in memory");
});
