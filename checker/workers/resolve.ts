// Resolves references to built-in and custom models.

import type { AnyModel, AnyNondeterministicModel } from "../models/model.ts";
import { modelNamed } from "../models/registry.ts";
import type { AnyModelReference } from "./protocol.ts";

/**
 * Creates the referenced model, importing its module if necessary.
 *
 * @throws TypeError if the model does not exist.
 */
export async function resolveModel(
  reference: AnyModelReference,
): Promise<AnyModel | AnyNondeterministicModel> {
  if (!("module" in reference)) return modelNamed(reference);
  const module = await import(reference.module) as Record<string, unknown>;
  const factory = module[reference.export];
  if (typeof factory !== "function") {
    throw new TypeError(`${reference.module} exports no function "${reference.export}"`);
  }
  return factory(reference.init);
}
