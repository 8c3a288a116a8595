/**
 * Writes the reason of a refusal to the log, as the client is told it, and audits refusals of what only administrators may do.
 */
import type { Call } from "./Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { managersOnly } from "../access/rights.js"

/** Clients ask for what is not there, or is elsewhere, in their ordinary course. */
const routine: ReadonlySet<unknown> = new Set([
  ErrorCode.none,
  ErrorCode.groupIdNotFound,
  ErrorCode.notCoordinator,
  ErrorCode.coordinatorNotAvailable
])

/** Returns the part of the answer that it is given. */
export const logged = <A>(
  call: Pick<Call, "log"> & Partial<Pick<Call, "client">>,
  { name: api }: { readonly name: string },
  part: A
): A => {
  const { errorCode, errorMessage, name, resourceName = name } = (part ?? {}) as Readonly<Record<string, unknown>>
  if (typeof errorMessage === "string" && !routine.has(errorCode)) {
    if (errorCode === ErrorCode.clusterAuthorizationFailed || errorMessage.startsWith(managersOnly)) {
      call.client?.auditDenial?.(api, typeof resourceName === "string" ? resourceName : undefined)
    }
    const about = typeof resourceName === "string" ? { resource: resourceName.slice(0, 256) } : {}
    call.log("info", `a ${api} request is refused with error ${errorCode}`, { ...about, reason: errorMessage.slice(0, 1000) })
  }
  return part
}
