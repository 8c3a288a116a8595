/**
 * Holds a PUBLISH back until its tenant's rate allows it. The packets behind it wait too, and all other clients are served as before.
 */
import { waitForRate } from "@effectmq/security/rates/core/waitForRate"
import type { Connection } from "@effectmq/network/connections/Connection"
import { encodePingresp } from "../../codec/Ping.js"
import type { ConnectionContext, TenantSessions } from "./ConnectionContext.js"

/** A connection has this only once it has waited. */
export interface TenantRateWaits {
  /** Infinite during a wait. */
  endedAtMs: number
  answeredAtMs: number
}

export interface WaitingPublisher {
  readonly connection: Connection
  readonly context: Pick<ConnectionContext, "after" | "counters" | "nowMs" | "shuttingDown">
  readonly state: string
  readonly keepAliveSeconds: number
  tenantRateWaits: TenantRateWaits | undefined
}

/** The client's silence may be the broker's doing. */
export const hasWaitedLately = ({ context, keepAliveSeconds, tenantRateWaits }: WaitingPublisher): boolean =>
  tenantRateWaits !== undefined && context.nowMs() - tenantRateWaits.endedAtMs < keepAliveSeconds * 1000

/** A PINGREQ may be among the packets that wait, and its client would disconnect without an answer [MQTT5 3.1.2.10]. */
const keepAlive = ({ connection, context, keepAliveSeconds }: WaitingPublisher, waits: TenantRateWaits): void => {
  const nowMs = context.nowMs()
  if (keepAliveSeconds === 0 || connection.saturated || nowMs - waits.answeredAtMs < (keepAliveSeconds * 1000) / 3) return
  waits.answeredAtMs = nowMs
  encodePingresp(connection)
}

/** Returns undefined if the connection is about to end or to move, which no rate may delay. */
export const waitForTenantRate = (
  client: WaitingPublisher,
  tenant: TenantSessions,
  waitMs: number
): Promise<void> | undefined => {
  const { context } = client
  const mayWait = () => client.state === "connected" && !context.shuttingDown && tenant.mayWaitForRate()
  if (!mayWait()) return undefined
  context.counters.rateLimited++
  const nowMs = context.nowMs()
  const earlier = client.tenantRateWaits
  const waits = earlier !== undefined && nowMs - earlier.endedAtMs < 1000 ? earlier : { endedAtMs: 0, answeredAtMs: nowMs }
  client.tenantRateWaits = waits
  waits.endedAtMs = Number.POSITIVE_INFINITY
  const isOver = (): boolean => {
    if (!mayWait()) return true
    keepAlive(client, waits)
    return false
  }
  keepAlive(client, waits)
  return new Promise((resolve) =>
    waitForRate({ rate: tenant.account.rate, time: context, waitMs, isOver }, () => {
      waits.endedAtMs = context.nowMs()
      resolve()
    })
  )
}
