/**
 * Rebuilds the persistent sessions of a tenant at start, from what `SessionStore` holds and the log.
 *
 * The order matters: sessions and their subscriptions first; then the messages that were in flight; then the log's QoS 2
 * origins since the checkpoint; then shared groups and delayed messages go on, and timers begin.
 */
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import type { Message } from "@effectmq/messaging/messages/Message"
import { findRetained } from "@effectmq/messaging/space/findRetained"
import { delayedPrefix } from "@effectmq/messaging/delayed/Delayed"
import type { ReadCallback } from "@effectmq/messaging/log/MessageLog"
import type { SharedGroup } from "@effectmq/messaging/subscribers/SharedGroup"
import type { TenantSpace } from "@effectmq/messaging/space/TenantSpace"
import { parseFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import { inSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { StorageError } from "@effectmq/storage/StorageError"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Effect from "effect/Effect"
import { Delivery, handOutGate, messageGate, notStored, retainedSource } from "../sessions/core/outbound/Delivery.js"
import type { Session } from "../sessions/core/Session.js"
import type { SessionContext } from "../sessions/core/SessionPorts.js"
import type { StoredDelivery, StoredWill } from "../sessions/core/SessionRecords.js"
import { readOrigin, readWillOrigin } from "../sessions/core/Origins.js"
import { UnloadedMessage, unloadedBytesMin, unloadedOf } from "../sessions/core/outbound/UnloadedMessage.js"
import { DormantSessions } from "../persistence/DormantSessions.js"
import type { RestoreParked } from "../handover/CarriedSessions.js"
import { makeSession, noLimits } from "../persistence/makeSession.js"
import { withinLog } from "../persistence/withinLog.js"
import type { SessionRegistry } from "../sessions/SessionRegistry.js"
import type { OpenedSessions } from "../SessionStore.js"
import type { LoadedSession } from "../persistence/LoadedSession.js"

interface Wanted {
  readonly source: number
  readonly offset: number
  /** Of a retained message. */
  readonly topic: string
  /** An `UnloadedMessage` may take the place of its message. */
  readonly canUnload: boolean
  message: Message | undefined
}

const readBytesMax = 1024 * 1024

export const restoreSessions = (
  context: SessionContext<Session>,
  registry: SessionRegistry,
  opened: OpenedSessions,
  restoreParked?: RestoreParked
): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    const { space } = context
    // `rebuild` keeps the loaded records alive until the last dormant session is awake. No other closure may outlast the restore.
    const { store } = opened
    const wanted: Array<Wanted> = []
    const finishers: Array<() => void> = []
    const unwritten: Array<() => void> = []
    const { backlogs } = store
    yield* store.fitToLog(space.log, space.isFinalized)
    /** The sessions that referred to lost records of the log. They are all urgent, so none is rebuilt later. */
    const fitted: Array<Session> = []
    const rebuild = (clientId: string, asStored: LoadedSession): Session => {
      const loaded = withinLog(asStored, backlogs.logEnds)
      const progress = loaded.progress && backlogs.restored(store.withoutReleased(loaded.progress, space.log), space.log)
      const session = makeSession(context, clientId, loaded, progress)
      registry.restored(session)
      if (loaded !== asStored) fitted.push(session)
      const places = (loaded.progress?.inflight ?? []).map((stored) => ({ stored, place: placeOf(stored, wanted) }))
      if (places.length > 0) finishers.push(() => restoreInflight(space, session, places, unwritten))
      return session
    }
    yield* visitInSteps("mqtt.session-restore", opened.sessionsByClientId, ([clientId, loaded]) => rebuild(clientId, loaded))
    if (opened.undecoded !== undefined && opened.undecoded.size > 0) {
      const dormant = new DormantSessions(context, opened.undecoded, rebuild)
      registry.sessionsByClientId.dormant = dormant
      registry.passIncarnation(opened.undecoded.incarnationMax)
      yield* inSteps("mqtt.session-restore", dormant.wakeUrgent.bind(dormant))
    }
    if (registry.size > 0) yield* space.log.indexTails
    yield* fetchAll(space, wanted)
    yield* visitInSteps("mqtt.session-restore", finishers, (finish) => finish())

    /** What the broker has taken over by its origin, in the log or to be published later, counts as received. */
    const willsByOrigin = new LargeMap<string, StoredWill>()
    yield* visitInSteps("mqtt.session-restore", opened.willsByOrigin, ([origin, will]) => willsByOrigin.set(origin, will))
    const fold = (origin: string) => {
      const will = readWillOrigin(origin)
      if (will !== undefined) {
        registry.passIncarnation(will.incarnation)
        if (willsByOrigin.delete(origin)) context.journal.willChanged(will.clientId, origin, undefined)
        registry.wills.foundPublished(will)
      }
      const found = readOrigin(origin)
      if (found === undefined) return
      registry.passIncarnation(found.incarnation)
      const session = registry.get(found.clientId)
      if (session === undefined || session.incarnation !== found.incarnation) return
      session.inbound.fold(found.packetId, found.use)
      session.progressMoved()
    }
    const fired = new Set<string>()
    yield* space.log.originsSince(store.checkpointPositions, ({ origin }) => {
      if (origin.startsWith(delayedPrefix)) {
        fired.add(origin)
        fold(origin.slice(delayedPrefix.length))
      } else {
        fold(origin)
      }
    })
    yield* visitInSteps("mqtt.session-restore", space.delayed.ids(), (id) => fold(id.slice(delayedPrefix.length)))
    yield* visitInSteps(
      "mqtt.session-restore",
      registry.sessionsByClientId.awake(),
      (session) => session.inboundCount > 0 && session.inbound.settle()
    )
    // Progress that is written earlier would lack the messages in flight. From here on, the log can grow.
    yield* store.rewrite(fitted.splice(0))
    if (restoreParked !== undefined) yield* restoreParked(context, registry, willsByOrigin)
    space.restored(fired, (holder) => {
      const session = registry.get(holder.clientId)
      return session?.incarnation !== holder.incarnation || holder.handOut < session.nextHandOut
    })
    yield* visitInSteps("mqtt.session-restore", unwritten, (write) => write())
    yield* visitInSteps("mqtt.session-restore", willsByOrigin, (will) => registry.wills.resume([will]))
    registry.begin()
  }).pipe(
    Effect.mapError((cause) => {
      const message = `the MQTT sessions of tenant ${context.space.tenant} cannot be restored: ${cause.message}`
      return definiteError({ reason: cause.reason, message, cause })
    })
  )

