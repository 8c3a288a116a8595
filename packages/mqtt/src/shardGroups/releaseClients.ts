/**
 * MQTT's step in the departure of a shard group. It parks the sessions of the clients that can follow the group, and disconnects the others.
 */
import type { ActiveGroup, Departure } from "@effectmq/cluster/ShardGroups"
import type { MessagingService } from "@effectmq/messaging/Messaging"
import { HeldInput } from "@effectmq/network/connections/HeldInput"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import { ReasonCode } from "../codec/ReasonCode.js"
import { ClientConnection } from "../connections/core/ClientConnection.js"
import type { ConnectionContext } from "../connections/core/ConnectionContext.js"
import type { Delivery } from "../sessions/core/outbound/Delivery.js"
import type { TenantTable } from "./TenantTable.js"
import { canCarry } from "../handover/CarriedDeliveries.js"
import { CarryingRoom, carriedDeliveriesIn } from "../handover/CarriedMessages.js"
import { canMove, park } from "../handover/moveConnection.js"
import type { Parking } from "../handover/ParkedClient.js"

/**
 * All clients of a group wait for those with messages in flight: until these have made no progress for the gap, or for the longer limit.
 * The messages that are still in flight then move with their sessions.
 */
const acknowledgeGapMsMax = 750
const acknowledgeMsMax = 4000
/** How long another node may take to stop the input of the clients that it relays. */
const recallMsMax = 2000
/** Each client adds this much to the last two limits. */
const msPerClient = 0.05
/** How long a departure waits for the write or the will that precedes a CONNACK, and for the write that precedes a PUBLISH. */
const readyMsMax = 2000
const lookMs = 4

export interface DepartingGroup {
  readonly group: ActiveGroup
  readonly context: Pick<ConnectionContext, "after" | "follow" | "log" | "relay">
  readonly messaging: MessagingService
  readonly tenants: TenantTable
  readonly parking: Parking
}

export function* clientsOf(tenants: TenantTable): Generator<ClientConnection> {
  for (const { registry } of tenants.values())
    for (const { client } of registry.active) if (client instanceof ClientConnection) yield client
}

/** Repeats `look` until it returns true or the time is over. */
export const lookUntil = (context: Pick<ConnectionContext, "after">, msMax: number, look: Effect.Effect<boolean>) =>
  Effect.gen(function* () {
    if (yield* look) return
    const untilMs = performance.now() + msMax
    do yield* Effect.callback<void>((resume) => Effect.sync(context.after(lookMs, () => resume(Effect.void))))
    while (!(yield* look) && performance.now() < untilMs)
  })

/** Whether the next step of every exchange with the client is the client's. */
const canPark = ({ exchange, isAnswered, session }: ClientConnection): boolean =>
  isAnswered && exchange === undefined && session?.outbound.replaying === false && session.outbound.inOrder().every(canCarry)

const isIdle = (client: ClientConnection): boolean => client.session?.outbound.inflightCount === 0 && canPark(client)

/** The next step of such a delivery is the broker's, so its client is not to blame for the time. */
const waitsForStorage = ({ state }: Delivery): boolean => state === "gated" || state === "releasing"

/** A session that ends with its connection gives such a message back to the group. */
const awaitsSharedMessage = ({ session }: ClientConnection): boolean =>
  session?.durable === true &&
  session.outbound.inflight?.values().some(({ group, state }) => group !== undefined && state === "gated") === true

const disconnect = (client: ClientConnection): void => {
  // Its last acknowledgements must not make room for further messages.
  client.isMoving = true
  client.connection.handleWaitingInput()
  client.onShutdown()
}

const tooLongToMove = "disconnected a client whose queue is too long to move"

/**
 * Ends the sessions whose queues have grown too long since they were parked. The shared messages of an ended session may go to another parked
 * one, so the check is repeated until all the rest fit.
 */
const endOversized = ({ context, parking }: DepartingGroup, departure: Departure): Effect.Effect<void> =>
  Effect.gen(function* () {
    for (let count = Number.POSITIVE_INFINITY; parking.clients.size < count;) {
      const room = new CarryingRoom(departure)
      count = parking.clients.size
      yield* visitInSteps("mqtt.release-clients", parking.clients, (parked) => {
        const { clientId, context: own } = parked.session
        if (room.take(carriedDeliveriesIn(parked.session, parked.waiting))) return
        context.log("info", tooLongToMove, { clientId }, own.space.tenant)
        parked.end(ReasonCode.serverShuttingDown)
      })
    }
  })

