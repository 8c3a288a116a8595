/**
 * Keeps one link of a channel open to each of a changing set of shard groups, until the scope closes.
 */
import type { NodeLink, NodeLinkHandler, NodeTarget, NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as FiberMap from "effect/FiberMap"
import type { Scope } from "effect/Scope"

export interface WantedLink extends NodeTarget {
  readonly channel: string
  readonly open: (link: NodeLink) => NodeLinkHandler
}

const retryMs = 100

/** Returns the function that names the wanted links. A link stays open as long as its group, address and channel stay the same. */
export const keepLinks = (
  transport: NodeTransportService
): Effect.Effect<(wanted: ReadonlyArray<WantedLink>) => void, never, Scope> =>
  Effect.gen(function* () {
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const fibers = yield* FiberMap.make<string>()
    const run = yield* FiberMap.runtime(fibers)<never>()
    const call = ({ address, channel, nodeId, open }: WantedLink) =>
      Effect.gen(function* () {
        const closed = yield* Deferred.make<void>()
        const link = yield* transport.connect({ nodeId, address }, channel, (made) => {
          const handler = open(made)
          return {
            onFrame: (frame) => handler.onFrame(frame),
            onDrain: () => handler.onDrain?.(),
            onClose: (reason) => {
              handler.onClose(reason)
              Deferred.doneUnsafe(closed, Exit.void)
            }
          }
        })
        yield* Effect.onInterrupt(Deferred.await(closed), () => Effect.sync(() => link.close("no longer needed")))
      }).pipe(Effect.ignore, Effect.andThen(Effect.sleep(retryMs)), Effect.forever)
    let called = new Set<string>()
    return (links) => {
      const wanted = new Map(links.map((link) => [`${link.nodeId}@${link.address} ${link.channel}`, link]))
      for (const [key, link] of wanted) if (!called.has(key)) run(key, call(link))
      for (const key of called) if (!wanted.has(key)) runFork(FiberMap.remove(fibers, key))
      called = new Set(wanted.keys())
    }
  })
