/**
 * Keeps the consumers of other nodes through the end of a session, and through a change of the shard group's owner. See docs/adr/0027.
 *
 * Invariants
 * - A new owner delivers nothing and accepts no consumer until every running node that has consumers or deliveries has resumed its link.
 * - A link without a session keeps its consumers and deliveries until its node is fenced, or for `absenceMsMax`.
 */
import type { Queue } from "../../Queue.js"
import type { QueueStorage } from "../../QueueStorage.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { AdoptionLease } from "../../scheduling/Turns.js"
import { adoptConsumers } from "./adoptConsumers.js"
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

/** A queue with a placement is resumed by its id, and any other by its tenant and name. */
const isStoredIn = ({ id, tenant }: ResumedQueue, storage: QueueStorage | undefined): boolean =>
  tenant === undefined ? id === storage?.queueId : tenant === storage?.tenant

export class Resumptions implements AdoptionLease {
  private state: "unasked" | "asking" | "open" = "unasked"
  /** The origins whose resumption the queues wait for. Defined once all nodes have answered. */
  private awaited: Set<number> | undefined
  private readonly resumedOrigins = new Set<number>()
  private readonly waiters = new Set<{ wake(): void }>()
  private readonly linksByName = new Map<string, ServedLink>()
  /** The links that have lost their session, each with a function that stops waiting for it. */
  private readonly absent = new Map<ServedLink, () => void>()
  /** By the id of the queue, until that is open. */
  private readonly pendingById = new Map<string, ReadonlyArray<ResumedQueue>>()
  /** The pending ids of queues without a placement, which may be opened under a new id. */
  private readonly formerIdsByName = new Map<string, Set<string>>()
  /** The queues with claims that were not open when the last node had resumed. They take no turn until they have adopted those. */
  private readonly claimedByName = new Map<string, Set<ResumedQueue>>()
  /** Subscriptions that wait for the adoption, or for the outcome of an absent consumer. */
  private waitingTasks: Array<() => void> = []
  private lastRank = 0

  constructor(
    readonly nodes: ConsumerNodes,
    private readonly time: Time,
    private readonly queueOf: (id: string) => Queue | undefined
  ) {}

  allows(waiter: { readonly name?: string; wake(): void }, storage?: QueueStorage): boolean {
    if (this.state === "open" && (this.claimedByName.size === 0 || !this.isClaimed(waiter.name ?? "", storage))) return true
    this.waiters.add(waiter)
    this.ask()
    return false
  }

  /** Runs the task once the consumers of the earlier owner are known. */
  whenAdopted(task: () => void): void {
    if (this.state === "open") return task()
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
      // The queues have gone on without this node, so other consumers may have had its messages.
      if (this.state === "open") {
        link.abandon(claims)
        link.demote(consumers, () => this.nextRank())
      }
      this.adopt(queues)
    }
    if (this.state !== "open") this.resumedOrigins.add(origin)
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
    if (this.state !== "open" || this.pendingById.size === 0) return
    const name = this.queueOf(id)?.name ?? ""
    const ids = [...(this.formerIdsByName.get(name) ?? new Set<string>()).add(id)]
    const pending = ids.flatMap((one) => this.pendingById.get(one) ?? [])
    this.formerIdsByName.delete(name)
    for (const one of ids) this.pendingById.delete(one)
    this.adopt(pending)
  }

  /** The user no longer needs a queue that it has resumed. */
  forget(link: ServedLink, id: string, handle: number): void {
    const pending = this.pendingById.get(id) ?? []
    const resumed = pending.find((one) => one.link === link && one.handle === handle)
    if (resumed === undefined) return
    link.abandon(resumed.claims)
    const others = pending.filter((one) => one !== resumed)
    if (others.length > 0) this.pendingById.set(id, others)
    else this.pendingById.delete(id)
    this.endHold(resumed)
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
    for (const { handle, id } of [...this.pendingById.values()].flat()) this.forget(link, id, handle)
    this.endAbsence(link)
  }

  private endAbsence(link: ServedLink): void {
    this.absent.get(link)?.()
    if (this.absent.delete(link) && this.state === "open") this.runTasks()
  }

  private adopt(queues: ReadonlyArray<ResumedQueue>): void {
    const resumedByQueue = new Map<Queue, ReadonlyArray<ResumedQueue>>()
    for (const resumed of queues) {
      const queue = this.state === "open" ? this.find(resumed) : undefined
      if (queue === undefined) this.postpone(resumed)
      else resumedByQueue.set(queue, [...(resumedByQueue.get(queue) ?? []), resumed])
    }
    for (const [queue, resumed] of resumedByQueue) {
      for (const one of resumed) this.endHold(one)
      adoptConsumers(queue, resumed)
    }
  }

  private postpone(resumed: ResumedQueue): void {
    const { id, name, tenant } = resumed
    this.pendingById.set(id, [...(this.pendingById.get(id) ?? []), resumed])
    if (tenant !== undefined && this.state === "open")
      this.formerIdsByName.set(name, (this.formerIdsByName.get(name) ?? new Set<string>()).add(id))
  }

  private find({ id, name, tenant }: ResumedQueue): Queue | undefined {
    return this.queueOf(id) ?? (tenant === undefined ? undefined : this.nodes.ownQueue(tenant, name, id))
  }

  /** The nodes are asked when a queue is first used, so a group without queues costs nothing. */
  private ask(): void {
    if (this.state !== "unasked") return
    this.state = "asking"
    const done = (origins: ReadonlyArray<number>): void => {
      const awaited = new Set(origins)
      this.awaited = awaited
      const stop = this.watch((waitedMs) => {
        if (waitedMs >= absenceMsMax) awaited.clear()
        this.review()
        if (this.state === "open") stop()
      })
      this.time.afterTick(() => this.review())
    }
    this.nodes.ask(done, (origin) => this.resumedOrigins.has(origin))
  }

  private review(): void {
    const { awaited, nodes, pendingById, resumedOrigins } = this
    if (awaited === undefined || [...awaited].some((origin) => !resumedOrigins.has(origin) && nodes.isAlive(origin))) return
    this.awaited = undefined
    this.state = "open"
    const pending = [...pendingById.values()].flat()
    pendingById.clear()
    this.adopt(pending)
    this.holdClaimed()
    this.runTasks()
    this.wakeWaiters()
  }

  /** A queue that has been deleted never opens, so a later queue of its name waits only for a limited time. */
  private holdClaimed(): void {
    const { claimedByName } = this
    for (const resumed of [...this.pendingById.values()].flat()) {
      const { claims, name } = resumed
      if (claims.length > 0) claimedByName.set(name, (claimedByName.get(name) ?? new Set<ResumedQueue>()).add(resumed))
    }
    if (claimedByName.size === 0) return
    this.time.after(absenceMsMax, () => {
      claimedByName.clear()
      this.wakeWaiters()
    })
  }

  private isClaimed(name: string, storage: QueueStorage | undefined): boolean {
    return [...(this.claimedByName.get(name) ?? [])].some((resumed) => isStoredIn(resumed, storage))
  }

  /** A queue that is woken asks again in its next turn. */
  private endHold(resumed: ResumedQueue): void {
    const claimed = this.claimedByName.get(resumed.name)
    if (claimed?.delete(resumed) !== true) return
    if (claimed.size === 0) this.claimedByName.delete(resumed.name)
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