const placeOf = (stored: StoredDelivery, wanted: Array<Wanted>): Wanted | undefined => {
  if (stored.source === notStored) return undefined
  const { source, offset, topic } = stored
  const place: Wanted = { source, offset, topic, canUnload: stored.groupFilter === undefined, message: undefined }
  wanted.push(place)
  return place
}

/** Reads the messages at all places, each stretch of the log once. */
const fetchAll = (space: TenantSpace, wanted: ReadonlyArray<Wanted>): Effect.Effect<void, StorageError> => {
  const bySource = new Map<number, Array<Wanted>>()
  const kept = { bytes: 0 }
  for (const place of wanted) {
    if (place.source >= space.log.sourceCount) continue
    const places = bySource.get(place.source) ?? []
    bySource.set(place.source, places)
    places.push(place)
  }
  return Effect.forEach(
    bySource,
    ([source, places]) =>
      source === retainedSource
        ? fetchRetained(space, places)
        : fetchFrom(
            space,
            source,
            places.sort((a, b) => a.offset - b.offset),
            kept
          ),
    { discard: true }
  )
}

const fetchRetained = (space: TenantSpace, places: ReadonlyArray<Wanted>): Effect.Effect<void, StorageError> =>
  Effect.forEach(
    places,
    (place) =>
      Effect.map(space.retained.fetch(place.topic, place.offset), (message) => {
        place.message = message
      }),
    { discard: true }
  )

