// What a campaign keeps of the earlier campaign that `--against` names.

/** The findings of an earlier campaign. */
export interface Baseline {
  readonly dir: string;
  readonly findings: readonly { anomaly: string; workload: string; nemeses: string[] }[];
}
