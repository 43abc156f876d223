// Hierarchy of consistency models and anomalies: which anomaly implies which, which model forbids
// it, and which model is stronger than which.
//
// Sources: Adya, "Weak Consistency" (1999); Adya, Liskov, O'Neil, "Generalized Isolation Level
// Definitions" (2000); Bailis et al., "Highly Available Transactions" (2013); Cerone, Bernardi,
// Gotsman, "A Framework for Transactional Consistency Models with Atomic Visibility" (2015);
// Daudjee, Salem, "Lazy Database Replication with Snapshot Isolation" (2006). The names and the
// relations between the variants follow Elle (github.com/jepsen-io/elle, EPL 2.0).

/**
 * Assumptions from which the order of a register's versions can be inferred. Reads and writes alone
 * reveal little about which value overwrote which.
 *
 * - `writes-follow-reads`: a transaction that reads and then writes a key overwrites the value that
 *   it read.
 * - `sequential-keys`: each process observes a key's versions in order.
 * - `linearizable-keys`: each key is individually linearizable.
 */
export const VERSION_ORDERS = [
  "writes-follow-reads",
  "sequential-keys",
  "linearizable-keys",
] as const;
export type VersionOrder = typeof VERSION_ORDERS[number];

const DATA_CYCLES = ["G0", "G1c", "G-single-item", "G-nonadjacent-item", "G2-item"] as const;
export type DataCycle = typeof DATA_CYCLES[number];
export type CycleType = DataCycle | `${DataCycle}-process` | `${DataCycle}-realtime`;

/** Anomalies of the exact check: every version order has a cycle, but not always the same one. */
const NO_ORDERS = ["no-snapshot-order", "no-serial-order"] as const;
type NoOrder = typeof NO_ORDERS[number];

/** Anomalies of the weak models: no commit order satisfies the model's visibility axiom. */
const NOT_VISIBLE = [
  "G-cursor",
  "vanished-transaction",
  "fractured-read",
  "concurrent-write",
  "causality-violation",
  "G-monotonic",
  "no-consistent-view",
  "G-MSR",
  "long-fork",
  "G-update",
] as const;

/** Anomaly types that the checker detects. */
export type AnomalyType =
  | CycleType
  | `${NoOrder}${"" | "-process" | "-realtime"}`
  | typeof NOT_VISIBLE[number]
  | "G1a"
  | "G1b"
  | "internal"
  | "future-read"
  | "lost-update"
  | "dirty-update"
  | "duplicate-elements"
  | "incompatible-order"
  | "cyclic-versions"
  | "garbage-read";

/**
 * Maps each anomaly to the more general anomalies that it implies. Predicate anomalies are never
 * detected directly, but some models are defined in terms of them.
 */
const CASE_OF: Readonly<Record<string, readonly string[]>> = {
  "G0": ["G1c", "G0-process"],
  "G0-process": ["G1c-process", "G0-realtime"],
  "G0-realtime": ["G1c-realtime"],
  "G1a": ["G1"],
  "G1b": ["G1"],
  "G1c": ["G1", "G1c-process"],
  "G1c-process": ["G1c-realtime", "G1-process"],
  "G1c-realtime": ["G1-realtime"],
  "G1": ["G1-process"],
  "G1-process": ["G1-realtime"],
  "G-single-item": ["G-single", "G-single-item-process", "G-nonadjacent-item"],
  "G-single-item-process": [
    "G-single-process",
    "G-single-item-realtime",
    "G-nonadjacent-item-process",
  ],
  "G-single-item-realtime": ["G-single-realtime", "G-nonadjacent-item-realtime"],
  "G-single": ["G-nonadjacent", "G-single-process"],
  "G-single-process": ["G-nonadjacent-process", "G-single-realtime"],
  "G-single-realtime": ["G-nonadjacent-realtime"],
  "G-nonadjacent-item": ["G-nonadjacent", "G2-item", "G-nonadjacent-item-process"],
  "G-nonadjacent-item-process": [
    "G-nonadjacent-process",
    "G2-item-process",
    "G-nonadjacent-item-realtime",
  ],
  "G-nonadjacent-item-realtime": ["G2-item-realtime", "G-nonadjacent-realtime"],
  "G-nonadjacent": ["G2", "G-nonadjacent-process"],
  "G-nonadjacent-process": ["G2-process", "G-nonadjacent-realtime"],
  "G-nonadjacent-realtime": ["G2-realtime"],
  "G2-item": ["G2", "G2-item-process"],
  "G2-item-process": ["G2-process", "G2-item-realtime"],
  "G2-item-realtime": ["G2-realtime"],
  "G2": ["G2-process"],
  "G2-process": ["G2-realtime"],
  "incompatible-order": ["G1a"],
  "dirty-update": ["G1a"],
  "future-read": ["G1c"],
  "lost-update": ["G2-item"],
  "G-cursor": ["G-single-item"],
  "vanished-transaction": ["G-single-item"],
  "fractured-read": ["G-single-item"],
  "concurrent-write": ["G-single-item"],
  "causality-violation": ["G-single-item"],
  "G-monotonic": ["G-single-item"],
  "no-consistent-view": ["G-single-item"],
  "G-MSR": ["G-nonadjacent-item"],
  "long-fork": ["G-nonadjacent-item"],
  "G-update": ["G2-item"],
  "no-snapshot-order": ["G-nonadjacent-item"],
  "no-snapshot-order-process": ["G-nonadjacent-item-process"],
  "no-snapshot-order-realtime": ["G-nonadjacent-item-realtime"],
  "no-serial-order": ["G2-item"],
  "no-serial-order-process": ["G2-item-process"],
  "no-serial-order-realtime": ["G2-item-realtime"],
};

