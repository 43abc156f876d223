// Entry point of the thread that generates the load of `load-spike`, so that it cannot delay the
// recorded clients. Its writes use separate keys, and are not part of the history.
//
// Pontoon gets transactions across partitions, from its SDK with the default deadline and retries.
// Any other system gets single writes, each sent once.

import { sleep } from "../base/sleep.ts";

/** The load for a period. An open-loop load continues afterwards, until the next step. */
export type LoadStep =
  & { readonly durationMs: number }
  & ({ readonly perSecond: number } | { readonly inFlight: number });

export interface LoadRequest {
  /** HOST:PORT of each node. */
  readonly addresses: readonly string[];
  readonly hasSdk: boolean;
  readonly step: LoadStep;
}

/** Rates per second during a step. */
export interface LoadResult {
  readonly offered: number;
  /** Successes of the writes that started at the step's rate. An earlier backlog does not count. */
  readonly goodput: number;
}

interface Sender {
  send(): Promise<boolean>;
  /** Number of writes in flight at which further ones are dropped, to bound the memory. */
  readonly inFlightMax: number;
}

const KEYS = 60_000;
const VALUE = "v".repeat(100);
const TICK_MS = 8;
/** Longest stall of this thread after which it still sends the writes that it has missed. */
const CATCH_UP_MS = 100;
const HTTP_TIMEOUT_MS = 3000;

let serial = 0;
let inFlight = 0;
let sent = 0;
let succeeded = 0;
let perSecond = 0;
let sender: Sender | undefined;

function drawKey(): string {
  return `spike-${serial++ % KEYS}`;
}

async function createSender({ addresses, hasSdk }: LoadRequest): Promise<Sender> {
  const urls = addresses.map((address) => `http://${address}`);
  if (hasSdk) {
    const kv = await (await import("../../src/client/mod.ts")).connect(urls);
    return {
      inFlightMax: 50_000,
      send: () =>
        kv.atomic().set(drawKey(), VALUE).set(drawKey(), VALUE).set(drawKey(), VALUE).commit()
          .then(() => true),
    };
  }
  return {
    // Each write in flight holds a connection.
    inFlightMax: 2000,
    async send() {
      const response = await fetch(`${urls[serial % urls.length]}/key/${drawKey()}`, {
        method: "PUT",
        body: JSON.stringify(VALUE),
        signal: AbortSignal.timeout(HTTP_TIMEOUT_MS),
      });
      await response.bytes();
      return response.ok;
    },
  };
}

async function write(): Promise<boolean> {
  sent++;
  if (inFlight >= sender!.inFlightMax) return false;
  inFlight++;
  const startRate = perSecond;
  const isOk = await sender!.send().catch(() => false);
  inFlight--;
  if (isOk && startRate === perSecond) succeeded++;
  return isOk;
}

/** Starts `perSecond` writes a second, whether or not the earlier ones have completed. */
async function runOpenLoop(): Promise<never> {
  for (let [due, lastMs] = [0, performance.now()];; await sleep(TICK_MS)) {
    const nowMs = performance.now();
    due += perSecond * Math.min(nowMs - lastMs, CATCH_UP_MS) / 1000;
    lastMs = nowMs;
    for (; due >= 1; due--) void write();
  }
}

async function runClosedLoop(endMs: number): Promise<void> {
  while (performance.now() < endMs) if (!await write()) await sleep(TICK_MS);
}

async function runStep(request: LoadRequest): Promise<LoadResult> {
  const { step } = request;
  sender ??= await createSender(request);
  const startMs = performance.now();
  sent = succeeded = 0;
  perSecond = "perSecond" in step ? step.perSecond : 0;
  for (let i = 0; "inFlight" in step && i < step.inFlight; i++) {
    void runClosedLoop(startMs + step.durationMs);
  }
  await sleep(step.durationMs);
  const seconds = (performance.now() - startMs) / 1000;
  return { offered: sent / seconds, goodput: succeeded / seconds };
}

const scope = globalThis as unknown as {
  onmessage: (event: MessageEvent<LoadRequest>) => void;
  postMessage(result: LoadResult): void;
};
// A system that cannot be reached has no goodput.
scope.onmessage = ({ data }) =>
  runStep(data).catch(() => ({ offered: 0, goodput: 0 })).then((result) =>
    scope.postMessage(result)
  );
void runOpenLoop();
