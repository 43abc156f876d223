// The peer protocol of a simulated node that has yet to be upgraded.

import { SERVING_FLOOR } from "../../../src/base/levels.ts";

/** The versions that 0.9.0 and 0.10.0 have in common with this release. */
export const RELEASED_PROTOCOL = { oldest: SERVING_FLOOR, newest: SERVING_FLOOR };
