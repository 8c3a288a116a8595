/**
 * Joins the callbacks of several writes.
 */
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Written } from "./CoordinatorLog.js"

/** Returns the callback for `count` writes. `done` follows the last of them, with the first error. */
export const afterWrites = (count: number, done: Written): Written => {
  let left = count
  let failure: StorageError | undefined
  return (error) => {
    failure ??= error
    if (--left === 0) done(failure)
  }
}
