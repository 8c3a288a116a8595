/**
 * Recognizes the errors that an application throws.
 */
import { types } from "node:util"

/** Jest runs a test in a context of its own, in which the errors of Node's modules are not instances of `Error`. */
export const isError = (error: unknown): error is Error => error instanceof Error || types.isNativeError(error)

/** The errors of Jest's `expect` have no name of their own. */
export const isFailedAssertion = (error: Error): boolean => error.name === "AssertionError" || "matcherResult" in error

export const messageOf = (error: unknown): string => (isError(error) ? `${error.name}: ${error.message}` : String(error))
