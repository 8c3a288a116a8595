/**
 * The queues of one shard group for the others, and its links to theirs.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { groupTime } from "@effectmq/messaging/scheduling/groupTime"
import { systemTime, type Time } from "@effectmq/runtime/clock/Time"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { NodeTransportService } from "@effectmq/network/nodes/NodeTransport"
import { type ConsumerNodes, QueueServer, type QueueServerPorts } from "@effectmq/queues/links/server/QueueServer"
import { queueLinkChannel } from "@effectmq/schemas/rpc/QueueLink"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type { DefinitionChange } from "../topology/Definition.js"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { Definitions } from "../Definitions.js"
import { Queues, type QueuesService } from "../Queues.js"
import { consumerNodes, type NodeLinks } from "./consumerNodes.js"
import { loggedStream } from "./loggedStream.js"
import type { ReportDrop } from "../messages/DroppedMessages.js"
import { QueueLinks, type QueueLinksParts, type Run } from "./QueueLinks.js"

/** Before a queue that could not be opened is tried again. */
const reopenMs = 1000

const serverPorts = (queues: QueuesService, time: Time, run: Run): QueueServerPorts => ({
  time,
  whenOwned: queues.whenOwned,
  releaseSourceIds: queues.releaseSourceIds,
  open: (tenant, declaration, host, done) => {
    const queue = queues.openAtOnce?.(tenant, declaration, host)
    if (queue !== undefined) return done(queue)
    run(
      Effect.matchCauseEffect(queues.open(tenant, declaration, host), {
        onSuccess: (queue) => Effect.sync(() => done(queue)),
        onFailure: (cause) =>
          Effect.andThen(
            Effect.logError(`queue ${declaration.name} cannot be opened`, cause),
            Effect.sync(() => void time.after(reopenMs, () => done(undefined)))
          )
      })
    )
  },
  prepare: (tenant, name, done) => run(Effect.map(Effect.isSuccess(queues.prepare?.(tenant, name) ?? Effect.void), done)),
  remove: (queue, done) => {
    const removed = Effect.catchCause(queue.remove().done, (cause) =>
      Effect.logError(`queue ${queue.name} cannot be removed`, cause)
    )
    run(Effect.map(removed, done))
  }
})

export class GroupQueues extends QueueLinks {
  private constructor(
    parts: QueueLinksParts,
    readonly server: QueueServer
  ) {
    super(parts)
  }

  static make(
    origin: ActiveGroup,
    metadata: MetadataService,
    transport: NodeTransportService,
    dropped: ReportDrop,
    node?: NodeLinks & Pick<ConsumerNodes, "ownQueue">
  ) {
    return Effect.gen(function* () {
      const queues = yield* Queues
      const time = yield* groupTime(systemTime)
      const run: Run = yield* FiberSet.makeRuntime<never>()
      const { adoption } = queues
      const nodes = node &&
        adoption && {
          ...consumerNodes({ origin, metadata, time, run }, node),
          ownQueue: node.ownQueue,
          whenSettled: adoption.whenSettled
        }
      const server = new QueueServer({ ...serverPorts(queues, time, run), nodes })
      if (server.resumptions !== undefined) adoption?.wait(server.resumptions)
      yield* transport.accept(
        queueLinkChannel,
        loggedStream(run, (stream) => server.accept(stream))
      )
      // Its virtual host may fail between storing a deletion and telling this group.
      const follow = ({ change, definition }: DefinitionChange): void => {
        const id = change === "deleted" && definition.kind === "queue" ? definition.queue.placement?.id : undefined
        if (id !== undefined) server.remove(id)
      }
      const stop = (yield* Definitions).onChange(
        (_, changes) => changes.forEach(follow),
        ({ deletedQueues }) => run(Effect.flatMap(deletedQueues, (changes) => visitInSteps("amqp.group-queues", changes, follow)))
      )
      yield* Effect.addFinalizer(() => Effect.sync(stop))
      return new GroupQueues({ origin, metadata, transport, pressure: queues.pressure, time, run, dropped }, server)
    })
  }

  override stop(): void {
    super.stop()
    this.server.stop()
  }
}
