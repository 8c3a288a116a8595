/**
 * Maps the reason code with which the broker ends a connection to the reason in its events, and says what is recorded beside that reason.
 */
import type { CloseReason } from "@effectmq/network/connections/Connection"
import { ReasonCode } from "../codec/ReasonCode.js"
import type { DisconnectReason } from "../sessions/core/ClientEvents.js"

/** These reasons have several causes, so the broker's reason string is kept with them. */
export const needsDetail = (reason: DisconnectReason): boolean =>
  reason === "kicked" || reason === "protocol-error" || reason === "refused-by-broker"

const detailsByClose: Readonly<Partial<Record<CloseReason, string>>> = {
  "peer-reset": "reset by the peer",
  "output-overflow": "the client read too slowly",
  "frame-too-large": "a frame was too large",
  "protocol-error": "the transport's protocol was violated",
  "tls-error": "TLS error",
  "certificate-revoked": "its certificate was revoked",
  "handler-fault": "a fault of the broker: see its log"
}

/** For a connection that the network layer has closed. */
export const detailOfClose = (reason: CloseReason): string | undefined => detailsByClose[reason]

export const endedByReason = (reasonCode: number): DisconnectReason => {
  switch (reasonCode) {
    case ReasonCode.sessionTakenOver:
      return "taken-over"
    case ReasonCode.keepAliveTimeout:
      return "keep-alive-timeout"
    case ReasonCode.administrativeAction:
    case ReasonCode.useAnotherServer:
      return "kicked"
    case ReasonCode.serverShuttingDown:
      return "shutdown"
    default:
      return "refused-by-broker"
  }
}