export const releaseClients = (parts: DepartingGroup, departure: Departure): Effect.Effect<void> =>
  Effect.gen(function* () {
    const { context, group, messaging, parking, tenants } = parts
    const { follow, relay } = context
    const { isNodeStopping, nextEpoch } = departure
    const mayStay = (client: ClientConnection) =>
      nextEpoch !== undefined && (!isNodeStopping || relay?.wayBack(client.connection) !== undefined) && canMove(client)

    const unanswered: Array<ClientConnection> = []
    const hasAnswers = (client: ClientConnection) => client.state === "closing" || (client.isAnswered && mayStay(client))
    const isAnswered = () => {
      while (unanswered.length > 0 && hasAnswers(unanswered[unanswered.length - 1])) unanswered.pop()
      return unanswered.length === 0 && [...tenants.values()].every(({ registry }) => registry.wills.publishingCount === 0)
    }
    const settle = messaging.settle?.(departure, isAnswered) ?? departure.until(isAnswered)
    const hold = (client: ClientConnection): void => {
      if (mayStay(client)) client.parser.defer()
      else disconnect(client)
      if (!hasAnswers(client)) unanswered.push(client)
    }
    // A client that has its session and waits for CONNACK can move once it is connected. A member that is about to be disconnected first
    // gets the QoS 2 messages that were begun for it, because no other member may have them.
    const isUnready = (client: ClientConnection) =>
      client.state === "authenticating" ? nextEpoch !== undefined : awaitsSharedMessage(client) && !mayStay(client)
    // The shared messages that one client gives back must not go to another that is about to be disconnected.
    yield* visitInSteps("mqtt.release-clients", clientsOf(tenants), (client) => (client.isMoving = !mayStay(client)))
    const unready: Array<ClientConnection> = []
    yield* visitInSteps("mqtt.release-clients", clientsOf(tenants), (client) =>
      isUnready(client) ? void unready.push(client) : hold(client)
    )
    const areReady = Effect.sync(() => !unready.some(isUnready))
    yield* lookUntil(context, Math.min(readyMsMax, (departure.deadlineMs - performance.now()) / 4), areReady)
    yield* visitInSteps("mqtt.release-clients", unready, hold)
    yield* settle
    if (nextEpoch === undefined || follow === undefined) return

    const recalled: Array<ClientConnection> = []
    const room = new CarryingRoom(departure)
    const release = (client: ClientConnection): void => {
      const { connection } = client
      const wayBack = relay?.wayBack(connection)
      const separate = () => {
        if (!canPark(client) || client.admission?.tenant.isClosed() === true) return disconnect(client)
        // The deferred packets of a parked client leave with its connection, so only a disconnection here can still handle them.
        if (client.session !== undefined && !room.take(carriedDeliveriesIn(client.session))) {
          context.log("info", tooLongToMove, { clientId: client.clientId }, client.session.context.space.tenant)
          return disconnect(client)
        }
        const login = park(client, parking, group.groupId, nextEpoch)
        client.handTo((unread) => {
          if (wayBack !== undefined) {
            wayBack.handBack(login, unread, undefined)
            return new HeldInput(connection)
          }
          const handler = follow(connection, login)
          for (const chunk of unread) handler.onData(chunk)
          return handler
        })
      }
      if (wayBack === undefined) return separate()
      recalled.push(client)
      wayBack.recall(separate)
    }
    const busy = new Set(clientsOf(tenants))
    const extraMs = msPerClient * busy.size
    let progress = { inflightCount: 0, atMs: performance.now() }
    const releaseIdle = Effect.gen(function* () {
      let inflightCount = 0
      let isStoring = false
      yield* visitInSteps("mqtt.release-clients", busy, (client) => {
        const outbound = client.session?.outbound
        if (outbound === undefined) return busy.delete(client)
        client.parser.defer()
        // The retained messages of a new subscription are sent to their end first.
        client.isMoving = !outbound.replaying
        inflightCount += outbound.inflightCount
        if (!mayStay(client)) disconnect(client)
        else if (isIdle(client)) release(client)
        else return (isStoring ||= outbound.inOrder().some(waitsForStorage))
        return busy.delete(client)
      })
      if (isStoring || inflightCount !== progress.inflightCount) progress = { inflightCount, atMs: performance.now() }
      return busy.size === 0 || group.isLost() || performance.now() - progress.atMs > acknowledgeGapMsMax
    })
    // Each of the two waits leaves half of the remaining time to the steps after it.
    const limited = (msMax: number) => Math.min(msMax + extraMs, (departure.deadlineMs - performance.now()) / 2)
    yield* lookUntil(context, limited(acknowledgeMsMax), releaseIdle)
    yield* visitInSteps("mqtt.release-clients", busy, (client) => {
      if (client.isMoving && mayStay(client) && canPark(client)) release(client)
    })
    const areBack = Effect.sync(() => {
      while (recalled.at(-1)?.state === "closing") recalled.pop()
      return recalled.length === 0
    })
    yield* lookUntil(context, limited(recallMsMax), areBack)
    yield* visitInSteps("mqtt.release-clients", clientsOf(tenants), (client) => {
      const { admission, clientId } = client
      context.log(
        "info",
        "disconnected a client that was not ready for its session to move",
        { clientId },
        admission?.principal.tenant
      )
      disconnect(client)
    })
    yield* endOversized(parts, departure)
    yield* settle
  })
