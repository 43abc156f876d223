// The kinds of snapshot, which the store encodes and the snapshot module records in its files.

/**
 * Content of a snapshot file. An image is self-contained. A checkpoint refers to this node's value
 * files, so it is meaningless on any other node.
 */
export type SnapshotKind = "image" | "checkpoint";
