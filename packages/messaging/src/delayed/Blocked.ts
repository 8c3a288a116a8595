/**
 * The outcomes that leave a due message in its store. It is tried again until it can be published, expires or is cancelled.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"

export const blockedByAcl: StorageError = definiteError({ reason: "closed", message: "the ACL forbids it to its publisher" })

export const blockedByRetainedLimit: StorageError = definiteError({
  reason: "full",
  message: "a limit of retained messages is reached"
})

export const blockedLine = "a delayed message is due and blocked, and stays stored"

export const isBlocking = (error: StorageError): boolean => error === blockedByAcl || error === blockedByRetainedLimit
