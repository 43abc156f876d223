// Creates the components that admit members, keep their addresses, and raise the feature level.

import type { MemberDetails } from "../../../partition/mod.ts";
import type { Wal } from "../../../wal/mod.ts";
import { levelKnownBy, type NodeConfig } from "../../config.ts";
import type { MetaProposals } from "../../routing/meta_proposals.ts";
import type { NodeDeps } from "../../routing/node_deps.ts";
import type { Liveness } from "../health/liveness.ts";
import type { MemberHealth } from "../health/member_health.ts";
import { FeatureLevelManager } from "./feature_level_manager.ts";
import { Membership } from "./membership.ts";
import type { NodeMetadataStore } from "./node_metadata.ts";

interface MembershipInputs {
  readonly config: NodeConfig;
  readonly details: MemberDetails;
  readonly metadata: NodeMetadataStore;
  readonly wal: Wal;
  readonly liveness: Liveness;
  readonly memberHealth: MemberHealth;
  readonly metaProposals: MetaProposals;
  readonly stopping: AbortSignal;
}

export interface MembershipServices {
  readonly membership: Membership;
  readonly levels: FeatureLevelManager;
}

export function createMembershipServices(
  core: NodeDeps,
  inputs: MembershipInputs,
): MembershipServices {
  const { config, memberHealth, metaProposals } = inputs;
  return {
    membership: new Membership({ ...core, ...inputs }),
    levels: new FeatureLevelManager({
      ...core,
      memberHealth,
      metaProposals,
      newest: levelKnownBy(config),
      raiseAfterMs: config.raiseLevelAfterMs,
    }),
  };
}
