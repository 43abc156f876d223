// Errors that the product is known to return without a reason. The simulator counts them instead of
// failing, so that it can go on checking everything else. A fix removes its row.

/** The error of each known fault, by a description of the fault. */
export const OPEN_FAULTS: Readonly<Record<string, RegExp>> = {};
