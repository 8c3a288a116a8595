/**
 * Saves the parked sessions of a departing shard group, and parks them again in its next activation.
 *
 * A session that is not carried looks to that activation as after a crash: its will is published, and its connection is closed on arrival.
 */
import type { Departure, Handover } from "@effectmq/cluster/ShardGroups"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { CarriedSession } from "@effectmq/schemas/rpc/Handover"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { type Delivery, notStored } from "../sessions/core/outbound/Delivery.js"
import { storedOf } from "../sessions/core/KeptSubscription.js"
import type { Session } from "../sessions/core/Session.js"
import type { SessionContext } from "../sessions/core/SessionPorts.js"
import { willOriginOf } from "../sessions/core/Origins.js"
import * as Records from "../sessions/core/SessionRecords.js"
import type { SessionRegistry } from "../sessions/SessionRegistry.js"
import { makeSession } from "../persistence/makeSession.js"
import { attachWithDeliveries, carriedDeliveriesOf, isCovered } from "./CarriedDeliveries.js"
import { CarryingRoom, MessageSaver, recordBytesMax, takeMessages } from "./CarriedMessages.js"
import { ParkedClient, type Parking } from "./ParkedClient.js"

const nameOf = (tenant: string): string => `mqtt/${tenant}`
const textOf = (bytes: Buffer): string => bytes.toString("base64")
const bytesOf = (text: string): Buffer => Buffer.from(text, "base64")

const cleanOf = (session: Session): CarriedSession["clean"] => ({
  header: textOf(Records.encodeHeader(session.header())),
  subscriptions: Array.from(session.subscriptions, ([text, kept]) => [
    text,
    textOf(Records.encodeSubscription(storedOf(text, kept)))
  ]),
  progress:
    session.inboundCount === 0 && session.nextHandOut === 1
      ? undefined
      : textOf(Records.encodeProgress({ ...session.progress(), positions: [], inflight: [] }))
})

const encode = (parked: ParkedClient, waiting: ReadonlyArray<Delivery>, saver: MessageSaver): Buffer => {
  const { receiveMaximum, session } = parked
  const carried: CarriedSession = {
    clientId: session.clientId,
    connection: session.connection,
    connectedAtMs: session.connectedAtMs,
    address: session.address,
    receiveMaximum,
    resting: [...session.subscriptions].flatMap(([text, { isResting }]) => (isResting ? [text] : [])),
    waiting: waiting.map((delivery) => saver.save(delivery)),
    inflight: session.outbound.inflightCount === 0 ? undefined : carriedDeliveriesOf(parked, saver),
    clean: session.durable ? undefined : cleanOf(session)
  }
  return Buffer.from(JSON.stringify(carried))
}

/** To be run once nothing is published in the group any more. */
export const saveParked = (parking: Parking, departure: Departure): Effect.Effect<void> =>
  Effect.gen(function* () {
    const saversByTenant = new Map<string, MessageSaver>()
    const dropped = { clients: 0, messages: 0 }
    const room = new CarryingRoom(departure)
    yield* visitInSteps("mqtt.carried-sessions", parking.clients, (parked) => {
      const { context, outbound } = parked.session
      const waiting = [...parked.waiting, ...outbound.takeFromQueue(({ source }) => source === notStored)]
      const { tenant } = context.space
      const saver = saversByTenant.getOrInsertComputed(tenant, () => new MessageSaver(departure, tenant))
      const record = room.take([...outbound.inOrder(), ...waiting]) ? encode(parked, waiting, saver) : undefined
      if (record !== undefined && record.length <= recordBytesMax) return departure.save(nameOf(tenant), record)
      dropped.clients++
      for (const { group, source } of [...waiting, ...outbound.inOrder()]) {
        dropped.messages++
        if (group !== undefined && source === notStored) context.space.counters.sharedDropped++
      }
    })
    if (dropped.clients > 0)
      yield* Effect.annotateLogs(Effect.logWarning("disconnecting MQTT clients whose queues are too long to move"), dropped)
  })

/** The stored wills that the restore is about to publish. */
type DueWills = Pick<Map<string, unknown>, "delete">

export type RestoreParked = (context: SessionContext<Session>, registry: SessionRegistry, wills: DueWills) => Effect.Effect<void>

const sessionOf = (carried: CarriedSession, ...[context, registry, wills]: Parameters<RestoreParked>) => {
  const { clean, clientId, connection, inflight = [] } = carried
  const stored = registry.get(clientId)
  if (clean === undefined || stored !== undefined) {
    const isCurrent = stored?.connection === connection && stored.disconnectedAtMs === 0 && isCovered(stored, inflight)
    return isCurrent ? stored : undefined
  }
  const header = Records.decodeHeader(bytesOf(clean.header))
  const willOrigin = header.will && willOriginOf(clientId, header.incarnation, connection)
  // Without the record, the will has been published since the session was saved.
  if (willOrigin !== undefined && !wills.delete(willOrigin)) return undefined
  const subscriptionsByFilter = new Map(
    clean.subscriptions.map(([text, one]) => [text, Records.decodeSubscription(bytesOf(one))])
  )
  const progress = clean.progress === undefined ? undefined : Records.decodeProgress(bytesOf(clean.progress))
  const session = makeSession(context, clientId, { header, subscriptionsByFilter, progress }, progress, false)
  session.willOrigin = willOrigin
  registry.restored(session)
  return session
}

export const restoreParked =
  (parking: Parking, handover: Handover): RestoreParked =>
  (context, registry, wills) => {
    const messageOf = takeMessages(handover, context.space.tenant)
    return visitInSteps("mqtt.carried-sessions", handover.take(nameOf(context.space.tenant)), (record) => {
      const carried = parseChecked(CarriedSession, record)
      const session = sessionOf(carried, context, registry, wills)
      if (session === undefined) return
      const parked = new ParkedClient(session, carried.receiveMaximum, registry, parking)
      session.address = carried.address
      registry.connect(session, parked, carried.connectedAtMs)
      for (const text of carried.resting) session.rest(text)
      attachWithDeliveries(parked, carried.inflight ?? [], messageOf)
      for (const waiting of carried.waiting) {
        const { group, qos, retain: retainAsPublished, subscriptionIds } = waiting
        const match = {
          subscriber: session,
          filters: [],
          qos,
          noLocal: false,
          retainAsPublished,
          subscriptionIds,
          since: [],
          group: group && context.space.group(group[1], group[0])
        }
        const message = messageOf(waiting)
        if (message !== undefined) session.outbound.deliver(message, match)
      }
    })
  }
