/**
 * Takes away what waits for a client, as an administrator asks for it.
 *
 * What a connected client was sent and has not acknowledged is on its way and stays: its identifier is in use. Of a client that is away that
 * goes too, but for messages of QoS 2 that it holds already: it has to let go of their identifiers. What a shared group gave goes back to it.
 */
import { release } from "./outbound/Delivery.js"
import type { Session } from "./Session.js"

/** Answers how many messages are gone. */
export const clearQueue = (session: Session): number => {
  const { context, durable, outbound } = session
  const waiting = outbound.takeFromQueue(() => true)
  const missed = outbound.clearFeed()
  const inflight = outbound.inflightCount
  if (session.client === undefined) outbound.withdraw(() => false)
  // A restart must not bring them back.
  if (durable) context.journal.progressChanged(session)
  const ofGroups = waiting.filter(({ group }) => group !== undefined)
  for (const delivery of ofGroups) release(delivery)
  return waiting.length - ofGroups.length + missed + inflight - outbound.inflightCount
}
