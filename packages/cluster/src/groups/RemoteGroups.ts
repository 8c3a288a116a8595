/**
 * The groups that this node owns without being their primary. Each is active for as long as the primary's link lasts.
 */
import { acceptPrimary, type RemoteEngines, type RemoteOwnerHost } from "@effectmq/journal/remote/RemoteEngines"
import { isOnProbation } from "@effectmq/metadata/core/cluster/probation"
import { groupOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { NodeLinkAcceptor } from "@effectmq/network/nodes/NodeTransport"
import type { Readiness } from "@effectmq/schemas/journal/RemoteShards"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { Activation, type ActivationHost } from "./Activation.js"
import { restMs } from "./LocalGroup.js"
import { Wakeup } from "../Wakeup.js"
import { wrapEngine } from "@effectmq/storage/wrapEngine"

export interface RemoteGroupsHost extends ActivationHost, Pick<RemoteOwnerHost, "run"> {
  /** It has the role, has started, and is not stopping. */
  takesGroups(): boolean
  /** The owner opens a group's tables, so the request to give one up is made on its node. */
  readonly takeDiscardRequest: (name: string) => boolean
  fork(effect: Effect.Effect<void>): void
}

const lookMs = 20
const idleMs = 1_000
/** For what the controllers have stored as they closed. */
const lastWritesMsMax = 2_000
/** The limits of the waits for other groups, and of all waits. Both are less than the time after which a primary gives up an owner that stores nothing. */
const departureWaitMsMax = 3_000
const departureMsMax = 4_000

export class RemoteGroups {
  private readonly open = new Set<() => void>()
  private readonly failedAtMs = new Map<number, number>()

  constructor(private readonly host: RemoteGroupsHost) {}

  readonly accept: NodeLinkAcceptor = (link) =>
    acceptPrimary(
      {
        run: this.host.run,
        readiness: (groupId) => this.readiness(groupId),
        offered: (remote, primary) => this.offered(remote, primary)
      },
      link
    )

  /** Called within each change of the metadata. */
  follow(): void {
    for (const follow of this.open) follow()
  }

  private readiness(groupId: number): Readiness {
    if (!this.host.takesGroups() || this.host.metadata.isStale()) return "unable"
    // The primary names a broker that answers so only as a last resort.
    if (isOnProbation(this.host.metadata.image(), this.host.nodeId)) return "failed"
    return performance.now() - (this.failedAtMs.get(groupId) ?? Number.NEGATIVE_INFINITY) < restMs ? "failed" : "ready"
  }

  private offered(remote: RemoteEngines, primary: number): () => void {
    const { host } = this
    const { epoch, groupId } = remote
    const wakeup = new Wakeup()
    let activation: Activation | undefined
    const isNamed = (image: Image) => {
      const group = groupOf(image, groupId)
      return group?.epoch === epoch && group.owner === host.nodeId && group.primary === primary
    }
    const follow = () => {
      if (!isNamed(host.metadata.image())) remote.close("the epoch is over")
      wakeup.wake()
    }
    const serve = Effect.gen({ self: this }, function* () {
      if (!isNamed(host.metadata.image())) yield* host.metadata.sync
      if (!isNamed(host.metadata.image()) || !host.takesGroups() || remote.failure !== undefined) return
      this.open.add(follow)
      activation = new Activation(groupId, epoch, host, () => remote.readBarrier())
      const engines = remote.engines.map((engine) => wrapEngine(engine, { takeDiscardRequest: host.takeDiscardRequest }))
      const serving = yield* Effect.forkChild(activation.run(engines), { startImmediately: true })
      yield* Effect.logInfo("this node owns a shard group").pipe(Effect.annotateLogs({ epoch, primary }))
      for (let isTold = false; remote.failure === undefined && !remote.mustLeave && host.takesGroups();) {
        if (serving.pollUnsafe() !== undefined) return yield* Fiber.join(serving)
        if (!isTold && activation.isServing) remote.serving()
        isTold = activation.isServing
        yield* wakeup.sleep(isTold ? idleMs : lookMs)
      }
      if (remote.failure === undefined)
        yield* activation.depart(epoch + 1, departureWaitMsMax, performance.now() + departureMsMax)
      yield* Fiber.interrupt(serving)
      for (const untilMs = performance.now() + lastWritesMsMax; remote.isWriting && performance.now() < untilMs;)
        yield* Effect.sleep(2)
    })
    const close = () => {
      this.open.delete(follow)
      remote.close("the owner has left the group")
    }
    host.fork(
      serve.pipe(
        Effect.catchCause((cause) => {
          this.failedAtMs.set(groupId, performance.now())
          return Effect.logError("a shard group failed on this node", cause)
        }),
        Effect.ensuring(Effect.sync(close)),
        Effect.annotateLogs({ group: groupId })
      )
    )
    return () => {
      if (remote.failure !== undefined) activation?.end()
      wakeup.wake()
    }
  }
}
