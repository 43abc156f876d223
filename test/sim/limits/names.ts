// The names of the node's and the SDK's limits.

import * as node from "../../../src/base/limits.ts";
import * as sdk from "../../../src/client/limits.ts";

export type LimitName = keyof typeof node | keyof typeof sdk;

/** Names of durations and ratios, which need no range. */
const NOT_A_SIZE = /_(MS|SHARE|RATIO|MARGIN|FILL)(_|$)/;

/** Names of all size and count limits. */
export const SIZE_LIMITS = [...new Set([...Object.keys(node), ...Object.keys(sdk)])]
  .filter((name) => /^[A-Z\d_]+$/.test(name) && !NOT_A_SIZE.test(name)).sort() as LimitName[];
