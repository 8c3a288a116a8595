/**
 * Decides which nodes are reached through a third node.
 *
 * Invariants
 * - A detour is chosen only on evidence: the node has answered twice through a third node, and not directly in between. A node that is down,
 *   paused or slow treats both paths alike.
 * - A detour ends only after the direct path has worked for several probes in a row, so an unstable link does not make connections flap.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { detourChannel } from "@effectmq/schemas/rpc/Detour"
import { echoChannel } from "@effectmq/schemas/rpc/Echo"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import type { NodeDetour, NodeLinkAcceptor, NodeTarget, NodeTransportService } from "../NodeTransport.js"
import { type DetourLinks, ignoring } from "./DetourLinks.js"
import { echo } from "./echo.js"
import type { RunFork } from "../DialedLink.js"

export interface DetourRoutesParts {
  readonly direct: Pick<NodeTransportService, "connect" | "nodeId">
  readonly links: DetourLinks
  readonly candidates: () => ReadonlyArray<NodeTarget>
  readonly mayEcho: () => boolean
  /** The unit of all times here. */
  readonly tickMs: number
  readonly run: RunFork
  readonly onFound: (nodeId: number) => void
}

const candidatesAtOnce = 3
const searchAgainTicks = 2
const probeTicks = 4
const probesToRecover = 5

const closeAtOnce: NodeLinkAcceptor = (link) => {
  link.close("the probe is answered")
  return ignoring
}

export class DetourRoutes {
  private readonly viaByNode = new Map<number, NodeTarget>()
  private readonly fibersByNode = new Map<number, Fiber.Fiber<void>>()
  private readonly waiters = new Set<{ readonly nodeId: number; readonly resume: () => void }>()
  private searchCount = 0

  constructor(private readonly parts: DetourRoutesParts) {}

  viaOf(nodeId: number): NodeTarget | undefined {
    return this.viaByNode.get(nodeId)
  }

  all(): ReadonlyArray<NodeDetour> {
    return Array.from(this.viaByNode, ([nodeId, via]) => ({ nodeId, viaNodeId: via.nodeId }))
  }

  /** The direct path to the node may be cut. Starts a search, unless one is running or has just failed. */
  suspect(target: NodeTarget): void {
    const { nodeId } = target
    if (this.fibersByNode.has(nodeId)) return
    const fiber = this.parts.run(Effect.interruptible(this.follow(target)))
    this.fibersByNode.set(nodeId, fiber)
    fiber.addObserver(() => this.fibersByNode.get(nodeId) === fiber && this.fibersByNode.delete(nodeId))
  }

  /** Succeeds when the node has a detour. */
  whenFound(nodeId: number): Effect.Effect<void> {
    return awaitCallback<void>((resume) => {
      if (this.viaByNode.has(nodeId)) return resume(Effect.void)
      const waiter = { nodeId, resume: () => resume(Effect.void) }
      this.waiters.add(waiter)
      return Effect.sync(() => this.waiters.delete(waiter))
    })
  }

  /** The detour no longer leads to the node. The next attempt is direct, and starts a new search if it fails. */
  failed(nodeId: number, via: NodeTarget): void {
    if (this.viaByNode.get(nodeId) !== via) return
    const fiber = this.fibersByNode.get(nodeId)
    this.viaByNode.delete(nodeId)
    this.fibersByNode.delete(nodeId)
    fiber?.interruptUnsafe()
  }

  /** Succeeds if the path through `via`, or else the direct one, carries a large frame. Where that cannot be asked, a handshake must do. */
  probe(target: NodeTarget, via?: NodeTarget): Effect.Effect<unknown, unknown> {
    const { direct, links, mayEcho } = this.parts
    const connect = (channel: string, acceptor: NodeLinkAcceptor): Effect.Effect<unknown, unknown> =>
      via === undefined ? direct.connect(target, channel, acceptor) : links.connect(via, target.nodeId, channel, acceptor)
    return Effect.suspend(() =>
      mayEcho() ? echo((acceptor) => connect(echoChannel, acceptor)) : connect(detourChannel, closeAtOnce)
    )
  }

  private follow(target: NodeTarget): Effect.Effect<void> {
    const { links, onFound, tickMs } = this.parts
    const { nodeId } = target
    return Effect.gen({ self: this }, function* () {
      const via = yield* this.search(target)
      if (via === undefined) return yield* Effect.sleep(searchAgainTicks * tickMs)
      this.viaByNode.set(nodeId, via)
      yield* Effect.logWarning(
        `node ${nodeId} cannot be reached directly at ${target.address}; links to it pass through node ${via.nodeId}`
      )
      onFound(nodeId)
      for (const waiter of this.waiters) if (waiter.nodeId === nodeId && this.waiters.delete(waiter)) waiter.resume()
      for (let answered = 0; answered < probesToRecover;) {
        yield* Effect.sleep(probeTicks * tickMs)
        answered = (yield* this.answersDirectly(target, probeTicks * tickMs)) ? answered + 1 : 0
      }
      this.viaByNode.delete(nodeId)
      yield* Effect.logInfo(`node ${nodeId} is reached directly again`)
      links.closeTo(nodeId, "the direct path works again")
    })
  }

  private search(target: NodeTarget): Effect.Effect<NodeTarget | undefined> {
    const { candidates, direct, tickMs } = this.parts
    return Effect.gen({ self: this }, function* () {
      const all = candidates().filter(
        ({ nodeId }) => nodeId !== direct.nodeId && nodeId !== target.nodeId && !this.viaByNode.has(nodeId)
      )
      if (all.length === 0) return undefined
      const first = (this.searchCount++ * candidatesAtOnce) % all.length
      const asked = [...all.slice(first), ...all.slice(0, first)].slice(0, candidatesAtOnce)
      const beganMs = performance.now()
      const found = yield* Effect.option(Effect.raceAll(asked.map((via) => Effect.as(this.probe(target, via), { ...via }))))
      if (Option.isNone(found)) return undefined
      // On a busy machine both probes are slow, so the direct one gets more time than the detour took.
      const waitMs = Math.max(tickMs, 2 * (performance.now() - beganMs))
      const confirmed = Effect.andThen(Effect.sleep(waitMs), this.probe(target, found.value))
      // The direct probe stays open meanwhile: a node that stalls between the probes answers that one first.
      const answered = Effect.catch(this.probe(target), () => Effect.never)
      return yield* Effect.raceFirst(Effect.as(answered, undefined), Effect.as(confirmed, found.value)).pipe(
        Effect.timeout(2 * waitMs),
        Effect.orElseSucceed(() => undefined)
      )
    })
  }

  private answersDirectly(target: NodeTarget, waitMs: number): Effect.Effect<boolean> {
    return Effect.isSuccess(Effect.timeout(this.probe(target), waitMs))
  }
}
