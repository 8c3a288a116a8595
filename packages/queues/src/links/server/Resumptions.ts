/**
 * Keeps the consumers of other nodes through the end of a session, and through a change of the shard group's owner. See docs/architecture/amqp-queues.md#failover.
 *
 * Invariants
 * - A new owner delivers nothing and accepts no consumer until every running node that has consumers or deliveries has resumed its link.
 * - A link without a session keeps its consumers and deliveries until its node is fenced, or for `absenceMsMax`.
 */
import type { Queue } from "../../Queue.js"
import type { QueueStorage } from "../../QueueStorage.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { AdoptionLease } from "../../scheduling/Turns.js"
import { PendingAdoptions } from "./PendingAdoptions.js"
import type { ConsumerSession } from "./ServedConsumer.js"
import { type LinkClaim, type ResumedQueue, ServedLink } from "./ServedLink.js"

const absenceMsMax = 10_000
const checkMs = 100

/** The nodes whose clients use the queues of a shard group that can move. A node is named by the origin of its links. */
export interface ConsumerNodes {
  /** Of the shard group. */
  readonly epoch: number
  /** Asks all running nodes, and calls back with those that will resume a link. A node that has done so is not asked again. */
  ask(done: (origins: ReadonlyArray<number>) => void, hasResumed: (origin: number) => boolean): void
  isAlive(origin: number): boolean
  /** Whether links can reach the shard group. */
  isOpen(): boolean
  /** A queue of one of the group's own virtual hosts that has no placement. */
  ownQueue(tenant: string, name: string, id: string): Queue | undefined
  /** As `Queue.whenSettled`, for all queues of the group. */
  whenSettled(callback: (isDurable: boolean) => void): void
}

/** How far the shard group has got in learning the consumers of its earlier owner. The phases follow each other in this order. */
type Phase =
  /** No queue has been used yet, or the nodes have not all answered. `resumed` has the origins whose links have resumed so far. */
  | { readonly is: "unasked" | "asking"; readonly resumed: Set<number> }
  /** `awaited` has the origins that have promised to resume. */
  | { readonly is: "awaiting"; readonly resumed: Set<number>; readonly awaited: Set<number> }
  /** The queues serve. A node that resumes now has lost its deliveries. */
  | { readonly is: "open" }

export class Resumptions implements AdoptionLease {
  private phase: Phase = { is: "unasked", resumed: new Set() }
  private readonly pending = new PendingAdoptions({ find: (resumed) => this.find(resumed), released: () => this.wakeWaiters() })
  /** The queues that are held back. Each asks again in its next turn after it is woken. */
  private readonly waiters = new Set<{ wake(): void }>()
  private readonly linksByName = new Map<string, ServedLink>()
  /** The links that have lost their session, each with a function that stops waiting for it. */
  private readonly absent = new Map<ServedLink, () => void>()
  /** Subscriptions that wait for the adoption, or for the outcome of an absent consumer. */
  private waitingTasks: Array<() => void> = []
  private lastRank = 0

  constructor(
    readonly nodes: ConsumerNodes,
    private readonly time: Time,
    private readonly queueOf: (id: string) => Queue | undefined
  ) {}

  allows(waiter: { readonly name: string; wake(): void }, storage: QueueStorage): boolean {
    if (this.phase.is === "open" && !this.pending.holds(waiter.name, storage)) return true
    this.waiters.add(waiter)
    this.ask()
    return false
  }

  /** Runs the task once the consumers of the earlier owner are known. */
  whenAdopted(task: () => void): void {
    if (this.phase.is === "open") return task()
    this.waitingTasks.push(task)
    this.ask()
  }

  /** If the queue has an absent consumer, this returns true, and runs the task when some link has returned or ended. */
  awaitAbsent(queue: Queue, task: () => void): boolean {
    const isAbsent = [...this.absent.keys()].some(({ consumers }) => [...consumers.values()].some((one) => one.queue === queue))
    if (isAbsent) this.waitingTasks.push(task)
    return isAbsent
  }

  nextRank(): number {
    return ++this.lastRank
  }

  /** A link with another id belongs to a new process of the node. */
  linkOf(name: string, linkId: string): ServedLink {
    const known = this.linksByName.get(name)
    if (known?.linkId === linkId) return known
    if (known !== undefined) this.end(name, known)
    const link = new ServedLink(linkId)
    this.linksByName.set(name, link)
    return link
  }

