// Tells home that the proxy has stopped, so that it is not listed as following until it counts as
// silent. The report travels with a poll, as always, so a node of any version takes it.

import { EDGE_REPORT_HEADER, type EdgeReport, encodeEdgeReport } from "../../base/edge_report.ts";
import { encodeBase64Url } from "../../base/base64url.ts";
import type { Clock } from "../../platform/ports.ts";
import type { Key } from "../../store/types.ts";
import type { UpstreamPool } from "./upstream_pool.ts";

/** Longest time by which the report delays a stop. */
const WAIT_MS_MAX = 1000;

interface Farewell {
  readonly pool: UpstreamPool;
  readonly credentials: Readonly<Record<string, string>>;
  /** Any prefix that the proxy may watch. */
  readonly prefix: Key;
  readonly report: EdgeReport;
}

/** Sends the last report once. Never rejects. */
export async function reportStop(farewell: Farewell, clock: Clock): Promise<void> {
  const { pool, credentials, prefix, report } = farewell;
  const waiting = new AbortController();
  const timer = clock.setTimer(WAIT_MS_MAX, () => waiting.abort());
  await pool.get({
    target: `/watch?prefix64=${encodeBase64Url(prefix)}&until=now`,
    headers: {
      ...credentials,
      [EDGE_REPORT_HEADER]: encodeEdgeReport({ ...report, problem: "stopped" }),
    },
    silenceMsMax: WAIT_MS_MAX,
    signal: waiting.signal,
  }).catch(() => {});
  timer.cancel();
}
