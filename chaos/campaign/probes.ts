// Keeps what a campaign knows of a program's optional features. The first run probes them all. A 503
// or a timeout proves nothing, so each later run probes such a feature again.

import type { RunOptions } from "../options.ts";
import type { ProbeHooks } from "../run/prepare.ts";
import type { Campaign } from "./campaign.ts";

export function awaitsFirstProbe({ byOffers, offers }: Campaign): boolean {
  return byOffers === true && offers === undefined;
}

/**
 * Returns the hooks with which a run probes the features that are still open.
 *
 * @param onGain called once the campaign has new features. It may return the run's new options.
 */
export function planProbe(campaign: Campaign, onGain: () => RunOptions | void): ProbeHooks {
  if (!awaitsFirstProbe(campaign) && !campaign.undecided?.length) return {};
  return {
    probes: campaign.undecided,
    onOffers(offers, undecided) {
      const known = campaign.offers ?? [];
      campaign.offers = [...new Set([...known, ...offers])];
      // A run beside this one may have decided a feature.
      campaign.undecided = undecided.filter((one) => campaign.undecided?.includes(one) ?? true);
      if (campaign.offers.length > known.length) return onGain();
    },
  };
}
