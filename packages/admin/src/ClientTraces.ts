/**
 * Watches a client on all nodes. The node that was asked polls each for what it has recorded.
 *
 * Invariant: a watch that is not polled ends by itself, so a node that dies leaves nothing behind on the others.
 */
import { brokerNodes } from "@effectmq/messaging/BrokerNodes"
import * as NodeQuestions from "@effectmq/network/NodeQuestions"
import type { NodeTarget } from "@effectmq/network/NodeTransport"
import { PacketTraces, type PacketWatch } from "@effectmq/network/PacketTraces"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { ServerSettings } from "./ServerSettings.js"

const channel = "trace/1"
const leaseMs = 10_000
const answerMsMax = 2000
/** On one node. */
const watchesMax = 16

export interface Poll {
  /** Unique in the cluster. */
  readonly watchId: string
  readonly clientId: string
  readonly isLast: boolean
}

type Recorded = Awaited<ReturnType<PacketWatch["take"]>>

export interface NodeRecord {
  readonly nodeId: number
  /** undefined: the node does not answer, or has too many watches. */
  readonly recorded: Recorded | undefined
}

export class ClientTraces extends Context.Tag("@effectmq/admin/ClientTraces")<
  ClientTraces,
  {
    /** Begins or renews a watch on every node, this one first; answers what they have recorded since the last poll. */
    poll(poll: Poll): Effect.Effect<ReadonlyArray<NodeRecord>>
  }
>() {}

export const layer = Layer.scoped(
  ClientTraces,
  Effect.gen(function* () {
    const packets = yield* PacketTraces
    const nodes = yield* brokerNodes
    const ownId = (yield* ServerSettings).atStart.settings["node.id"]
    const leasesById = new Map<string, { readonly watch: PacketWatch; readonly timer: NodeJS.Timeout }>()
    const end = (watchId: string) => {
      const lease = leasesById.get(watchId)
      leasesById.delete(watchId)
      clearTimeout(lease?.timer)
      lease?.watch.close()
    }
    yield* Effect.addFinalizer(() => Effect.sync(() => [...leasesById.keys()].forEach(end)))

    const pollHere = async ({ clientId, isLast, watchId }: Poll): Promise<Recorded | undefined> => {
      let lease = leasesById.get(watchId)
      if (lease === undefined) {
        if (packets === undefined || leasesById.size >= watchesMax) return undefined
        lease = { watch: packets.watch(clientId), timer: setTimeout(end, leaseMs, watchId) }
        leasesById.set(watchId, lease)
      }
      lease.timer.refresh()
      if (isLast) end(watchId)
      return lease.watch.take()
    }
    const questions =
      nodes &&
      (yield* NodeQuestions.make(nodes.transport, channel, (poll, _, answer) => {
        void pollHere(poll as Poll).then((recorded) => answer({ recorded }))
      }))
    const pollThere = (target: NodeTarget, poll: Poll) =>
      Effect.async<Recorded | undefined>((resume) =>
        questions?.ask(target, poll, (answer) => resume(Effect.succeed((answer as NodeRecord | undefined)?.recorded)))
      ).pipe(
        Effect.timeout(answerMsMax),
        Effect.orElseSucceed(() => undefined)
      )

    return {
      poll: (poll) =>
        Effect.gen(function* () {
          const own = { nodeId: ownId, recorded: yield* Effect.promise(() => pollHere(poll)) }
          const others = yield* Effect.forEach(
            nodes?.alive().filter(({ nodeId }) => nodeId !== ownId) ?? [],
            (target) => Effect.map(pollThere(target, poll), (recorded) => ({ nodeId: target.nodeId, recorded })),
            { concurrency: "unbounded" }
          )
          return [own, ...others]
        })
    }
  })
)
