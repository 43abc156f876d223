// Status of a node's tiered storage, which the node reports and the SDK and the dashboard read.

/** A node's tiered storage. The counters start with the process. */
export interface TieringView {
  /** `waiting` means that `--tiering` is set, but the feature level is too low. */
  readonly state: "off" | "waiting" | "on";
  /** Hot and index bytes beyond which values move to disk. Absent without `--tiering`. */
  readonly budgetBytes?: number;
  readonly hotBytes: number;
  readonly indexBytes: number;
  /** Size of the live entries in value files. */
  readonly coldBytes: number;
  readonly fileBytes: number;
  readonly coldReads: number;
  /** Mean duration of a disk read. Absent before the first read. */
  readonly readMs?: number;
  readonly compactedBytes: number;
  readonly repairs: number;
  readonly damagedFiles: number;
}
