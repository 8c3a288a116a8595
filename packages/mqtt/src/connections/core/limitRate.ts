/**
 * Stops reading from a client for a while if it exceeds its own rate, or if it publishes while storage is behind.
 * The state is in fields of the connection, so that an idle client needs no further object.
 */
import type { Connection } from "@effectmq/network/connections/Connection"
import { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import type { Admission, ConnectionContext } from "./ConnectionContext.js"
import { pauseFor } from "./pauseFor.js"

export interface RateLimited {
  readonly connection: Pick<Connection, "pause" | "resume">
  readonly context: Pick<ConnectionContext, "after" | "counters" | "options" | "receivedAtMs">
  readonly state: string
  readonly clientId: string
  readonly admission: Admission | undefined
  /** The client's own limit, if it has one. */
  rate: RateLimiter | undefined
  /** The messages that the client has published since the last `limitRate`. */
  chunkMessages: number
  /** A shard of a stored topic that was behind when the client last published. */
  congestedShard: { isCongested?(): boolean } | undefined
  /** Cancels the current wait. */
  stopWaiting: (() => void) | undefined
}

/** How long a publisher waits between two checks of whether storage has caught up. */
const storageWaitMs = 10

const isStorageBehind = ({ admission, congestedShard }: RateLimited): boolean => {
  const space = admission?.tenant.space
  return space !== undefined && (space.log.isCongested || congestedShard?.isCongested?.() === true)
}

const readAfter = (client: RateLimited, waitMs: number): void => {
  client.stopWaiting = client.context.after(waitMs, () => {
    client.stopWaiting = undefined
    if (client.state !== "connected") return
    if (isStorageBehind(client)) readAfter(client, storageWaitMs)
    else client.connection.resume(pauseFor.rate)
  })
}

/** Counts a chunk of input, and pauses the connection if the client has to wait. */
export const limitRate = (client: RateLimited, bytes: number): void => {
  const messages = client.chunkMessages
  client.chunkMessages = 0
  if (messages > 0) client.congestedShard = client.admission?.tenant.space.streams.takeCongested(client.clientId)
  const isCongested = messages > 0 && isStorageBehind(client)
  if (!isCongested && client.rate === undefined) return
  const nowMs = client.context.receivedAtMs
  const own = client.rate === undefined ? 0 : client.rate.take(nowMs, messages, bytes)
  const waitMs = Math.max(own, isCongested ? storageWaitMs : 0)
  if (waitMs === 0 || client.state !== "connected") return
  if (own > 0) client.context.counters.rateLimited++
  client.connection.pause(pauseFor.rate)
  // Input that was read before the pause still arrives, and makes the wait longer.
  client.stopWaiting?.()
  readAfter(client, waitMs)
}

/** Applies the current `clientRate`. A client that waits is resumed, and its next input is counted against the new rate. */
export const followRate = (client: RateLimited): void => {
  const { clientRate } = client.context.options
  const isLimited = clientRate.messagesPerSecond > 0 || clientRate.bytesPerSecond > 0
  if (!isLimited) client.rate = undefined
  else if (client.rate === undefined) client.rate = new RateLimiter(clientRate)
  else client.rate.configure(clientRate)
  if (client.state !== "connected" || client.stopWaiting === undefined) return
  client.stopWaiting()
  client.stopWaiting = undefined
  client.connection.resume(pauseFor.rate)
}
