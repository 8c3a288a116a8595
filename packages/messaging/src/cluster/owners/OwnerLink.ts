/**
 * The link that this shard group has opened to an owner of exact filters, with the owner's answers about the topics that this group publishes to.
 *
 * Invariants
 * - `omits` is true only if the owner has answered for the topic, and has all filters of that activation of the group.
 * - The owner learns that an answer is no longer used only after the retained publishes that relied on it have reached their holders.
 * - A watch has all changes since its answer, or it ends. Without a watch, a message goes to all groups with the cover.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { filtersPerMessage, FromFilterOwner, type ToFilterOwner } from "@effectmq/schemas/rpc/FilterMessages"
import { chunksOf } from "effect/Iterable"
import type { RouteTable } from "../../routing/core/RouteTable.js"
import type { RouteSource } from "../core/PeerTable.js"
import { Outbox } from "../links/Outbox.js"
import { OwnerLayout } from "./OwnerLayout.js"
import { shapeKeyOf } from "./shapeOf.js"
import { Watch } from "./Watch.js"

export interface OwnerLinkParts {
  readonly ownerId: number
  readonly time: Pick<Time, "afterTick" | "uptimeMs">
  /** The most topics that are watched one by one on this link. */
  readonly topicsMax: number
  /** The allowance of all watches of the process. */
  readonly memory: Allowance
  routesOf(tenant: string): Pick<RouteTable, "changed" | "invalidate"> | undefined
  /** Calls back once this group has finished all that a confirmation of routes must wait for. */
  whenSettled(done: () => void): void
  confirmed(number: number): void
}

/** An activation whose filters the owner has completely. */
interface Completed {
  readonly start: string
  /** Set for an offline group. The owner has only the filters that it owned in this earlier layout. */
  readonly layout: OwnerLayout | undefined
}

/** How long a publisher that needs an exact route waits for a whole shape. */
const answerMsMax = 3000

export class OwnerLink implements NodeLinkHandler {
  private readonly outbox: Outbox<ToFilterOwner>
  private readonly watchesByKey = new Map<string, Watch>()
  private readonly watchesById = new Map<number, Watch>()
  /** The watches of single topics. There are at most `topicsMax`. */
  private readonly topicWatches = new Set<Watch>()
  /** The shapes whose filters did not fit into memory. They are not watched again before the next `expire`. */
  private readonly oversizedKeys = new Set<string>()
  private readonly completedByGroup = new Map<number, Completed>()
  private lastId = 0
  private topicCount = 0
  private isClosed = false

  constructor(
    private readonly link: NodeLink,
    layoutId: string,
    private readonly parts: OwnerLinkParts
  ) {
    this.outbox = new Outbox(link, parts.time)
    this.say({ is: "hello", layout: layoutId })
    parts.whenSettled(() => this.say({ is: "joined" }))
  }

  /** The message overtakes what `sendAll` has not sent yet. */
  say(message: ToFilterOwner): void {
    if (!this.isClosed) this.link.send(Buffer.from(JSON.stringify(message)))
  }

  sendAll(messages: Iterator<ToFilterOwner>): void {
    this.outbox.add(messages)
  }

  /** Returns a test of whether a group certainly lacks the exact filter, or undefined if the owner has not answered for the topic. */
  omits(tenant: string, shape: string, topic: string): ((source: RouteSource) => boolean) | undefined {
    const watch = this.watchesByKey.get(shapeKeyOf(tenant, shape))
    if (watch === undefined) return undefined
    watch.isUsed = true
    if (!watch.isAnswered(topic)) return undefined
    return ({ groupId, start }) => {
      const completed = this.completedByGroup.get(groupId)
      if (completed?.start !== start) return false
      if (completed.layout !== undefined && completed.layout.ownerOf(topic) !== this.parts.ownerId) return false
      return !watch.has(groupId, topic)
    }
  }

  /** Whether the owner has said that the group has the exact filter. */
  lists(tenant: string, shape: string, topic: string, groupId: number): boolean {
    return this.watchesByKey.get(shapeKeyOf(tenant, shape))?.has(groupId, topic) === true
  }

  watchTopic(tenant: string, shape: string, topic: string): void {
    const key = shapeKeyOf(tenant, shape)
    if (!this.mayWatch(key)) return
    const watch = this.watchesByKey.get(key) ?? this.begin(tenant, shape, new Map())
    if (watch.topics === undefined || watch.topics.has(topic)) return
    if (watch.unsentTopics.length === 0) this.parts.time.afterTick(() => this.sendTopics(watch))
    watch.addTopic(topic)
    if (++this.topicCount <= this.parts.topicsMax) return
    let largest = watch
    for (const other of this.topicWatches) if ((other.topics?.size ?? 0) > (largest.topics?.size ?? 0)) largest = other
    this.end(largest)
    this.watchShape(largest.tenant, largest.shape)
  }

