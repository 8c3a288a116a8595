/**
 * Classic and quorum queues that are opened when they are first used, so that a node with very many serves its clients at once. Until then each
 * is an `OpeningQueue`. The others are opened in the background, because only an open queue expires its messages and knows its counts.
 * The background leaves a queue alone until its virtual host is restored, because clients wait for that restore.
 */
import type { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import type * as Fiber from "effect/Fiber"
import { HostBehindStandIn } from "./HostBehindStandIn.js"
import { OpeningQueue, type OpeningQueuePorts } from "./OpeningQueue.js"
import { makeFailureLines, untilOpen } from "./untilOpen.js"
import type { Queue, QueueDeclaration, QueueHost } from "../Queue.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { WritePressure } from "../scheduling/WritePressure.js"

/** A queue does most of its work after the turn in which it begins to open, so a turn is bounded by a count and not by the clock. */
const openedPerTurn = 25
/** The background begins no queue while so many are in their first try, so that a client's queue does not wait behind all their reads. */
const firstTriesMax = 250
/**
 * The background slows down while the store is busy with the first messages of opened queues, and while queues fail to open, as all do
 * once their shard group has left the node. Neither can stop it.
 */
const busyPauseMs = 100
/**
 * The background waits until no queue has been handed to it for a while, so that it does not slow the rest of the node's start. With more
 * queues it waits longer, because the wait is then a small part of the time that it needs to open them.
 */
const quietMsOf = (queueCount: number): number => Math.min(1000, Math.max(100, queueCount / 100))

export interface DeferredQueuesPorts {
  readonly time: Time
  readonly pressure: WritePressure
  /** Runs the effect in a fiber of its own. */
  readonly run: (effect: Effect.Effect<void>) => void
  isStoreBusy?(): boolean
  open(tenant: string, declaration: QueueDeclaration, host: QueueHost, queueId?: string): Effect.Effect<Queue, StorageError>
  /** Forgets the messages of a queue that is deleted before it is open. */
  discard(tenant: string, name: string): Effect.Effect<void, StorageError>
}

class DeferredQueue implements OpeningQueuePorts {
  readonly foreignTopic = undefined
  readonly host: HostBehindStandIn
  readonly queueId: string | undefined
  /** Set when it begins to open. */
  fiber: Fiber.Fiber<unknown, unknown> | undefined
  /** It waits for the restore of its virtual host, and is not among the unbegun yet. */
  awaitsRestore = false
  isInFirstTry = false

  constructor(
    private readonly all: DeferredQueues,
    readonly tenant: string,
    readonly declaration: QueueDeclaration,
    host: QueueHost
  ) {
    this.host = new HostBehindStandIn(host)
    this.queueId = host.queueId
  }

  get time(): Time {
    return this.all.ports.time
  }

  get pressure(): WritePressure {
    return this.all.ports.pressure
  }

  get discard(): Effect.Effect<void, StorageError> {
    return Effect.suspend(() => {
      this.all.forget(this)
      return Effect.andThen(this.interrupt, this.all.ports.discard(this.tenant, this.declaration.name))
    })
  }

  get interrupt(): Effect.Effect<void> {
    return Effect.sync(() => this.fiber?.interruptUnsafe())
  }

  want(isAwaited: boolean): void {
    this.all.want(this, isAwaited)
  }

  configured(): void {
    if (this.awaitsRestore && !this.host.isRestoring) this.all.enqueue(this)
  }
}

export class DeferredQueues {
  /** Those that are not open yet, by tenant and then by name. No inner map is empty. */
  private readonly queuesByTenant = new Map<string, Map<string, DeferredQueue>>()
  private readonly unbegun = new Set<DeferredQueue>()
  /** Those of the unbegun for which messages or consumers wait. */
  private readonly wanted = new Set<DeferredQueue>()
  /** The number of queues that are not open yet. */
  private queueCount = 0
  private firstTryCount = 0
  /** A new iterator would have to skip all entries that were deleted from the front of the set. */
  private background: Iterator<DeferredQueue> | undefined
  private hasJustDeferred = false
  private isQuiet = true
  private isTurnDue = false
  /** A first try has failed since the background last rested. */
  private hasJustFailed = false
  private readonly failureLines: ClientLines

  constructor(readonly ports: DeferredQueuesPorts) {
    this.failureLines = makeFailureLines(ports.time)
  }

  readonly close: Effect.Effect<void> = Effect.suspend(() => {
    this.unbegun.clear()
    this.wanted.clear()
    const begun: Array<DeferredQueue> = []
    for (const queuesByName of this.queuesByTenant.values()) {
      for (const queue of queuesByName.values()) {
        queue.awaitsRestore = false
        if (queue.fiber !== undefined) begun.push(queue)
      }
    }
    return Effect.forEach(begun, ({ interrupt }) => interrupt, { discard: true })
  })

  /** Whether a queue of this name stands for shards that it has not opened yet. */
  has(tenant: string, name: string): boolean {
    return this.queuesByTenant.get(tenant)?.has(name) === true
  }

  add(tenant: string, declaration: QueueDeclaration, host: QueueHost): Queue {
    const queue = new DeferredQueue(this, tenant, declaration, host)
    queue.host.standIn = new OpeningQueue(declaration, queue)
    const queuesByName = this.queuesByTenant.get(tenant) ?? new Map<string, DeferredQueue>()
    const sizeBefore = queuesByName.size
    this.queuesByTenant.set(tenant, queuesByName.set(declaration.name, queue))
    this.queueCount += queuesByName.size - sizeBefore
    if (host.isRestoring === true) queue.awaitsRestore = true
    else this.enqueue(queue)
    return queue.host.standIn
  }

  /** Hands the queue to the background. */
  enqueue(queue: DeferredQueue): void {
    queue.awaitsRestore = false
    this.unbegun.add(queue)
    this.hasJustDeferred = true
    if (this.isQuiet) this.awaitQuiet()
  }

  /** A queue that a client waits for begins to open at once. One message can want thousands of queues, so the others take turns. */
  want(queue: DeferredQueue, isAwaited: boolean): void {
    if (queue.awaitsRestore) this.enqueue(queue)
    if (!this.unbegun.has(queue)) return
    if (isAwaited) return this.begin(queue)
    this.wanted.add(queue)
    this.scheduleTurn()
  }

  forget(queue: DeferredQueue): void {
    const { declaration, tenant } = queue
    const queuesByName = this.queuesByTenant.get(tenant)
    if (queuesByName?.get(declaration.name) === queue) {
      queuesByName.delete(declaration.name)
      this.queueCount--
    }
    if (queuesByName?.size === 0) this.queuesByTenant.delete(tenant)
    queue.awaitsRestore = false
    this.unbegun.delete(queue)
    this.wanted.delete(queue)
    this.endFirstTry(queue)
  }

  private endFirstTry(queue: DeferredQueue): void {
    if (!queue.isInFirstTry) return
    queue.isInFirstTry = false
    this.firstTryCount--
    this.scheduleTurn()
  }

  private get hasBackgroundWork(): boolean {
    return this.isQuiet && this.unbegun.size > 0 && this.firstTryCount < firstTriesMax
  }

  private awaitQuiet(): void {
    this.isQuiet = !this.hasJustDeferred
    this.hasJustDeferred = false
    if (this.isQuiet) this.scheduleTurn()
    else this.ports.time.after(quietMsOf(this.queueCount), () => this.awaitQuiet())
  }

  private scheduleTurn(): void {
    if (this.isTurnDue || (this.wanted.size === 0 && !this.hasBackgroundWork)) return
    this.isTurnDue = true
    const { ports } = this
    if (this.wanted.size === 0 && (this.hasJustFailed || ports.isStoreBusy?.() === true)) {
      this.hasJustFailed = false
      ports.time.after(busyPauseMs, () => this.takeTurn())
    } else ports.time.afterTick(() => this.takeTurn())
  }

  private takeTurn(): void {
    this.isTurnDue = false
    let left = openedPerTurn
    for (const queue of this.wanted) {
      this.begin(queue)
      if (--left === 0) break
    }
    for (; left > 0 && this.hasBackgroundWork; left--) {
      const next = (this.background ??= this.unbegun.values()).next()
      if (next.done === true) this.background = undefined
      else this.begin(next.value)
    }
    this.scheduleTurn()
  }

  private begin(queue: DeferredQueue): void {
    const { ports } = this
    const { declaration, host, queueId, tenant } = queue
    this.unbegun.delete(queue)
    this.wanted.delete(queue)
    queue.isInFirstTry = true
    this.firstTryCount++
    const open = () => ports.open(tenant, declaration, host, queueId)
    const trying = untilOpen({ tenant, name: declaration.name, open }, ports.time, this.failureLines, (fault) => {
      this.hasJustFailed ||= queue.isInFirstTry
      this.endFirstTry(queue)
      host.standIn?.failed(fault)
    })
    ports.run(
      Effect.withFiber<void>((fiber) => {
        queue.fiber = fiber
        return Effect.map(Effect.interruptible(trying), (opened) => {
          this.forget(queue)
          host.standIn?.opened(opened)
        })
      })
    )
  }
}