interface ModelFacts {
  /** The next weaker models, which this model implies. */
  readonly implies: readonly string[];
  /** Anomalies that this model forbids in addition to those that the weaker models forbid. */
  readonly forbids: readonly string[];
}

const MODELS = {
  "read-uncommitted": {
    implies: [],
    forbids: ["G0", "duplicate-elements", "cyclic-versions", "garbage-read"],
  },
  "read-committed": { implies: ["read-uncommitted"], forbids: ["G1"] },
  "cursor-stability": { implies: ["read-committed"], forbids: ["lost-update", "G-cursor"] },
  "monotonic-view": { implies: ["read-committed"], forbids: ["G-monotonic"] },
  "monotonic-snapshot-read": { implies: ["read-committed"], forbids: ["G-MSR"] },
  "monotonic-atomic-view": { implies: ["read-committed"], forbids: ["vanished-transaction"] },
  "consistent-view": { implies: ["cursor-stability", "monotonic-view"], forbids: ["G-single"] },
  "forward-consistent-view": { implies: ["consistent-view"], forbids: [] },
  "read-atomic": {
    implies: ["monotonic-atomic-view"],
    forbids: ["internal", "G1a", "future-read", "fractured-read"],
  },
  "update-atomic": { implies: ["read-atomic"], forbids: ["lost-update", "concurrent-write"] },
  "causal-cerone": { implies: ["read-atomic"], forbids: ["causality-violation"] },
  "prefix": { implies: ["causal-cerone"], forbids: ["long-fork"] },
  "parallel-snapshot-isolation": {
    implies: ["causal-cerone", "update-atomic"],
    forbids: ["no-consistent-view"],
  },
  "repeatable-read": {
    implies: ["cursor-stability", "monotonic-atomic-view"],
    forbids: ["G2-item", "lost-update"],
  },
  "snapshot-isolation": {
    implies: [
      "forward-consistent-view",
      "monotonic-atomic-view",
      "monotonic-snapshot-read",
      "parallel-snapshot-isolation",
      "prefix",
    ],
    forbids: ["G-nonadjacent"],
  },
  "update-serializable": { implies: ["forward-consistent-view"], forbids: ["G-update"] },
  "serializable": {
    implies: ["repeatable-read", "snapshot-isolation", "update-serializable"],
    forbids: ["G2"],
  },
  "strong-session-read-uncommitted": { implies: ["read-uncommitted"], forbids: ["G0-process"] },
  "strong-session-read-committed": {
    implies: ["read-committed", "strong-session-read-uncommitted"],
    forbids: ["G1c-process"],
  },
  "strong-session-snapshot-isolation": {
    implies: ["snapshot-isolation", "strong-session-read-committed"],
    forbids: ["G1-process", "G-nonadjacent-process"],
  },
  "strong-session-serializable": {
    implies: ["serializable", "strong-session-snapshot-isolation"],
    forbids: ["G2-process"],
  },
  "strong-read-uncommitted": {
    implies: ["strong-session-read-uncommitted"],
    forbids: ["G0-realtime"],
  },
  "strong-read-committed": {
    implies: ["strong-session-read-committed", "strong-read-uncommitted"],
    forbids: ["G1c-realtime"],
  },
  "strong-snapshot-isolation": {
    implies: ["strong-session-snapshot-isolation", "strong-read-committed"],
    forbids: ["G1-realtime", "G-nonadjacent-realtime"],
  },
  "strict-serializable": {
    implies: ["strong-session-serializable", "strong-snapshot-isolation"],
    forbids: ["G2-realtime"],
  },
} as const satisfies Readonly<Record<string, ModelFacts>>;

export type ConsistencyModel = keyof typeof MODELS;

/** All supported consistency models, weakest first. */
export const CONSISTENCY_MODELS = Object.keys(MODELS) as readonly ConsistencyModel[];

/**
 * Models that are defined by the anomalies of the cycle search, except for predicate reads. Each
 * other model is confirmed only by the search for a commit order, and only if it was requested.
 */
export const FULLY_CHECKED_MODELS: ReadonlySet<ConsistencyModel> = new Set<ConsistencyModel>([
  "read-uncommitted",
  "read-committed",
  "consistent-view",
  "repeatable-read",
  "snapshot-isolation",
  "serializable",
  "strong-session-read-uncommitted",
  "strong-session-read-committed",
  "strong-session-snapshot-isolation",
  "strong-session-serializable",
  "strong-read-uncommitted",
  "strong-read-committed",
  "strong-snapshot-isolation",
  "strict-serializable",
]);

