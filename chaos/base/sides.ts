// Names a network partition by its sides, as in `n1 | n2 n3`.

import type { Fault, Link } from "../types.ts";

/**
 * Returns the groups into which `cut` splits the nodes, with the smallest first. A bridge, a ring
 * and a one-way cut have no sides, because some nodes still reach both ends of a cut link.
 */
export function findSides(names: readonly string[], cut: readonly Link[]): string[][] | undefined {
  const isCut = (a: string, b: string) => cut.some(({ from, to }) => from === a && to === b);
  const sides: string[][] = [];
  for (const name of names) {
    const own = sides.find(([first]) => !isCut(name, first!));
    if (own === undefined) sides.push([name]);
    else own.push(name);
  }
  const isExact = sides.every((side) =>
    side.every((a) => names.every((b) => isCut(a, b) !== side.includes(b)))
  );
  return isExact && sides.length > 1 ? sides.sort((a, b) => a.length - b.length) : undefined;
}

export function formatSides(sides: readonly (readonly string[])[]): string {
  return sides.map((side) => side.join(" ")).join(" | ");
}

/** Returns the labels of a fault's targets. The sides of a partition stand for all its links. */
export function labelTargets({ targets, sides }: Pick<Fault, "targets" | "sides">): string[] {
  return sides === undefined ? [...targets] : [formatSides(sides)];
}