  /** Watches all topics of the shape. Returns whether it is worth waiting for the answer. */
  watchShape(tenant: string, shape: string): boolean {
    const key = shapeKeyOf(tenant, shape)
    let watch = this.watchesByKey.get(key)
    if (watch === undefined || watch.topics !== undefined) {
      if (!this.mayWatch(key)) return false
      if (watch !== undefined) this.end(watch)
      watch = this.begin(tenant, shape, undefined)
      this.say({ is: "watch", id: watch.id, tenant, shape })
    }
    return !watch.isWholeAnswered && this.parts.time.uptimeMs() < watch.begunAtMs + answerMsMax
  }

  /** Ends the watches that no route has needed since the last call. The routes are computed anew, which shows the need for the others. */
  expire(): void {
    this.oversizedKeys.clear()
    for (const watch of this.watchesById.values()) {
      if (!watch.isUsed) this.end(watch)
      watch.isUsed = false
    }
    this.invalidateRoutes()
  }

  /** The tenant is retired. */
  forget(tenant: string): void {
    for (const watch of this.watchesById.values()) if (watch.tenant === tenant) this.end(watch)
  }

  onFrame(frame: Uint8Array): void {
    if (this.isClosed) return
    const message = parseChecked(FromFilterOwner, frame)
    switch (message.is) {
      case "confirmed":
        return this.parts.confirmed(message.number)
      case "begin":
        this.completedByGroup.delete(message.groupId)
        for (const watch of this.watchesById.values()) watch.forget(message.groupId)
        return this.invalidateRoutes()
      case "complete":
        return this.completed(message)
      case "filters":
        return this.learn(message)
      case "answered":
        return this.answered(message)
      case "check":
        return this.parts.whenSettled(() => this.say({ is: "applied", number: message.number }))
      default:
        return
    }
  }

  onDrain(): void {
    this.outbox.drain()
  }

  close(reason: string): void {
    this.onClose()
    this.link.close(reason)
  }

  onClose(): void {
    this.isClosed = true
    this.outbox.close()
    this.invalidateRoutes()
    for (const { memory } of this.watchesById.values()) memory.close()
    this.watchesByKey.clear()
    this.watchesById.clear()
    this.topicWatches.clear()
  }

  private mayWatch(key: string): boolean {
    return !this.isClosed && !this.parts.memory.isFull && !this.oversizedKeys.has(key)
  }

  private begin(tenant: string, shape: string, topics: Watch["topics"]): Watch {
    const { memory, time } = this.parts
    const watch = new Watch(++this.lastId, tenant, shape, time.uptimeMs(), topics, memory.upTo())
    if (topics !== undefined) this.topicWatches.add(watch)
    this.watchesByKey.set(shapeKeyOf(tenant, shape), watch)
    this.watchesById.set(watch.id, watch)
    return watch
  }

  private end(watch: Watch): void {
    const { id, memory, shape, tenant, topics } = watch
    memory.close()
    this.topicWatches.delete(watch)
    this.watchesByKey.delete(shapeKeyOf(tenant, shape))
    this.watchesById.delete(id)
    this.topicCount -= topics?.size ?? 0
    this.parts.routesOf(tenant)?.changed(shape)
    this.parts.whenSettled(() => this.say({ is: "unwatch", id }))
  }

  private sendTopics(watch: Watch): void {
    const { id, shape, tenant, unsentTopics } = watch
    watch.unsentTopics = []
    if (!this.watchesById.has(id)) return
    for (const topics of chunksOf(unsentTopics, filtersPerMessage)) this.say({ is: "watch", id, tenant, shape, topics })
  }

  private completed({ groupId, ownerIds, start }: Extract<FromFilterOwner, { readonly is: "complete" }>): void {
    const layout = ownerIds && new OwnerLayout(ownerIds.map((ownerId) => ({ groupId: ownerId, isDedicated: false })))
    this.completedByGroup.set(groupId, { start, layout })
    this.invalidateRoutes()
  }

  private learn({ added, groupId, id, removed }: Extract<FromFilterOwner, { readonly is: "filters" }>): void {
    const watch = this.watchesById.get(id)
    if (watch === undefined) return
    if (added.length > 0 && this.parts.memory.isFull) {
      this.oversizedKeys.add(shapeKeyOf(watch.tenant, watch.shape))
      return this.end(watch)
    }
    watch.change(groupId, added, removed)
    const routes = this.parts.routesOf(watch.tenant)
    for (const filter of [...added, ...removed]) routes?.changed(filter)
  }

  private answered({ id, topics }: Extract<FromFilterOwner, { readonly is: "answered" }>): void {
    const watch = this.watchesById.get(id)
    if (watch === undefined) return
    if (topics === undefined) watch.isWholeAnswered = true
    for (const topic of topics ?? []) watch.topics?.set(topic, true)
    const routes = this.parts.routesOf(watch.tenant)
    for (const filter of topics ?? [watch.shape]) routes?.changed(filter)
  }

  private invalidateRoutes(): void {
    for (const { tenant } of this.watchesById.values()) this.parts.routesOf(tenant)?.invalidate()
  }
}
