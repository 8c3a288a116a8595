/**
 * The queues of one shard group for the others, and its links to theirs.
 */
import type { ActiveGroup } from "@effectmq/cluster/ShardGroups"
import { groupTime } from "@effectmq/messaging/groupTime"
import { systemTime, type Time } from "@effectmq/messaging/Time"
import { groupOf } from "@effectmq/metadata/core/Groups"
import { topicOf } from "@effectmq/metadata/core/Image"
import { hostGroupOf } from "@effectmq/metadata/core/Placement"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { NodeLink, NodeLinkHandler, NodeTransportService } from "@effectmq/network/NodeTransport"
import { QueueLink } from "@effectmq/queues/QueueLink"
import { QueueServer, type QueueServerPorts } from "@effectmq/queues/QueueServer"
import type { StreamFacts } from "@effectmq/queues/RemoteQueue"
import { Turns } from "@effectmq/queues/Turns"
import type { WritePressure } from "@effectmq/queues/WritePressure"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { streamOfTopic } from "@effectmq/schemas/metadata/Topic"
import { queueLinkChannel } from "@effectmq/schemas/rpc/QueueLink"
import { visitInSteps } from "@effectmq/schemas/Ticks"
import type { DefinitionChange } from "../../exchanges/Definitions.js"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import { Definitions } from "../../Definitions.js"
import { Queues, type QueuesService } from "../../Queues.js"
import { loggedStream } from "./loggedStream.js"

type Run = (effect: Effect.Effect<void>) => void

/** Before a queue that could not be opened is tried again. */
const reopenMs = 1000

const noStream: StreamFacts = {}

const serverPorts = (queues: QueuesService, time: Time, run: Run): QueueServerPorts => ({
  time,
  whenOwned: queues.whenOwned,
  open: (tenant, declaration, host, done) => {
    const queue = queues.openAtOnce?.(tenant, declaration, host)
    if (queue !== undefined) return done(queue)
    run(
      Effect.matchCauseEffect(queues.open(tenant, declaration, host), {
        onSuccess: (queue) => Effect.sync(() => done(queue)),
        onFailure: (cause) =>
          Effect.andThen(
            Effect.logError(`queue ${declaration.name} cannot be opened`, cause),
            () => void time.after(reopenMs, () => done(undefined))
          )
      })
    )
  },
  prepare: (tenant, name, done) => run(Effect.map(Effect.isSuccess(queues.prepare?.(tenant, name) ?? Effect.void), done)),
  remove: (queue, done) => {
    const removed = Effect.catchAllCause(queue.remove().done, (cause) =>
      Effect.logError(`queue ${queue.name} cannot be removed`, cause)
    )
    run(Effect.map(removed, done))
  }
})

export class GroupQueues {
  private readonly linksByGroup = new Map<number, QueueLink>()
  private readonly turns: Turns
  private isStopped = false

  private constructor(
    private readonly group: ActiveGroup,
    readonly server: QueueServer,
    readonly metadata: MetadataService,
    private readonly transport: NodeTransportService,
    readonly pressure: WritePressure,
    readonly time: Time,
    readonly run: Run
  ) {
    this.turns = new Turns(time)
  }

  static make(group: ActiveGroup, metadata: MetadataService, transport: NodeTransportService) {
    return Effect.gen(function* () {
      const queues = yield* Queues
      const time = yield* groupTime(systemTime)
      const run: Run = yield* FiberSet.makeRuntime<never>()
      const server = new QueueServer(serverPorts(queues, time, run))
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
        ({ deletedQueues }) => run(Effect.flatMap(deletedQueues, (changes) => visitInSteps(changes, follow)))
      )
      yield* Effect.addFinalizer(() => Effect.sync(stop))
      return new GroupQueues(group, server, metadata, transport, queues.pressure, time, run)
    })
  }

  get groupId(): number {
    return this.group.groupId
  }

  link(group: number): QueueLink {
    const known = this.linksByGroup.get(group)
    if (known !== undefined) return known
    const link = new QueueLink({
      turns: this.turns,
      pressure: this.pressure.branch(),
      hello: { name: group, epoch: this.group.epoch },
      connect: (accept, failed) => {
        const image = this.metadata.image()
        // The queues of a group that is retired begin again, empty.
        const isRetired = image.groupsById.get(String(group))?.replicas.length === 0
        this.connect(isRetired ? hostGroupOf(image, defaultTenant) : group, queueLinkChannel, accept, failed)
      }
    })
    this.linksByGroup.set(group, link)
    if (this.isStopped) link.stop()
    return link
  }

  connect(group: number | undefined, channel: string, accept: (stream: NodeLink) => NodeLinkHandler, failed: () => void): void {
    const peer = groupOf(this.metadata.image(), group)
    if (peer?.isOpen !== true || this.isStopped) return failed()
    const connected = this.transport.connect({ nodeId: peer.groupId, address: "" }, channel, loggedStream(this.run, accept))
    this.run(Effect.match(connected, { onFailure: failed, onSuccess: () => {} }))
  }

  /** What the rights to a stream depend on. Somebody else may create its topic before the stream is open. */
  streamFacts(tenant: string, queue: string, { foreignTopic, ownTopic }: StreamFacts): StreamFacts {
    const topic = foreignTopic ?? ownTopic
    if (topic === undefined) return noStream
    const current = () => topicOf(this.metadata.image(), tenant, topic)
    return {
      get foreignTopic() {
        const found = current()
        return foreignTopic ?? (found === undefined || streamOfTopic(found) === queue ? undefined : topic)
      },
      ownTopic,
      mqttFilter: () => current()?.mqttFilter
    }
  }

  stop(): void {
    this.isStopped = true
    for (const link of this.linksByGroup.values()) link.stop()
    this.server.stop()
  }
}
