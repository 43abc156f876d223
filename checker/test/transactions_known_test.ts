// Tests histories with known anomalies. Most cases and their verdicts are restated from Elle's
// public tests (github.com/jepsen-io/elle, EPL 2.0) in the notation below.

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { HistoryError } from "../mod.ts";
import {
  checkTransactions,
  type ConsistencyModel,
  type Step,
  type TransactionEvent,
  type TransactionModel,
  type TransactionOptions,
  type VersionOrder,
} from "../transactions/mod.ts";

type History = (model: TransactionModel) => TransactionEvent[];
/**
 * For each requested model: the verdict, the forbidden anomalies found, and the weakest models
 * ruled out.
 */
type Expected = Readonly<Partial<Record<ConsistencyModel, string>>>;

/**
 * Parses a transaction. `x+1` appends, `x=1,2` reads a list, `x:=1` writes, `x=1` reads a register,
 * and `x=` reads an empty key. A prefix of `fail:` or `info:` sets the outcome.
 */
function parse(text: string, model: TransactionModel): {
  readonly outcome: "ok" | "fail" | "info";
  readonly steps: Step[];
} {
  const [, outcome = "ok", steps] = /^(?:(fail|info): )?(.*)$/.exec(text)!;
  return {
    outcome: outcome as "ok" | "fail" | "info",
    steps: steps!.split(" ").map((step): Step => {
      const [, key, sign, value] = /^(\w)(\+|:=|=)(.*)$/.exec(step)! as unknown as string[];
      if (sign === "+") return ["append", key!, Number(value)];
      if (sign === ":=") return ["w", key!, Number(value)];
      if (value === "") return ["r", key!, model === "list-append" ? [] : null];
      const read = value!.split(",").map(Number);
      return ["r", key!, model === "list-append" ? read : read[0]!];
    }),
  };
}

/** Builds a history of completions without invocations, all by one process. */
const ended = (...texts: string[]): History => (model) =>
  texts.map((text) => {
    const { outcome, steps } = parse(text, model);
    return { process: 0, type: outcome, value: steps };
  });

/** Builds a sequential history. A number selects the process for the following transactions. */
const inTurn = (...items: (number | string)[]): History => (model) => {
  let process = 0;
  return items.flatMap((item) => {
    if (typeof item === "number") {
      process = item;
      return [];
    }
    return callAndEnd(process, item, model);
  });
};

function callAndEnd(
  process: number,
  text: string,
  model: TransactionModel,
): [TransactionEvent, TransactionEvent] {
  const { outcome, steps } = parse(text, model);
  const requested = steps.map(([f, key, value]): Step => [f, key, f === "r" ? null : value!]);
  return [{ process, type: "invoke", value: requested }, { process, type: outcome, value: steps }];
}

/** Builds a history in which all transactions are concurrent. */
const together = (...texts: string[]): History => (model) => {
  const pairs = texts.map((text) => callAndEnd(0, text, model));
  return [...pairs.map(([call]) => call), ...pairs.map(([, end]) => end)];
};

