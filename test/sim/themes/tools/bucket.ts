// A simulated S3 bucket, at which any request can fail, lose its response, or arrive late. It checks
// the repository after every request.

import { BUCKET, FakeS3, s3Error } from "../../../cli/backup/fake_s3.ts";
import type { Schedule } from "../../world/runtime.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { Nemesis } from "./nemesis.ts";

export const S3_ENV: Readonly<Record<string, string>> = {
  AWS_ENDPOINT_URL: "http://s3:9000",
  AWS_ACCESS_KEY_ID: "id",
  AWS_SECRET_ACCESS_KEY: "secret",
};
export const REPOSITORY = `s3://${BUCKET}/a b&c`;

const FAULTS = [
  ...["slow-down", "conflict", "request-lost", "request-late", "response-lost"],
  ...["error-after-write", "body-cut", "outage", "hang", "full"],
] as const;
/** Number of faults after which the bucket works. Backoff makes each cost simulated time. */
const FAULTS_MAX = 80;
/** Number of faults that take seconds, after which only the others strike. */
const LONG_FAULTS_MAX = 2;
const FULL_WRITES_MAX = 3;
const LATE_MS_MAX = 1500;

export class SimBucket extends FakeS3 {
  /** The first broken invariant. */
  violation: string | undefined;
  readonly #random: SeededRandom;
  readonly #nemesis: Nemesis;
  readonly #faultChance: number;
  /** Objects that no backup has written. */
  readonly #foreign = ["a b&c/notes.txt", "a b&c-other/manifest.json"];
  #downUntilMs = 0;
  #faults = 0;
  #longFaults = 0;
  #lastRestorableMs = 0;
  /** Number of writes that are still to be rejected for lack of room, unless a deletion ends it. */
  #fullWrites = 0;

  constructor(random: SeededRandom, nemesis: Nemesis) {
    super();
    this.#random = random;
    this.#nemesis = nemesis;
    this.#faultChance = random.pick([0, 0, 0.05, 0.15]);
    this.pageSize = random.pick([1, 3, 1000]);
    this.lacksConditions = random.chance(0.1);
    for (const key of this.#foreign) this.objects.set(key, new Uint8Array(1));
  }

  #drawFault(): typeof FAULTS[number] | undefined {
    const random = this.#random;
    if (Date.now() < this.#downUntilMs) return "slow-down";
    if (!random.chance(this.#faultChance) || ++this.#faults > FAULTS_MAX) return undefined;
    const fault = random.pick(FAULTS);
    if ((fault === "outage" || fault === "hang") && ++this.#longFaults > LONG_FAULTS_MAX) return;
    if (fault === "outage") this.#downUntilMs = Date.now() + random.int(4000);
    this.#nemesis.noteFault(fault === "hang" ? 11_000 : 7000);
    return fault;
  }

  fetch(
    carry: Schedule,
    url: string,
    { method, headers, body, signal }: RequestInit,
  ): Promise<Response> {
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    if (signal!.aborted) return Promise.reject(signal!.reason);
    signal!.addEventListener("abort", () => reject(signal!.reason));
    const fault = this.#drawFault();
    const reset = () => reject(new TypeError("connection reset"));
    const sent = (body as Uint8Array | undefined)?.slice();
    // The first request of a backup is not retried, so the bucket fills up at a data object.
    const isUpload = method === "PUT" && url.endsWith(".kvb");
    if (fault === "full") this.#fullWrites = FULL_WRITES_MAX;
    const apply = () => {
      if (method === "DELETE") this.#fullWrites = 0;
      if (isUpload && this.#fullWrites-- > 0) return s3Error(403, "QuotaExceeded");
      const response = this.handle(method!, url, new Headers(headers), sent);
      if (method !== "GET") this.violation ??= this.#check();
      return response;
    };
    carry(1, async () => {
      if (fault === "hang") return;
      if (fault === "slow-down" || fault === "outage") return resolve(s3Error(503, "SlowDown"));
      if (fault === "conflict") return resolve(s3Error(409, "ConditionalRequestConflict"));
      if (fault === "request-late" && !this.lacksConditions) {
        carry(this.#random.int(LATE_MS_MAX), apply);
      }
      if (fault === "request-lost" || fault === "request-late") return reset();
      let response = apply();
      if (fault === "error-after-write") response = s3Error(500, "InternalError");
      if (fault === "body-cut" && url.includes("list-type")) {
        response = new Response((await response.text()).slice(0, -30));
      } else if (fault === "body-cut") {
        response = new Response(
          new ReadableStream({ pull: (to) => to.error(new TypeError("reset")) }),
        );
      }
      carry(1, () => fault === "response-lost" ? reset() : resolve(response));
    });
    return promise;
  }

  /** Returns the keys of the data objects in a generation's folder, in order. */
  listObjects(folder: string): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(folder) && key.endsWith(".kvb"))
      .sort();
  }

  #check(): string | undefined {
    let lastMs = 0;
    for (const [key, bytes] of [...this.objects]) {
      if (!/\/cluster-.*\/manifest\.json$/.test(key)) continue;
      const { state, objects, restorable } = JSON.parse(new TextDecoder().decode(bytes)).manifest;
      if (state === "expired") continue;
      const folder = key.slice(0, -"manifest.json".length);
      if (!this.#foreign.includes(`${folder}00000001.txt`)) {
        this.#foreign.push(`${folder}00000001.txt`);
        this.objects.set(`${folder}00000001.txt`, new Uint8Array(1));
      }
      const last = this.listObjects(folder)[objects - 1]?.slice(folder.length);
      if (objects > 0 && parseInt(last) !== objects) return `${key} counts a missing object`;
      lastMs = Math.max(lastMs, restorable.at(-1)?.toMs ?? 0);
    }
    if (lastMs < this.#lastRestorableMs) return `the point ${this.#lastRestorableMs} was lost`;
    this.#lastRestorableMs = lastMs;
    const lost = this.#foreign.find((key) => !this.objects.has(key));
    return lost && `${lost} was deleted`;
  }
}
