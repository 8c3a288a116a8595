/**
 * Finishes a shard group's publishes before a planned move or stop, and tells the next activation which forwarded messages it has taken.
 *
 * Invariant: while `settle` waits for other groups, it takes their messages. Two groups that depart together would otherwise block each other.
 */
import type { Departure, Handover } from "@effectmq/cluster/ShardGroups"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { CarriedPeers } from "@effectmq/schemas/rpc/Handover"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { PeerGroups } from "./PeerGroups.js"

const recordName = "peers"

export const carriedPeersOf = (handover: Handover | undefined): CarriedPeers | undefined =>
  handover?.take(recordName).map((record) => parseChecked(CarriedPeers, record))[0]

/** Returns a test of whether the messages published so far have arrived. Other protocols may keep publishing. */
const watchPublished = (peers: PeerGroups): (() => boolean) => {
  const tests: Array<() => boolean> = []
  for (const { link, queue } of peers.groupsById.values()) {
    queue.flush(link)
    const { newest } = queue
    tests.push(() => queue.acknowledgedUpTo >= newest)
  }
  for (const tenant of peers.tenants())
    tests.push(tenant.space.streams.watchAppends(), () => tenant.retainedWriteCount === 0 && tenant.space.shared.isSettled)
  return () => tests.every((holds) => holds())
}

/** See `MessagingService.settle`. */
export const settle = (peers: PeerGroups, departure: Departure, isAnswered = () => true): Effect.Effect<void> =>
  Effect.gen(function* () {
    const groups = () => [...peers.groupsById.values()]
    const waitForOthers = (holds: () => boolean) => {
      if (holds()) return Effect.void
      peers.isDeferring = false
      for (const { host } of groups()) host?.takeDeferred()
      return departure.until(holds)
    }
    // The next activation continues these sources from storage.
    for (const { space } of peers.tenants()) {
      space.shared.isDeparting = true
      space.delayed.stop()
      space.streams.stopRelaying()
    }
    yield* waitForOthers(() => peers.gate.heldCount === 0 && isAnswered())
    yield* waitForOthers(watchPublished(peers))
    peers.isDeferring = departure.nextEpoch !== undefined
    if (!peers.isDeferring) return
    const isDelivered = () => [...peers.tenants()].every(({ space }) => space.log.crowdSlices.pendingCount === 0)
    yield* departure.until(() => groups().every(({ inbox }) => inbox.isSettled) && isDelivered())
  })

/** To be run after the group's links are opened, so that its finalizer can still use them. */
export const followDeparture = (peers: PeerGroups, handover: Handover): Effect.Effect<void, never, Scope> => {
  let begun: Departure | undefined
  handover.onDeparture((departure) => Effect.map(settle(peers, departure), () => void (begun = departure)))
  return Effect.addFinalizer(() =>
    Effect.gen(function* () {
      if (begun === undefined) return
      yield* begun.until(watchPublished(peers))
      if (begun.nextEpoch === undefined) return
      const inboxes = Array.from(peers.groupsById.values(), ({ inbox }) => inbox.carried())
      const carried: CarriedPeers = { lineage: peers.carried?.lineage ?? peers.start, inboxes }
      begun.save(recordName, Buffer.from(JSON.stringify(carried)))
    })
  )
}