const LISTS: readonly (readonly [string, History, Expected])[] = [
  ["writes to two keys in opposite orders are G0", ended("x+1 y+1", "x+2 y+2", "x=1,2 y=2,1"), {
    "read-uncommitted": "illegal: G0; not read-uncommitted",
  }],
  ["reading a failed append is G1a", ended("fail: x+1", "x=1"), {
    "read-uncommitted": "unknown: ; not read-committed",
    "read-committed": "illegal: G1a; not read-committed",
    "repeatable-read": "illegal: G1a; not read-committed",
  }],
  ["reading an intermediate append is G1b", inTurn("x+1 x+2", "x=1"), {
    "read-committed": "illegal: G1b; not read-committed",
    "strict-serializable": "illegal: G1b, G-single-item; not read-committed",
  }],
  ["circular information flow is G1c", ended("x+1 y=1", "x+2 y+1", "x=1,2 y=1"), {
    "read-uncommitted": "legal: ; not read-committed",
    "read-committed": "illegal: G1c; not read-committed",
  }],
  [
    "seeing one write of a transaction but missing another is G-single",
    ended("x+1 y+1", "x+2 y=", "x=1,2"),
    {
      "read-committed": "legal: ; not consistent-view, repeatable-read",
      "serializable": "illegal: G-single-item; not consistent-view, repeatable-read",
    },
  ],
  ["read skew within a read-only transaction is G-single", inTurn("x+1 y+1", "x=1 y="), {
    "repeatable-read": "illegal: G-single-item; not consistent-view, repeatable-read",
  }],
  ["write skew is G2-item", ended("x+1 y=", "y+1 x="), {
    "read-committed": "legal: ; not repeatable-read",
    "snapshot-isolation": "legal: ; not repeatable-read",
    "repeatable-read": "illegal: G2-item; not repeatable-read",
    "serializable": "illegal: G2-item; not repeatable-read",
  }],
  [
    "a stale read by another process violates only real-time order",
    inTurn(0, "x+1", 1, "x+2", 2, "x=1", 3, "x=1,2"),
    {
      "serializable": "legal: ; not ",
      "strict-serializable": "illegal: G-single-item-realtime; not strong-snapshot-isolation",
    },
  ],
  [
    "a stale read by the same process violates session order",
    inTurn(0, "x+1", 1, "x+2", "x=1", 2, "x=1,2"),
    {
      "serializable": "legal: ; not ",
      "strong-session-snapshot-isolation":
        "illegal: G-single-item-process; not strong-session-snapshot-isolation",
    },
  ],
  [
    "two stale reads linked by process order are G-nonadjacent",
    inTurn(0, "x= z=1", 1, "x+1", "z=", 2, "z+1"),
    {
      "serializable": "legal: ; not ",
      "strong-session-snapshot-isolation":
        "illegal: G-nonadjacent-item-process; not strong-session-snapshot-isolation",
    },
  ],
  [
    "information flow to an earlier transaction of the same process is G1c-process",
    inTurn(1, "x=1 y+1", 2, "y=1", "x+1"),
    {
      "strong-session-snapshot-isolation":
        "illegal: G1c-process; not strong-session-read-committed",
    },
  ],
  [
    "reads that are not prefixes of each other are an incompatible order",
    ended("x+1 y=1", "x+2", "x+3 y+1", "x=1,3", "x=1,2,3"),
    {
      "read-committed": "illegal: incompatible-order, G1c; not read-committed",
    },
  ],
  ["an append after a failed append is a dirty update", ended("fail: x+1", "x+2", "x=1,2"), {
    "read-committed": "illegal: G1a, dirty-update; not read-committed",
  }],
  [
    "a dirty update is found across an append of unknown outcome",
    ended("fail: x+1", "info: x+2", "x+3", "x=1,2,3"),
    {
      "read-committed": "illegal: G1a, dirty-update; not read-committed",
    },
  ],
  ["a duplicate element is reported", ended("x+1 y=1", "x+2 y+1", "x=1,2,1"), {
    "read-committed": "illegal: duplicate-elements, G1c; not read-uncommitted",
  }],
  [
    "a read that contradicts its own transaction is an internal anomaly",
    ended("x+1 x+2 x+4", "x+3 x=1,2,3,4"),
    {
      "serializable": "illegal: G0, internal; not read-uncommitted",
    },
  ],
  [
    "unobserved appends are ordered after observed ones",
    together("x+1 y+1", "x+2 y+2", "x+3 y+3", "x=1,2", "y=2"),
    { "serializable": "illegal: G0, G-single-item; not read-uncommitted" },
  ],
  ["a long fork is G-nonadjacent", inTurn("x+1", "x=1 y=", "y+1", "y=1 x="), {
    "strict-serializable": "illegal: G-nonadjacent-item; not repeatable-read, snapshot-isolation",
  }],
  [
    "a cycle with adjacent anti-dependencies in serial order satisfies snapshot isolation",
    inTurn("x=5 y+1", "y= z+2", "z= t+3", "t=3 u+4", "u= x+5"),
    { "snapshot-isolation": "legal: ; not " },
  ],
  [
    "two appends after reading the same version are a lost update",
    inTurn("x+0", "x=0 x+1", "x=0 x+2"),
    {
      "strict-serializable": "illegal: lost-update, G2-item; not cursor-stability, update-atomic",
    },
  ],
  ["two appends by one transaction are not a lost update", inTurn("x= x+1 x+2", "x=1,2"), {
    "strict-serializable": "legal: ; not ",
  }],
  ["reading the transaction's own later append is a future read", inTurn("x=1 x+1"), {
    "read-committed": "illegal: future-read; not read-committed",
  }],
  [
    "an empty read in a transaction of unknown outcome is ignored",
    ended("info: x+2 y=", "x+1 y+1", "x=1,2 y=1"),
    {
      "serializable": "legal: ; not ",
    },
  ],
];

