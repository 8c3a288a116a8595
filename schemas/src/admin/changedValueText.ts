/**
 * An old and a new value as text. It stands apart from its schema, so that the dashboard's bundle needs no Effect.
 */
import type { ChangedValue } from "./Changes.js"

export const changedValueText = ({ after = "none", before = "none", field }: ChangedValue): string =>
  `${field}: ${before} -> ${after}`
