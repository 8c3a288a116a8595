/** Kept for programs written against 0.7.0. */
import type { StorageError } from "@effectmq/storage/StorageError"

/** @deprecated Use `Ownership` of the package cluster, which needs no write. */
export declare const provesOwnership: (error: StorageError | undefined, isReplicated: boolean) => boolean
