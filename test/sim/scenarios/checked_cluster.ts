// The clusters of the scripted scenarios, which check the safety invariants after every event.
// A scenario that does what the invariants rule out passes `checksInvariants: false`.

import * as sdk from "../drivers/sdk_cluster.ts";
import * as idle from "../idle_cluster.ts";

function addInvariants<Rest extends unknown[]>(
  run: (options: idle.IdleOptions, ...rest: Rest) => Promise<void>,
): typeof run {
  return (options, ...rest) => run({ checksInvariants: true, ...options }, ...rest);
}

export const withCluster = addInvariants(idle.withCluster);
export const withIdleCluster = addInvariants(idle.withIdleCluster);
export const withSdkCluster = addInvariants(sdk.withSdkCluster);
