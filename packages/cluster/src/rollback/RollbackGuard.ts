/**
 * Keeps a node whose whole data directory was replaced by an older copy from helping others to forget what it had acknowledged.
 *
 * Such a directory is consistent in itself, so only other nodes can tell. Each node counts generations on its disk and reports them, and the
 * others store what they have seen. See docs/how-to/damaged-files.md.
 *
 * Storing a generation also probes the disk. While that write or any other call hangs, the node drops its links as a rolled-back node does.
 * Otherwise its heartbeats would keep it from being fenced, and it would be given groups that it cannot serve.
 *
 * Invariants
 * - A node opens no link to another before the two have compared generations, unless the other is of a release that has none.
 * - A new link is used only after the process at its other end has answered on a link for generations. An earlier comparison may have been with
 *   a process that has since been lost without closing its links. So the accepting node needs no check of its own.
 * - A node that is rolled back has no links but those for generations, so it neither votes nor answers the recovery of a group.
 * - It rejoins once a majority without it has the metadata and each of its groups. It is then only a node that is behind.
 * - A node whose Raft store was lost and replaced, and has turned up again, withdraws in the same way and never rejoins.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { randomId } from "@effectmq/metadata/Controller"
import { replacedStoresOf } from "@effectmq/metadata/core/cluster/admission"
import { groupsOf, isAlive, quorumOf } from "@effectmq/metadata/core/placement/Groups"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import {
  type NodeLink,
  type NodeLinkAcceptor,
  type NodeTarget,
  NodeTransport,
  type NodeTransportService,
  NodeUnreachable
} from "@effectmq/network/nodes/NodeTransport"
import { type GenerationReport, generationsChannel } from "@effectmq/schemas/rpc/Generations"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import { Disk, type DiskCall } from "@effectmq/storage/disk/Disk"
import { DiskWatchdog, watchdogTickMs } from "@effectmq/storage/disk/DiskWatchdog"
import * as Deferred from "effect/Deferred"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Layer from "effect/Layer"
import { readGenerations, writeGenerations } from "./GenerationFile.js"
import { Generations } from "./Generations.js"
import { HeldLink } from "./HeldLink.js"
import { ReportCodec } from "./ReportCodec.js"

export interface RollbackGuardOptions {
  /** A file in the data directory. undefined for a node that stores nothing: it only remembers the others, in memory. */
  readonly path: string | undefined
  /** The data directory. A disk call for any file below it can show that the disk hangs. */
  readonly directory?: string | undefined
  /** Of the node's Raft store, if it has one. */
  readonly storeId?: string | undefined
  /** Is told what the node waits for while it is rolled back or its disk hangs, as in `Waits`. */
  readonly waitsFor: (what: string | undefined) => void
}

/** A link for generations, in either direction. */
interface Exchange {
  readonly link: NodeLink
  readonly codec: ReportCodec
  /** The other node's latest report. */
  report: GenerationReport | undefined
  /** The number of this node's latest ping. */
  ping: number
  /** Each callback gets true when its ping is answered, or false when the link ends first. */
  readonly waitersByPing: Map<number, (isAnswered: boolean) => void>
}

/** The directory is written once in this time. A copy that is older by twice as much is always recognised. */
const generationMs = watchdogTickMs

const unanswered = "the link ended before the node had answered"

/** Whether the other nodes have gone on without this one in all its groups. */
const isDispensable = (image: Image, nodeId: number): boolean =>
  !isAlive(image, nodeId) &&
  groupsOf(image).every(
    ({ inSync, isOpen, primary, replicas }) =>
      !replicas.includes(nodeId) ||
      (isOpen && primary !== nodeId && !inSync.includes(nodeId) && inSync.length >= quorumOf(replicas))
  )

