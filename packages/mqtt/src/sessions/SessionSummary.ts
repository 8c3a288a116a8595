/**
 * A session as the admin API shows it.
 */
import type { ProtocolVersion } from "../codec/Packets.js"
import type { Session } from "./core/Session.js"

export interface SessionSummary {
  readonly clientId: string
  readonly user: string | undefined
  readonly address: string
  readonly version: ProtocolVersion
  readonly connected: boolean
  readonly durable: boolean
  readonly expirySeconds: number
  readonly createdAtMs: number
  readonly connectedAtMs: number
  readonly disconnectedAtMs: number
  readonly subscriptions: number
  readonly inflight: number
  readonly queued: number
}

const summaryOf = (session: Session): SessionSummary => ({
  clientId: session.clientId,
  user: session.user,
  address: session.address,
  version: session.version,
  connected: session.client !== undefined,
  durable: session.durable,
  expirySeconds: session.expirySeconds,
  createdAtMs: session.createdAtMs,
  connectedAtMs: session.connectedAtMs,
  disconnectedAtMs: session.disconnectedAtMs,
  subscriptions: session.subscriptionCount,
  inflight: session.outbound.inflightCount,
  queued: session.outbound.queuedCount
})
export const summariesOf = (sessions: Iterable<Session>, offset: number, limit: number): ReadonlyArray<SessionSummary> => {
  const summaries: Array<SessionSummary> = []
  let index = 0
  for (const session of sessions) {
    if (index >= offset + limit) break
    if (index++ >= offset) summaries.push(summaryOf(session))
  }
  return summaries
}
