// Validates the read sets of several connections with one request to a partition's leader. They are
// usually all unchanged. If they are not, each is validated on its own.

import { registerGauges } from "../../base/gauges.ts";
import { READ_RECORDS_MAX } from "../../base/limits.ts";
import type { Failure, ValidationResponse } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import type { ReadSet } from "../../store/types.ts";

type Result = ValidationResponse | Failure;

interface Pending {
  readonly seen: ReadSet;
  done(result: Result | Promise<Result>): void;
}

export class ValidationBatcher {
  readonly #clock: Clock;
  readonly #send: (seen: ReadSet) => Promise<Result>;
  /** The read sets of this turn of the event loop. */
  #waiting: Pending[] = [];
  #keyCount = 0;

  constructor(clock: Clock, send: (seen: ReadSet) => Promise<Result>) {
    this.#clock = clock;
    this.#send = send;
    registerGauges(clock, { "queued validations": () => this.#waiting.length });
  }

  validate(seen: ReadSet): Promise<Result> {
    if (this.#keyCount + seen.keys.length > READ_RECORDS_MAX) return this.#send(seen);
    if (this.#waiting.length === 0) this.#clock.defer(() => void this.#flush());
    this.#keyCount += seen.keys.length;
    return new Promise((done) => this.#waiting.push({ seen, done }));
  }

  async #flush(): Promise<void> {
    const group = this.#waiting;
    this.#waiting = [];
    this.#keyCount = 0;
    const result = await this.#send({
      appliedIndex: Math.min(...group.map(({ seen }) => seen.appliedIndex)),
      keys: group.flatMap(({ seen }) => seen.keys),
    });
    const isUndecided = result.ok && !result.unchanged && group.length > 1;
    for (const { seen, done } of group) done(isUndecided ? this.#send(seen) : result);
  }
}
