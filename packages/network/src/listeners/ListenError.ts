/** Why a listener could not begin. */
import * as Data from "effect/Data"
import { type AnyTransportKind, anyTransportKindOf, type TransportKind, transportKindOf } from "../connections/Connection.js"

export type ListenErrorReason =
  "address-in-use" | "access-denied" | "address-not-available" | "certificate" | "invalid-options" | "other"

export class ListenError extends Data.TaggedError("ListenError")<{
  readonly kind: TransportKind
  readonly isQuic?: boolean
  readonly host: string
  readonly port: number
  readonly reason: ListenErrorReason
  readonly detail: string
  readonly cause?: unknown
}> {
  override get message(): string {
    return `cannot listen for ${anyTransportKindOf(this.kind, this.isQuic)} on ${this.host}:${this.port}: ${this.detail}`
  }
}

/** How a `ListenError` or a `BoundListener` names a listener. */
export const listenPlace = ({
  host,
  kind,
  port
}: {
  readonly kind: AnyTransportKind
  readonly host: string
  readonly port: number
}) => ({
  kind: transportKindOf(kind),
  ...(kind === "quic" && { isQuic: true }),
  host,
  port
})

/** The system's answer to `listen`, in words for the one who configured it. */
export const listenErrorOf = (
  at: {
    readonly kind: AnyTransportKind
    readonly host: string
    readonly port: number
    readonly portSetting?: string | undefined
  },
  cause: NodeJS.ErrnoException
): ListenError => {
  const { portSetting } = at
  const where = listenPlace(at)
  const another = portSetting === undefined ? "" : `; ${portSetting} chooses another`
  switch (cause.code) {
    case "EADDRINUSE":
      return new ListenError({
        ...where,
        reason: "address-in-use",
        detail: `the port is taken (EADDRINUSE)${another}`,
        cause
      })
    case "EACCES":
      return new ListenError({ ...where, reason: "access-denied", detail: `not allowed (EACCES)${another}`, cause })
    case "EADDRNOTAVAIL":
    case "ENOTFOUND": {
      const detail = `this host has no such address (${cause.code})`
      return new ListenError({ ...where, reason: "address-not-available", detail, cause })
    }
    default:
      return new ListenError({ ...where, reason: "other", detail: cause.message, cause })
  }
}
