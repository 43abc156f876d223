// Generates transactions with every operation and comparison of `POST /txn`.

import type { Compare, TxnDocument, TxnOperation } from "../../../../src/client/txn.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { KeyGroup } from "./key_group.ts";

const OPERATORS = ["=", "!=", "<", ">"] as const;

export class TxnGenerator {
  readonly #group: KeyGroup;
  readonly #random: SeededRandom;
  readonly #usesLeases: boolean;

  constructor(group: KeyGroup, random: SeededRandom) {
    this.#group = group;
    this.#random = random;
    this.#usesLeases = random.chance(0.3);
  }

  txn(): TxnDocument {
    const random = this.#random;
    const operation = () => this.#operation();
    if (this.#usesLeases && random.chance(0.6)) {
      return { then: this.#leaseOperations() };
    }
    const some = <T>(max: number, make: () => T) =>
      Array.from({ length: random.int(max + 1) }, make);
    const otherwise = () => this.#group.isTagged ? operation() : undefined;
    return {
      if: random.chance(0.15) ? this.#compareRange() : some(2, () => this.#compare()),
      then: [operation(), ...some(3, operation), ...this.#bound()],
      // Across partitions, `else` cannot write and reads later than the comparisons.
      else: some(2, otherwise).filter((operation) => operation !== undefined),
      onFailure: random.pick(["undo", "continue"] as const),
    };
  }

  #bound(): TxnOperation[] {
    const { habits, hasOnlyStrings } = this.#group;
    if (!habits.includes("bound") || !hasOnlyStrings || this.#random.chance(0.5)) return [];
    return [{ op: "increment", key: this.#group.key(), by: 1, max: 1 }];
  }

  #compare(): Compare {
    const [group, random] = [this.#group, this.#random];
    const [key, op, exists] = [group.key(), random.pick(OPERATORS), random.chance(0.6)];
    const { revision, createRevision } = group.pickRevisions(key);
    return random.pick<Compare>([
      { key, exists },
      { key, op, revision },
      { key, op, createRevision },
      ...group.isTagged ? [{ prefix: random.pick([key, group.prefix]), exists }] : [],
      ...group.hasOnlyStrings
        ? [{ key, op, value: group.recentValue() }, { key, op, json: random.int(4) }]
        : [],
    ]);
  }

  /** Returns a range comparison, and revision comparisons that name most keys of the group. */
  #compareRange(): Compare[] {
    const [group, random] = [this.#group, this.#random];
    const start = random.pick([group.prefix, group.key()]);
    const end = `${random.pick([group.prefix, start])}~`;
    const named = group.allKeys.filter(() => random.chance(0.7)).map((key): Compare => {
      // A key counts as named whatever the operator.
      return random.chance(0.7)
        ? { key, op: "!=", revision: Number.MAX_SAFE_INTEGER }
        : { key, revision: group.pickRevisions(key).revision };
    });
    return [{ start, end, others: false }, ...named];
  }

  #operation(): TxnOperation {
    const [group, random] = [this.#group, this.#random];
    const [key, value, ttl] = [group.key(), group.value(), group.ttlMs() / 1000];
    const oneOf = <const T extends object>(...choices: T[]) =>
      random.pick<T | object>([{}, ...choices]);
    const previous = random.chance(0.3) ? { previous: true } as const : {};
    const newTtl = random.chance(0.3) ? { ttl: random.pick([ttl, null]) } : {};
    const only = oneOf({}, { only: "present" }, { only: "absent" });
    const choices: TxnOperation[] = [
      { op: "get", key },
      { op: "get", key },
      { op: "put", key, value, ...only, ...oneOf({}, { keepTtl: true }, { ttl }), ...previous },
      { op: "put", key, value },
      { op: "delete", key, ...previous },
      {
        op: "touch",
        key,
        ...random.chance(0.3) ? { ttl: null } : {
          ttl,
          ...oneOf({ has: "expiry" }, { has: "no-expiry" }, { only: "later" }, { only: "earlier" }),
        },
      },
      random.pick<TxnOperation>([
        {
          op: random.pick(["sum", "min", "max"] as const),
          key: group.counterKey,
          by: random.int(9),
        },
        { op: "get", key: group.counterKey },
      ]),
    ];
    const from = random.pick(group.keys.filter((other) => other !== key));
    if (group.isTagged) choices.push({ op: "move", key, from });
    // The longer range includes the leased keys.
    const [start, end] = [key, random.pick([from, group.counterKey])].sort();
    choices.push({ op: "deleteRange", start, end });
    if (group.hasOnlyStrings) {
      const bounds = oneOf(
        { min: 0, initial: 1 },
        { min: -2, max: 5, beyond: "clamp" },
        { min: -2, max: 5, beyond: "wrap" },
      );
      choices.push(
        { op: "append", key, value, ...newTtl },
        { op: "splice", key, offset: random.int(4), value, ...newTtl },
        { op: "increment", key, by: random.int(7) - 2, ...bounds, ...newTtl },
      );
    }
    return random.pick(choices);
  }

  #leaseOperations(): TxnOperation[] {
    const [group, random] = [this.#group, this.#random];
    const key = group.leaseKey;
    const put = { op: "put", key: random.pick(group.leasedKeys), value: group.value() } as const;
    if (group.leases.length === 0 || random.chance(0.2)) {
      const ttl = random.pick([0.05, 0.2, 0.6]);
      return [{ op: "grant", key, ttl }, { ...put, lease: "new" }];
    }
    const lease = random.pick(group.leases.slice(-2));
    return random.pick<TxnOperation[]>([
      [{ ...put, lease }],
      [{ ...put, lease, ...!group.isTagged && { leaseKey: key } }, this.#operation()],
      [this.#operation(), random.pick([put, { ...put, lease }])],
      [put],
      [{ op: "renew", key, lease }],
      [{ op: "drop", key, lease }],
      group.leasedKeys.map((leased) => ({ op: "get", key: leased })),
    ]);
  }
}