/** Alternative names for the models. */
const ALIASES: ReadonlyMap<string, ConsistencyModel> = new Map(Object.entries(
  {
    "PL-1": "read-uncommitted",
    "PL-2": "read-committed",
    "PL-CS": "cursor-stability",
    "PL-2L": "monotonic-view",
    "PL-MSR": "monotonic-snapshot-read",
    "PL-2+": "consistent-view",
    "PL-FCV": "forward-consistent-view",
    "PL-2.99": "repeatable-read",
    "PL-SI": "snapshot-isolation",
    "PL-3U": "update-serializable",
    "PL-3": "serializable",
    "conflict-serializable": "serializable",
    "PL-SS": "strict-serializable",
    "strong-serializable": "strict-serializable",
  } as const,
));

/** Returns the model with the given name or alias, or undefined. */
export function consistencyNamed(name: string): ConsistencyModel | undefined {
  return Object.hasOwn(MODELS, name) ? name as ConsistencyModel : ALIASES.get(name);
}

/** Returns the reflexive transitive closure of `from` under `next`. */
function closure(from: Iterable<string>, next: (name: string) => readonly string[]): Set<string> {
  const reached = new Set(from);
  for (const name of reached) for (const more of next(name)) reached.add(more);
  return reached;
}

/** Returns `types` and all anomalies that they imply. */
export function impliedAnomalies(types: Iterable<string>): ReadonlySet<string> {
  return closure(types, (type) => CASE_OF[type] ?? []);
}

/** For each model, itself and the models that it implies. */
const WEAKER = new Map(CONSISTENCY_MODELS.map((model) => [
  model,
  closure([model], (name) => MODELS[name as ConsistencyModel].implies),
]));

function weakerModels(model: ConsistencyModel): ReadonlySet<string> {
  return WEAKER.get(model)!;
}

/** Returns whether `model` is at least as strong as `other`. */
export function implies(model: ConsistencyModel, other: ConsistencyModel): boolean {
  return weakerModels(model).has(other);
}

/** Returns the models that these anomalies rule out. */
export function ruledOut(types: Iterable<string>): ReadonlySet<ConsistencyModel> {
  const present = impliedAnomalies(types);
  const broken = CONSISTENCY_MODELS.filter((model) =>
    MODELS[model].forbids.some((type: string) => present.has(type))
  );
  return new Set(CONSISTENCY_MODELS.filter((model) => broken.some((one) => implies(model, one))));
}

/** Returns whether `model` forbids the anomaly. */
export function forbids(model: ConsistencyModel, type: AnomalyType): boolean {
  return ruledOut([type]).has(model);
}

/** Returns the minimal elements of `models`. */
export function weakestOf(models: ReadonlySet<ConsistencyModel>): ConsistencyModel[] {
  return [...models].filter((model) =>
    ![...weakerModels(model)].some((weaker) =>
      weaker !== model && models.has(weaker as ConsistencyModel)
    )
  );
}

/** Returns the maximal elements of `models`. */
export function strongestOf(models: ReadonlySet<ConsistencyModel>): ConsistencyModel[] {
  const covered = new Set<string>();
  for (const model of models) {
    for (const weaker of weakerModels(model)) if (weaker !== model) covered.add(weaker);
  }
  return [...models].filter((model) => !covered.has(model));
}

/** Ordering constraint that a model imposes in addition to data dependencies. */
export type TimeOrder = "none" | "process" | "realtime";

/** Returns the time order that is needed to check `model`. */
export function timeOrderOf(model: ConsistencyModel): TimeOrder {
  const names = [...weakerModels(model)];
  const mentions = (suffix: string) =>
    names.some((name) =>
      MODELS[name as ConsistencyModel].forbids.some((type: string) => type.endsWith(suffix))
    );
  return mentions("-realtime") ? "realtime" : mentions("-process") ? "process" : "none";
}

/** Returns the version orders that `model` implies. */
export function versionOrdersOf(model: ConsistencyModel): readonly VersionOrder[] {
  const weaker = weakerModels(model);
  const orders: readonly (readonly [ConsistencyModel, VersionOrder])[] = [
    ["snapshot-isolation", "writes-follow-reads"],
    ["strong-session-snapshot-isolation", "sequential-keys"],
    ["strong-snapshot-isolation", "linearizable-keys"],
  ];
  return orders.filter(([name]) => weaker.has(name)).map(([, order]) => order);
}

/** All anomaly types in report order, most severe first. */
export const ANOMALY_TYPES: readonly AnomalyType[] = [
  "garbage-read",
  "duplicate-elements",
  "cyclic-versions",
  "G0",
  "incompatible-order",
  "G1a",
  "dirty-update",
  "G1b",
  "future-read",
  "G1c",
  "internal",
  "lost-update",
  ...NOT_VISIBLE,
  "G-single-item",
  "G-nonadjacent-item",
  "G2-item",
  ...NO_ORDERS,
  ...[...DATA_CYCLES, ...NO_ORDERS].map((type) => `${type}-process` as const),
  ...[...DATA_CYCLES, ...NO_ORDERS].map((type) => `${type}-realtime` as const),
];