/** A failed read is not repeated here: a restore cannot be interrupted, and the group can move to a sound replica only once it has ended. */
const fetchFrom = (
  space: TenantSpace,
  source: number,
  places: ReadonlyArray<Wanted>,
  kept: { bytes: number }
): Effect.Effect<void, StorageError> =>
  Effect.gen(function* () {
    const { offlineInflight } = (yield* MemoryBudget).of
    let next = 0
    const keep = (place: Wanted, message: Message | undefined): void => {
      if (message === undefined) return
      const isUnloaded = place.canUnload && message.sizeBytes >= unloadedBytesMin && kept.bytes >= offlineInflight.bytesMax
      place.message = isUnloaded ? unloadedOf(message) : message.compact()
      kept.bytes += place.message.sizeBytes
    }
    const take: ReadCallback = (entries, nextOffset) => {
      const messagesByOffset = new Map(entries.map(({ offset, message }) => [offset, message]))
      do keep(places[next], messagesByOffset.get(places[next].offset))
      while (++next < places.length && places[next].offset < nextOffset)
    }
    // An offset that has not been dispatched was never durable.
    while (next < places.length && places[next].offset < space.log.dispatched(source))
      yield* space.log.readOnce(source, places[next].offset, readBytesMax, () => true, take)
  })

const restoreInflight = (
  space: TenantSpace,
  session: Session,
  places: ReadonlyArray<{ readonly stored: StoredDelivery; readonly place: Wanted | undefined }>,
  unwritten: Array<() => void>
): void => {
  const deliveries: Array<Delivery> = []
  for (const { stored, place } of places) {
    const { source, offset, qos, groupFilter, handOut } = stored
    const message = place?.message
    if (message === undefined && source === retainedSource && !stored.released && space.peers?.retained !== undefined) {
      deliveries.push(fetchFromOwner(space, session, stored, unwritten))
      continue
    }
    // QoS 1 of a shared group goes to whoever of it is there; QoS 2 stays with whom it was begun [MQTT-4.8.2-4].
    if (groupFilter !== undefined && qos === 1) continue
    if (message === undefined && qos === 1) continue
    const group = groupOf(space, groupFilter)
    const holder = { clientId: session.clientId, incarnation: session.incarnation, handOut }
    const claim = group === undefined ? "known" : space.claim(group, source, offset, holder)
    // It had not been sent when its session ended, which the crash undid; another member has it.
    if (claim === "another's") continue
    const delivery = new Delivery(message, qos, stored.retain, stored.subscriptionIds, group, source, offset)
    delivery.packetId = stored.packetId
    delivery.handOut = handOut
    if (stored.released || message === undefined) {
      // Of a message that is gone the client must let go too: it may take the next one under the identifier for the same.
      delivery.state = "released"
      delivery.dup = true
    } else if (claim === "unknown") {
      // It waited for its group to know of it, so it has never been sent.
      delivery.state = "gated"
      delivery.awaits = handOutGate
      unwritten.push(() => session.outbound.handOut(delivery))
    } else {
      delivery.state = "unsent"
      delivery.dup = true
    }
    deliveries.push(delivery)
  }
  session.outbound.restore(deliveries)
}

/** The delivery waits for its message, which the owner of the topic has unless it was replaced. Its `offset` is the time of publishing. */
const fetchFromOwner = (space: TenantSpace, session: Session, stored: StoredDelivery, later: Array<() => void>): Delivery => {
  const { offset, qos, topic } = stored
  const unloaded = new UnloadedMessage({ topic, qos, retain: true, publishedAtMs: offset, expiresAtMs: 0, publisher: "" }, 0)
  const delivery = new Delivery(unloaded, qos, stored.retain, stored.subscriptionIds, undefined, retainedSource, offset)
  Object.assign(delivery, { packetId: stored.packetId, state: "gated", awaits: messageGate, dup: true })
  const found = ([message]: ReadonlyArray<Message>) => {
    session.outbound.restoreMessage(delivery, message?.publishedAtMs === offset ? message : undefined)
    session.outbound.opened(delivery, messageGate)
  }
  later.push(() => findRetained(space, topic, 1, found))
  return delivery
}

const groupOf = (space: TenantSpace, groupFilter: string | undefined): SharedGroup | undefined => {
  const parsed = groupFilter === undefined ? undefined : parseFilter(groupFilter, noLimits)
  return parsed === undefined || typeof parsed === "string" || parsed.kind !== "shared"
    ? undefined
    : space.group(parsed.filter, parsed.group)
}