const make = (
  base: NodeTransportService,
  { directory, path, storeId, waitsFor }: RollbackGuardOptions,
  metadata: () => MetadataService | undefined
) =>
  Effect.gen(function* () {
    const disk = yield* Disk
    const stored = path === undefined ? undefined : yield* Effect.promise(() => readGenerations(disk, path))
    const generations = new Generations(stored, randomId(), path !== undefined)
    let saving: Promise<void> | undefined
    let saveCall: DiskCall | undefined
    let isSaveDue = false
    let isStoreReplaced = false
    yield* Effect.addFinalizer(() => Effect.promise(async () => saving))
    const run = yield* FiberSet.makeRuntime<never>()
    const exchanges = new Set<Exchange>()
    const latestByNode = new Map<number, Exchange>()
    const olderReleases = new Set<number>()
    /** Those of `olderReleases` that lacked the channel for generations after they had accepted another. */
    const provenOlderReleases = new Set<number>()
    const otherLinks = new Set<NodeLink>()

    const hasReplacedStore = (nodeId: number, report: GenerationReport | undefined): boolean => {
      const image = metadata()?.image()
      return image !== undefined && report?.storeId !== undefined && replacedStoresOf(image, nodeId).includes(report.storeId)
    }

    const send = ({ codec, link, ping, report }: Omit<Exchange, "waitersByPing">, more: GenerationReport = {}) => {
      const stores = { storeId, isStoreReplaced: hasReplacedStore(link.peerNodeId, report) || undefined }
      const own = { ...generations.reportFor(link.peerNodeId), ...stores, ping, pong: report?.ping, ...more }
      return link.saturated || link.send(codec.encode(own))
    }

    /** A node that is starting or stopping also lacks the channel for generations, and a node that is down may come back upgraded. */
    const forgetRelease = (nodeId: number): void => {
      olderReleases.delete(nodeId)
      provenOlderReleases.delete(nodeId)
    }

    const oldestCalls = () => [saveCall, directory === undefined ? undefined : disk.oldestCall?.(directory)]
    const watchdog = new DiskWatchdog(oldestCalls, (call) => {
      if (!generations.isRolledBack) waitsFor(call && "its disk, which has not completed a call for 15 s")
      if (call === undefined) return void run(Effect.logWarning("the disk responds again, so this node rejoins the cluster"))
      const what = `a call to ${call.action} ${call.path}`
      run(Effect.logError(`the disk has not completed ${what} for 15 s, so this node leaves the cluster until it does`))
      closeLinks()
    })

    /** Why this node has no links but those for generations, if that is so. */
    const reasonToWithdraw = (): string | undefined => {
      if (generations.isRolledBack || isStoreReplaced)
        return `the data directory of node ${base.nodeId} was replaced by an older copy`
      return watchdog.hangingCall && `the disk of node ${base.nodeId} hangs`
    }

    const closeLinks = (): void => {
      for (const link of [...otherLinks]) link.close(reasonToWithdraw() ?? "")
    }

    /** Stores the next generation and reports it. A disk that is full only keeps the generation where it is. */
    const advance = (): void => {
      isSaveDue = saving !== undefined
      if (isSaveDue) return
      const next = generations.next()
      const written = path === undefined ? Promise.resolve() : writeGenerations(disk, path, next)
      saveCall = path === undefined ? undefined : { action: "replace", path }
      saving = written
        .then(
          () => generations.advanced(next),
          () => undefined
        )
        .then(() => {
          saving = saveCall = undefined
          watchdog.check()
          for (const exchange of exchanges) if (exchange.report !== undefined) send(exchange)
          if (isSaveDue) advance()
        })
    }

    const withdraw = (): void => {
      closeLinks()
      const what = "the other nodes to continue without it, because its data directory was replaced by an older copy"
      waitsFor(what)
      const advice = `Start the nodes that are down. If they are lost too, delete ${path} and restart this node: acknowledged writes are then lost`
      run(Effect.logError(`this node waits for ${what}. ${advice}`))
    }

    const allowRejoin = (exchange: Exchange) =>
      Effect.gen(function* () {
        const image = yield* metadata()?.sync ?? Effect.succeed(undefined)
        if (image !== undefined && exchanges.has(exchange) && isDispensable(image, exchange.link.peerNodeId))
          send(exchange, { mayRejoin: true })
      }).pipe(Effect.ignore)

    const received = (exchange: Exchange, report: GenerationReport): void => {
      const { peerNodeId } = exchange.link
      const [isFirst, wasRolledBack] = [exchange.report === undefined, generations.isRolledBack]
      const isPinged = (report.ping ?? 0) > (exchange.report?.ping ?? 0)
      exchange.report = report
      latestByNode.set(peerNodeId, exchange)
      forgetRelease(peerNodeId)
      const hasRestarted = generations.take(peerNodeId, report)
      if (generations.isRolledBack && !wasRolledBack) withdraw()
      if (report.isStoreReplaced === true && !isStoreReplaced) {
        isStoreReplaced = true
        closeLinks()
        const what =
          "its current data directory, or an empty one: the cluster has rebuilt this node since it last used this directory"
        waitsFor(what)
        run(Effect.logError(`this node takes no part, and must be restarted with ${what}`))
      }
      if (wasRolledBack && report.mayRejoin === true) {
        generations.rejoin(randomId())
        waitsFor(undefined)
        run(Effect.logWarning("the other nodes have all that this node lost in its rollback: it rejoins and catches up"))
      }
      if (report.isRolledBack === true) run(allowRejoin(exchange))
      if (isFirst || hasRestarted || wasRolledBack !== generations.isRolledBack) advance()
      if (isPinged) send(exchange)
      for (const [ping, waiter] of exchange.waitersByPing) if (ping <= (report.pong ?? 0)) waiter(true)
    }

    /** `onReport` gets undefined when the link ends. */
    const exchanging =
      (codec: ReportCodec, onReport: (exchange: Exchange, report: GenerationReport | undefined) => void): NodeLinkAcceptor =>
      (link) => {
        const exchange: Exchange = { link, codec, report: undefined, ping: 0, waitersByPing: new Map() }
        exchanges.add(exchange)
        return {
          onFrame: (frame) => {
            const report = codec.decode(frame)
            if (report === undefined) return link.close("a report of generations cannot be read")
            const isFirst = exchange.report === undefined
            received(exchange, report)
            if (isFirst) onReport(exchange, report)
          },
          onClose: () => {
            exchanges.delete(exchange)
            if (latestByNode.get(link.peerNodeId) === exchange) latestByNode.delete(link.peerNodeId)
            if (exchange.report === undefined) onReport(exchange, undefined)
            for (const waiter of exchange.waitersByPing.values()) waiter(false)
          }
        }
      }

    const dial = (target: NodeTarget): Effect.Effect<void, NodeUnreachable> =>
      Effect.gen(function* () {
        const answer = yield* Deferred.make<GenerationReport | undefined>()
        const codec = new ReportCodec()
        const acceptor = exchanging(codec, (_, report) => Deferred.doneUnsafe(answer, Effect.succeed(report)))
        const link = yield* base.connect(target, generationsChannel, acceptor)
        send({ codec, link, ping: 0, report: undefined })
        if ((yield* Deferred.await(answer)) === undefined) yield* new NodeUnreachable({ target, message: unanswered })
      }).pipe(
        Effect.catchIf(
          ({ lacksChannel }) => lacksChannel === true,
          () => Effect.sync(() => void olderReleases.add(target.nodeId))
        )
      )

    /** Callers share an attempt, and it goes on if they give up. */
    const attemptsByTarget = new Map<string, Deferred.Deferred<void, NodeUnreachable>>()
    const compare = (target: NodeTarget): Effect.Effect<void, NodeUnreachable> =>
      Effect.gen(function* () {
        if (latestByNode.has(target.nodeId) || olderReleases.has(target.nodeId)) return
        const key = `${target.nodeId}@${target.address}`
        const outcome = yield* Deferred.make<void, NodeUnreachable>()
        const known = attemptsByTarget.get(key)
        if (known === undefined) {
          attemptsByTarget.set(key, outcome)
          run(
            Deferred.into(
              Effect.ensuring(
                Effect.interruptible(dial(target)),
                Effect.sync(() => attemptsByTarget.delete(key))
              ),
              outcome
            )
          )
        }
        yield* Deferred.await(known ?? outcome)
      })

    const ping = (target: NodeTarget, exchange: Exchange): Effect.Effect<void, NodeUnreachable> =>
      awaitCallback((resume) => {
        const number = ++exchange.ping
        exchange.waitersByPing.set(number, (isAnswered) => {
          exchange.waitersByPing.delete(number)
          resume(isAnswered ? Effect.void : Effect.fail(new NodeUnreachable({ target, message: unanswered })))
        })
        send(exchange)
        return Effect.sync(() => exchange.waitersByPing.delete(number))
      })

    /** Succeeds once the process that is at the address now has compared generations, or has turned out to have none. */
    const confirm = (target: NodeTarget): Effect.Effect<void, NodeUnreachable> =>
      Effect.suspend(() => {
        const { nodeId } = target
        const exchange = latestByNode.get(nodeId)
        if (exchange !== undefined) return ping(target, exchange)
        if (provenOlderReleases.has(nodeId)) return Effect.void
        return Effect.map(dial(target), () => void (olderReleases.has(nodeId) && provenOlderReleases.add(nodeId)))
      })

    const refuseWithdrawn = (target: NodeTarget): Effect.Effect<void, NodeUnreachable> =>
      Effect.suspend(() => {
        const report = latestByNode.get(target.nodeId)?.report
        const isRolledBack = report?.isRolledBack === true || hasReplacedStore(target.nodeId, report)
        const message =
          reasonToWithdraw() ??
          (isRolledBack ? `the data directory of node ${target.nodeId} was replaced by an older copy` : undefined)
        return message === undefined ? Effect.void : Effect.fail(new NodeUnreachable({ target, message }))
      })

    const guarded =
      (acceptor: NodeLinkAcceptor): NodeLinkAcceptor =>
      (link) => {
        otherLinks.add(link)
        const handler = acceptor(link)
        const reason = reasonToWithdraw()
        if (reason !== undefined) link.close(reason)
        return {
          onFrame: (frame) =>
            generations.isRolledBack || isStoreReplaced || watchdog.hangingCall !== undefined
              ? undefined
              : handler.onFrame(frame),
          onDrain: () => handler.onDrain?.(),
          onClose: (reason) => {
            otherLinks.delete(link)
            handler.onClose(reason)
          }
        }
      }

    if (generations.isRolledBack) withdraw()
    yield* base.accept(generationsChannel, (link) =>
      exchanging(new ReportCodec(), (exchange, report) => report !== undefined && send(exchange))(link)
    )
    const tick = (): void => {
      // A node that runs alone must not advance, or it could pass the generation that the others have seen.
      if (latestByNode.size === 0) return watchdog.check()
      watchdog.tick()
      advance()
    }
    yield* Effect.acquireRelease(
      Effect.sync(() => new Ticker(generationMs, tick)),
      (ticker) =>
        Effect.sync(() => {
          ticker.stop()
          for (const { link } of [...exchanges]) link.close("the node stops")
          exchanges.clear()
          isSaveDue = false
        })
    )

    const service: NodeTransportService = {
      ...base,
      accept: (channel, acceptor) => base.accept(channel, guarded(acceptor)),
      connect: (target, channel, acceptor) =>
        Effect.suspend(() => {
          let held: HeldLink | undefined
          return Effect.gen(function* () {
            yield* Effect.andThen(compare(target), refuseWithdrawn(target))
            const connecting = base.connect(target, channel, (link) => (held = new HeldLink(link)))
            const link = yield* Effect.tapError(connecting, () => Effect.sync(() => forgetRelease(target.nodeId)))
            yield* Effect.andThen(confirm(target), refuseWithdrawn(target))
            return held?.release(guarded(acceptor)) === true ? link : yield* new NodeUnreachable({ target, message: unanswered })
          }).pipe(Effect.onError(() => Effect.sync(() => held?.link.close("generations were not compared"))))
        })
    }
    return service
  })

export class RollbackGuard {
  private metadata: MetadataService | undefined

  constructor(private readonly options: RollbackGuardOptions) {}

  /** Takes the place of the `NodeTransport` below it. */
  readonly layerTransport: Layer.Layer<NodeTransport, never, NodeTransport | Disk> = Layer.effect(
    NodeTransport,
    Effect.flatMap(NodeTransport, (base) => make(base, this.options, () => this.metadata))
  )

  /** The metadata are built on the transport, and so are passed in afterwards. */
  readonly layerMetadata: Layer.Layer<never, never, Metadata> = Layer.effectDiscard(
    Effect.map(Metadata, (metadata) => {
      this.metadata = metadata
    })
  )
}
