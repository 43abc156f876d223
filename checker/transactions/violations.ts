// Presents the anomalies of a transactional verdict under their common names.

import type { Anomaly, TransactionVerdict } from "./types.ts";

export interface TransactionViolation {
  readonly anomaly: string;
  /** True if the name fits several causes. A cycle does not distinguish a read from a condition. */
  readonly isVague?: boolean;
  readonly message: string;
  /** Position of the call of each transaction in `evidence`. */
  readonly calls: number[];
  /** Number of anomalies that this example stands for. */
  readonly count: number;
  readonly evidence: Anomaly;
}

/** Common names of Adya's and Elle's anomalies, by prefix. */
const NAMES: readonly (readonly [prefix: string, name: string])[] = [
  ["garbage-read", "value never written"],
  ["future-read", "value never written"],
  ["duplicate-elements", "duplicated write"],
  ["incompatible-order", "divergence"],
  ["fractured-read", "read skew"],
  ["vanished-transaction", "read skew"],
  ["causality-violation", "causality violation"],
  ["long-fork", "long fork"],
  ["lost-update", "lost update"],
  ["dirty-update", "dirty read"],
  ["G0", "dirty write"],
  ["G1a", "dirty read"],
  ["G1b", "dirty read"],
  ["G-single-item-", "stale read"],
  ["G-single", "read skew"],
  ["G2", "write skew"],
  ["internal", "inconsistent read"],
];

/** Returns the common name of one of the transaction checker's anomaly types. */
function nameAnomaly(type: string): string {
  return NAMES.find(([prefix]) => type.startsWith(prefix))?.[1] ?? "dependency cycle";
}

/**
 * Converts the forbidden anomalies of a verdict. The first example of a type also counts the
 * examples that the checker did not keep.
 *
 * @param findCall maps the index of an event to the position of its call
 */
export function listViolations(
  { anomalies, anomalyTypes, counts }: TransactionVerdict,
  findCall: (index: number) => number,
): TransactionViolation[] {
  return anomalyTypes.flatMap((type) => {
    const examples = anomalies.filter((one) => one.type === type);
    return examples.map((evidence, i) => {
      const { text, transactions, cycle = [] } = evidence;
      return {
        anomaly: nameAnomaly(type),
        ...cycle.length > 0 && { isVague: true },
        message: [`${type}: ${text}`, ...cycle.map((step) => `${step.text}.`)].join(" "),
        calls: transactions.map(({ index }) => findCall(index)),
        count: i === 0 ? counts[type]! - examples.length + 1 : 1,
        evidence,
      };
    });
  });
}
