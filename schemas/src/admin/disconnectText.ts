/**
 * Why a client left, as the command and the dashboard say it.
 */
import type { Disconnect } from "./Sessions.js"

const textsByReason: Readonly<Record<Disconnect["reason"], string>> = {
  normal: "the client signed off",
  "with-will": "the client signed off and left its will",
  "taken-over": "another connection used the same client id",
  kicked: "the broker disconnected it",
  "keep-alive-timeout": "keep-alive timeout: the client fell silent",
  "protocol-error": "protocol error",
  "connection-lost": "the connection was lost without a sign-off",
  shutdown: "its node was shut down",
  "refused-by-broker": "the broker ended the connection",
  "node-failure": "its node failed"
}

export const disconnectText = ({ detail, reason }: Disconnect): string =>
  detail === "" ? textsByReason[reason] : `${textsByReason[reason]} (${detail})`
