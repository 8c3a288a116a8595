/**
 * What clients of a tenant left on this node goes when the tenant does, whichever node was told to delete it: a new tenant of that name
 * finds nothing. Its sessions end too, at once. What was deleted while a shard group was offline is cleared as it is activated.
 */
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { register } from "@effectmq/cluster/ShardGroups"
import { Messaging } from "@effectmq/messaging/Messaging"
import type { RetainedCursor, RetainedEntry } from "@effectmq/messaging/retained/RetainedEntry"
import { haveGroupsChanged } from "@effectmq/metadata/core/placement/Groups"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import * as FiberHandle from "effect/FiberHandle"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { ServedProtocols } from "../Protocol.js"
import { ServerSettings } from "../ServerSettings.js"

const lateClearingsMs = [2_000, 10_000, 60_000]
/** An expired retained message is counted but not found, so the passes need a limit. */
const passesMax = 5

function* entriesOf(cursor: RetainedCursor): Generator<RetainedEntry | undefined> {
  while (!cursor.done) yield cursor.next(8)
}

/** Ends sessions and connections, then takes away what is retained or waits. */
export const clear = (name: string): Effect.Effect<void, never, ServedProtocols | Messaging> =>
  Effect.gen(function* () {
    for (const protocol of (yield* ServedProtocols).values()) protocol.clearTenant?.(name)
    // The messages of all spaces are chosen before the first pause, so those of a new tenant of the same name stay.
    const found = (yield* Messaging)
      .spaces()
      .filter(({ tenant }) => tenant === name)
      .map((space) => ({ space, ids: space.delayed.snapshotIds(), cursor: space.retained.find("#") }))
    for (const { ids, space } of found) yield* visitInSteps("admin.tenant-removal", ids, (id) => space.delayed.cancel(id))
    for (const { cursor, space } of found)
      yield* visitInSteps(
        "admin.tenant-removal",
        entriesOf(cursor),
        (entry) => entry && space.retained.delete(entry.message.topic)
      )
  })

export const layer: Layer.Layer<never, never, Metadata | ServedProtocols | Messaging | ServerSettings> = Layer.effectDiscard(
  Effect.gen(function* () {
    const metadata = yield* Metadata

    const configured = (yield* ServerSettings).live.current["mqtt.tenant"]
    const run = yield* FiberSet.makeRuntime<ServedProtocols | Messaging>()
    const messaging = yield* Messaging
    const deletedSpaces = () => {
      const { tenantsById } = metadata.image()
      return tenantsById.size === 0
        ? []
        : messaging.spaces().filter(({ tenant }) => !tenantsById.has(tenant) && tenant !== configured)
    }
    const hasLeftovers = (name: string) =>
      deletedSpaces().some(({ delayed, retained, tenant }) => tenant === name && delayed.count + retained.count > 0)
    // Messages can arrive while a pass pauses, for example when a delayed message falls due and is retained.
    const clearWholly = (name: string) =>
      Effect.gen(function* () {
        yield* clear(name)
        for (let pass = 1; pass < passesMax && hasLeftovers(name); pass++) {
          // The tenant may have been created again through another node.
          yield* metadata.sync
          if (hasLeftovers(name)) yield* clear(name)
        }
      }).pipe(Effect.ignore)
    const clearDeleted = Effect.sync(() => {
      for (const name of new Set(deletedSpaces().map(({ tenant }) => tenant))) run(clearWholly(name))
    })
    yield* register((group) => group.afterActivation(clearDeleted))
    // After a change of the groups, retained messages of a deleted tenant can still arrive from a group that was away.
    const lateClearing = yield* FiberHandle.make()
    const hasLateArrivals = Effect.sync(() => deletedSpaces().some(({ retained }) => retained.count > 0))
    const clearLater = Effect.forEach(
      lateClearingsMs,
      (delayMs) =>
        Effect.delay(Effect.ignore(Effect.when(Effect.andThen(metadata.sync, clearDeleted), hasLateArrivals)), delayMs),
      { discard: true }
    )
    yield* Effect.acquireRelease(
      Effect.sync(() =>
        metadata.onChange(({ after, before, tenants }) => {
          if (haveGroupsChanged(before, after)) run(FiberHandle.run(lateClearing, clearLater))
          for (const name of tenants.removed.keys()) run(clearWholly(name))
        })
      ),
      (stop) => Effect.sync(stop)
    )
  })
)
