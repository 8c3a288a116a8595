/**
 * Maps the reason code with which the broker ends a connection to the reason in its events.
 */
import { ReasonCode } from "../codec/ReasonCode.js"
import type { DisconnectReason } from "../sessions/core/ClientEvents.js"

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
