/**
 * Kept for programs written against 0.7.0.
 */
import type { StorageError } from "../StorageError.js"

/** @deprecated Use `Ownership` of the package cluster, which needs no write. */
export const provesOwnership = (error: StorageError | undefined, isReplicated: boolean): boolean =>
  error === undefined || (error.isDeviceFault === true && !isReplicated)
