// Mutants that no seed has killed yet, because of a coverage gap or too short a run.
// `catalogue_test.ts` requires each mutant to be listed here, or to have a stored kill or a test.

/** The reason for each surviving mutant, by name. */
export const OPEN: Readonly<Record<string, string>> = {
  "command-offloaded-past-backpressure":
    "A queue returns a deferred command with all later ones of its connection, so none overtakes it.",
};