  resumed(
    origin: number,
    link: ServedLink,
    session: ConsumerSession,
    queues: ReadonlyArray<ResumedQueue>,
    claims: ReadonlyArray<LinkClaim>,
    lastId: number
  ): void {
    const consumers = queues.flatMap((queue) => queue.consumers)
    for (const { rank } of consumers) this.lastRank = Math.max(this.lastRank, rank)
    link.session = session
    if (link.hasResumed) link.reconcile(consumers, claims)
    else {
      link.hasResumed = true
      link.expect(queues, claims, lastId)
      if (this.phase.is === "open") {
        // The queues have gone on without this node, so other consumers may have had its messages.
        link.abandon(claims)
        link.demote(consumers, () => this.nextRank())
        this.pending.adopt(queues)
      } else for (const queue of queues) this.pending.postpone(queue)
    }
    if (this.phase.is !== "open") this.phase.resumed.add(origin)
    if (queues.length > 0) this.ask()
    this.endAbsence(link)
    this.review()
  }

  /** The session of a resumable link has ended. */
  suspend(name: string, origin: number, link: ServedLink): void {
    link.suspend()
    if (this.absent.has(link) || this.linksByName.get(name) !== link) return
    const stop = this.watch((waitedMs) => {
      if (waitedMs >= absenceMsMax || !this.nodes.isAlive(origin)) this.end(name, link)
    })
    this.absent.set(link, stop)
  }

  opened(id: string): void {
    if (this.phase.is === "open" && !this.pending.isEmpty) this.pending.opened(id, this.queueOf(id)?.name ?? "")
  }

  /** As `PendingAdoptions.forget`. */
  forget(link: ServedLink, id: string, handle: number): void {
    this.pending.forget(link, id, handle)
  }

  /** The shard group leaves the node. */
  stop(isPlanned: boolean): void {
    const links = [...this.linksByName.values()]
    const moves = isPlanned ? links.map((link) => link.prepareMove()) : []
    this.linksByName.clear()
    for (const stop of this.absent.values()) stop()
    for (const link of links) link.end()
    for (const move of moves) move()
  }

  private end(name: string, link: ServedLink): void {
    this.linksByName.delete(name)
    link.end()
    this.pending.forgetLink(link)
    this.endAbsence(link)
  }

  private endAbsence(link: ServedLink): void {
    this.absent.get(link)?.()
    if (this.absent.delete(link) && this.phase.is === "open") this.runTasks()
  }

  private find({ id, name, tenant }: ResumedQueue): Queue | undefined {
    return this.queueOf(id) ?? (tenant === undefined ? undefined : this.nodes.ownQueue(tenant, name, id))
  }

  /** The nodes are asked when a queue is first used, so a group without queues costs nothing. */
  private ask(): void {
    if (this.phase.is !== "unasked") return
    const { resumed } = this.phase
    this.phase = { is: "asking", resumed }
    const done = (origins: ReadonlyArray<number>): void => {
      const awaited = new Set(origins)
      this.phase = { is: "awaiting", resumed, awaited }
      const stop = this.watch((waitedMs) => {
        if (waitedMs >= absenceMsMax) awaited.clear()
        this.review()
        if (this.phase.is === "open") stop()
      })
      this.time.afterTick(() => this.review())
    }
    this.nodes.ask(done, (origin) => resumed.has(origin))
  }

  /** Opens the queues once every awaited node has resumed or is fenced. */
  private review(): void {
    const { nodes, pending, phase } = this
    if (phase.is !== "awaiting" || [...phase.awaited].some((origin) => !phase.resumed.has(origin) && nodes.isAlive(origin)))
      return
    this.phase = { is: "open" }
    pending.adoptAll()
    // A queue that has been deleted never opens, so a later queue of its name waits only for a limited time.
    if (pending.holdClaimed()) this.time.after(absenceMsMax, () => pending.releaseAll())
    this.runTasks()
    this.wakeWaiters()
  }

  private wakeWaiters(): void {
    const waiters = [...this.waiters]
    this.waiters.clear()
    for (const waiter of waiters) waiter.wake()
  }

  private runTasks(): void {
    const tasks = this.waitingTasks
    this.waitingTasks = []
    for (const task of tasks) task()
  }

  /** Calls `check` regularly with the time for which links could have reached the group. Returns how to stop. */
  private watch(check: (waitedMs: number) => void): () => void {
    let waitedMs = 0
    const tick = (): void => {
      stop = this.time.after(checkMs, tick)
      if (this.nodes.isOpen()) waitedMs += checkMs
      check(waitedMs)
    }
    let stop = this.time.after(checkMs, tick)
    return () => stop()
  }
}
