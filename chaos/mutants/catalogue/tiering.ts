// Mutants of tiered storage that random seeds of the theme `tiering` detect.

import type { Mutant } from "../types.ts";

const MUTANTS: readonly Mutant[] = [
  {
    name: "value-file-written-but-not-synced",
    breaks: "recovery finds every value that its checkpoint names",
    file: "src/values/file_set.ts",
    target: "for (const file of needed) await writer.sync(file);",
    replacement: "for (const file of needed) await writer.flush(file);",
  },
  {
    name: "parents-of-the-value-folder-not-synced",
    breaks: "recovery finds every value that its checkpoint names",
    file: "src/values/file_set.ts",
    target: "if (!this.#areParentsSynced) {",
    replacement: "if (this.#areParentsSynced) {",
  },
  {
    name: "checkpoint-keeps-no-value-files",
    breaks: "recovery finds every value that its checkpoint names",
    file: "src/replica/snapshotting.ts",
    target: "      tier?.snapshotDurable(checkpoint?.files ?? NO_FILES, point.index);",
    replacement: "      tier?.snapshotDurable(NO_FILES);",
  },
  {
    name: "streamed-clone-never-released",
    breaks: "every clone is released, so that its value files can be deleted",
    file: "src/replica/snapshot_streams.ts",
    target: "    clone.image.release();\n",
    replacement: "",
  },
  {
    name: "deleted-replica-keeps-its-value-files",
    breaks: "a deleted replica's value files are deleted",
    file: "src/node/hosting/tiering/tiering.ts",
    target: "      tier.values.destroy();\n",
    replacement: "",
  },
];

export const TIERING_MUTANTS = MUTANTS.map((mutant): Mutant => ({ ...mutant, theme: "tiering" }));
