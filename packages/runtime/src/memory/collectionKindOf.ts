/**
 * Reads the kind of a garbage collection from its performance entry. The kinds are the constants `NODE_PERFORMANCE_GC_*` of `node:perf_hooks`.
 */
import * as Predicate from "effect/Predicate"

export const collectionKindOf = (entry: object): unknown =>
  "detail" in entry && Predicate.hasProperty(entry.detail, "kind") ? entry.detail.kind : undefined
