/**
 * Writes the reason of a refusal to the log, as the client is told it.
 */
import type { Call } from "../Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"

/** Clients ask for what is not there, or is elsewhere, in their ordinary course. */
const routine: ReadonlySet<unknown> = new Set([
  ErrorCode.none,
  ErrorCode.groupIdNotFound,
  ErrorCode.notCoordinator,
  ErrorCode.coordinatorNotAvailable
])

/** Returns the part of the answer that it is given. */
export const logged = <A>(call: Pick<Call, "log">, { name: api }: { readonly name: string }, part: A): A => {
  const { errorCode, errorMessage, name, resourceName = name } = (part ?? {}) as Readonly<Record<string, unknown>>
  if (typeof errorMessage === "string" && !routine.has(errorCode)) {
    const about = typeof resourceName === "string" ? { resource: resourceName.slice(0, 256) } : {}
    call.log("info", `a ${api} request is refused with error ${errorCode}`, { ...about, reason: errorMessage.slice(0, 1000) })
  }
  return part
}