const REGISTERS: readonly (readonly [string, History, readonly VersionOrder[], Expected])[] = [
  ["transactions that read each other's writes are G1c", ended("x:=1 y=1", "y:=1 x=1"), [], {
    "read-uncommitted": "legal: ; not read-committed",
    "serializable": "illegal: G1c; not read-committed",
  }],
  ["blind writes alone give an unknown verdict", ended("x:=1 y:=2", "x:=2 y:=1"), [], {
    "serializable": "unknown: ; not ",
  }],
  [
    "writes in opposite orders are G0 under sequential-keys",
    inTurn(0, "x:=1 y:=2", 1, "x:=2 y:=1", 0, "x=2", 1, "y=2"),
    ["sequential-keys"],
    { "read-uncommitted": "illegal: G0; not read-uncommitted" },
  ],
  ["reading a failed write is G1a", ended("x=1", "fail: x:=1"), [], {
    "read-committed": "illegal: G1a; not read-committed",
  }],
  ["reading an intermediate write is G1b", ended("x:=1 x:=2", "x=1"), [], {
    "repeatable-read": "illegal: G1b; not read-committed",
  }],
  ["two different reads of one key are an internal anomaly", ended("x=1 x=2"), [], {
    "serializable": "illegal: internal; not read-atomic",
  }],
  ["null precedes every other version", together("x= y=1", "y:=1 x:=2"), [], {
    "serializable": "illegal: G-single-item; not consistent-view, repeatable-read",
  }],
  ["a version order applies only to models that imply it", ended("y=1 x:=1 y:=2", "x=1 y=1"), [], {
    "cursor-stability": "legal: ; not ",
    "repeatable-read": "illegal: no-snapshot-order; not repeatable-read, snapshot-isolation",
    "serializable": "illegal: G-single-item; not snapshot-isolation",
  }],
  [
    "a stale read violates strict serializability but not serializability",
    inTurn("x:=1", "x:=2", "x=2", "x=1"),
    [],
    {
      "read-committed": "legal: ; not ",
      "serializable": "legal: ; not ",
      "strict-serializable": "illegal: cyclic-versions; not strong-session-snapshot-isolation",
    },
  ],
  ["writes-follow-reads reveals G-single", ended("y=1 x:=1 y:=2", "x=1 y=1"), [
    "writes-follow-reads",
  ], {
    "serializable": "illegal: G-single-item; not consistent-view, repeatable-read",
  }],
  ["a value that reappears is cyclic under sequential-keys", inTurn("x:=1", "x:=2", "x=1"), [
    "sequential-keys",
  ], {
    "strict-serializable": "illegal: cyclic-versions; not read-uncommitted",
  }],
  ["a value that reappears is cyclic under linearizable-keys", inTurn("x:=1", "x=2", "x=1"), [
    "linearizable-keys",
  ], {
    "strict-serializable": "illegal: cyclic-versions; not read-uncommitted",
  }],
  [
    "two writes after reading the same version are a lost update",
    inTurn(0, "x=0 x:=1", 1, "x=0 x:=2"),
    [],
    {
      "strict-serializable": "illegal: lost-update; not cursor-stability, update-atomic",
    },
  ],
  [
    "contradictory version orders are cyclic",
    inTurn("x=1", "x=", "x=4 x:=3", "x:=4"),
    ["writes-follow-reads", "linearizable-keys"],
    { "strict-serializable": "illegal: cyclic-versions, G1c-realtime; not read-uncommitted" },
  ],
];

function answer(history: TransactionEvent[], options: TransactionOptions): string {
  const { verdict, anomalyTypes, not } = checkTransactions(history, options);
  return `${verdict}: ${anomalyTypes.join(", ")}; not ${not.join(", ")}`;
}

for (const [name, history, expected] of LISTS) {
  Deno.test(`list-append: ${name}`, () => {
    const responses = (Object.keys(expected) as ConsistencyModel[]).map((consistency) => {
      const model = "list-append" as const;
      return [consistency, answer(history(model), { model, consistency })];
    });
    assertEquals(Object.fromEntries(responses), expected);
  });
}

for (const [name, history, versionOrders, expected] of REGISTERS) {
  Deno.test(`rw-register: ${name}`, () => {
    const responses = (Object.keys(expected) as ConsistencyModel[]).map((consistency) => {
      const model = "rw-register" as const;
      return [consistency, answer(history(model), { model, consistency, versionOrders })];
    });
    assertEquals(Object.fromEntries(responses), expected);
  });
}

Deno.test("a completion whose steps differ from its invocation is an error that reports its line", () => {
  const reported = (model: "list-append" | "rw-register", called: Step[], ended: Step[]) => {
    const events: TransactionEvent[] = [
      { process: 0, type: "invoke", value: called, line: 1 },
      { process: 0, type: "ok", value: ended, line: 2 },
    ];
    return assertThrows(() => checkTransactions(events, { model }), HistoryError).message;
  };
  const called: Step[] = [["r", "x", null], ["w", "x", 2]];
  for (
    const ended of [
      [["r", "x", 1]],
      [["r", "x", 1], ["w", "x", 3]],
      [["r", "x", 1], ["w", "y", 2]],
      [["w", "x", 1], ["w", "x", 2]],
      [["w", "x", 2], ["r", "x", 1]],
    ] as Step[][]
  ) {
    assertMatch(
      reported("rw-register", called, ended),
      /^line 2: .* in line 1: .* for .*"w","x",2/,
    );
  }
  assertMatch(reported("list-append", [["append", "x", 1]], [["r", "x", [1]]]), /^line 2: /);
});

Deno.test("list-append: a single long G-single cycle is found among many write skews", () => {
  const length = 120;
  const crowd = 12;
  const called = (steps: Step[]): TransactionEvent[] => [
    {
      process: 0,
      type: "invoke",
      value: steps.map(([f, key, value]) => [f, key, f === "r" ? null : value!]),
    },
    { process: 0, type: "ok", value: steps },
  ];
  const upTo = (end: number) => Array.from({ length: end }, (_, i) => i);
  // Each transaction appends to the ring after its predecessor. The last misses the first one's
  // other write.
  const ring = upTo(length).flatMap((i) => {
    const other: Step = i === 0
      ? ["append", "far", 1]
      : i === length - 1
      ? ["r", "far", []]
      : ["append", i, 0];
    return called([["append", "ring", i], other]);
  });
  const aside = upTo(length - 1).slice(1).flatMap((i) => [
    ...upTo(crowd).slice(1).flatMap((j) => called([["append", i, j]])),
    ...called([["r", i, upTo(crowd)], ["r", `back ${i}`, []]]),
    ...called([["append", `back ${i}`, 0], ["r", "ring", []]]),
  ]);
  const history = [...ring, ...called([["r", "ring", upTo(length)]]), ...aside];
  const { anomalies } = checkTransactions(history, {
    model: "list-append",
    consistency: "snapshot-isolation",
  });
  assertEquals(anomalies.map(({ type, cycle, smallest }) => [type, cycle?.length, smallest]), [
    ["G-single-item", length, true],
  ]);
});
