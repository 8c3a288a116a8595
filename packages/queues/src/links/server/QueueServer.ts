/**
 * Lets other shard groups use the queues of this one, and keeps those whose virtual host is elsewhere.
 *
 * Invariants
 * - Only its manager, the link of its virtual host, opens such a queue. Without one it keeps its dead letters and does not end.
 * - A queue that nobody has deleted is not removed while anybody can publish to it: that would be confirmed and dropped.
 * - A durable queue is removed only by its id: a late request never hits a newer queue of its name.
 */
import type { NodeLink, NodeLinkHandler } from "@effectmq/network/nodes/NodeTransport"
import { stateOf } from "../LinkTypes.js"
import { type ConsumerNodes, Resumptions } from "./Resumptions.js"
import { spareMs } from "./ServedLink.js"
import { ServedSession, type ServerRequest, type SessionServer } from "./ServedSession.js"
import type { DeadLetter, Progress, Publisher, Queue, QueueDeclaration, QueueHost } from "../../Queue.js"
import type { Time } from "@effectmq/runtime/clock/Time"

/** How long a queue that is not durable waits for its virtual host, which may have forgotten it. */
const orphanMs = 60_000

export type { ConsumerNodes }

export interface QueueServerPorts {
  readonly time: Time
  /** Calls back once it is confirmed that this node owns the shard group. */
  readonly whenOwned?: ((callback: () => void) => void) | undefined
  open(tenant: string, declaration: QueueDeclaration, host: QueueHost, done: (queue: Queue | undefined) => void): void
  /** Sets aside what an earlier queue of the name has left. */
  prepare(tenant: string, name: string, done: (isDone: boolean) => void): void
  remove(queue: Queue, done: () => void): void
  /** The sender of this numbered source id will not repeat a message with a lower number. */
  readonly releaseSourceIds?: ((before: string) => void) | undefined
  /** Without it no link is resumable, so consumers lose their deliveries and their position at the end of a session. */
  readonly nodes?: ConsumerNodes | undefined
}

type Attach = Extract<ServerRequest, { readonly is: "attach" }>

/** The queues that a dead letter has reached in its earlier tries. */
const reachedByProgress = new WeakMap<Progress, ReadonlyArray<string>>()

class Kept implements QueueHost {
  readonly confirmsDeadLetters = true
  queue: Queue | undefined
  manager: { readonly session: ServedSession; readonly handle: number } | undefined
  stopWaiting: (() => void) | undefined

  constructor(
    readonly id: string,
    readonly tenant: string,
    /** Tenant and name; a queue that is not durable shares its storage with no other. */
    readonly key: string,
    readonly isDurable: boolean
  ) {}

  get queueId(): string {
    return this.id
  }

  deadLetter(letter: DeadLetter, publisher: Publisher | undefined, tag: number): void {
    const { progress } = letter
    const before = (progress && reachedByProgress.get(progress)) ?? []
    const routed = ({ hasFailed = true, isAccepted = false, reached = before }): void => {
      if (progress !== undefined && !isAccepted) {
        progress.hasFailed = hasFailed
        if (reached.length > 0) reachedByProgress.set(progress, reached)
      }
      publisher?.settled(tag, isAccepted)
    }
    if (this.manager === undefined) routed({})
    else this.manager.session.sendLetter(this.manager.handle, letter, before, routed)
  }

  ended(): void {
    this.manager?.session.wire.control({ is: "ended", handle: this.manager.handle })
  }
}

export class QueueServer implements SessionServer {
  /** Those in this group that use its queues without a link. */
  readonly localUsers = new Set<{ uses(queue: Queue): boolean }>()
  private readonly keptById = new Map<string, Kept>()
  private readonly keptByKey = new Map<string, Kept>()
  /** Queues of this group's own virtual hosts. */
  private readonly offeredById = new Map<string, Queue>()
  private readonly tasksByKey = new Map<string, Array<(done: () => void) => void>>()
  private readonly sessionsByName = new Map<string, ServedSession>()
  private readonly epochsByGroup = new Map<number, number>()
  private alarm: string | undefined
  private alarmTenants: ReadonlyArray<string> | undefined
  private isStopped = false
  /** Set before a planned move. The server then takes no publishes and makes no deliveries, but still takes acknowledgements. */
  isLeaving = false

  /** The group's queues must use it as their `Turns.adoption`. */
  readonly resumptions: Resumptions | undefined

  constructor(private readonly ports: QueueServerPorts) {
    this.resumptions = ports.nodes && new Resumptions(ports.nodes, ports.time, (id) => this.queue(id))
  }

  get whenOwned(): QueueServerPorts["whenOwned"] {
    return this.ports.whenOwned
  }

  /** Whether any link has a publish or a delivery in flight. */
  get isBusy(): boolean {
    return [...this.sessionsByName.values()].some(({ isBusy }) => isBusy)
  }

  accept(stream: NodeLink): NodeLinkHandler {
    return new ServedSession(stream, this.ports.time, this).wire
  }

  queue(id: string): Queue | undefined {
    return this.offeredById.get(id) ?? this.keptById.get(id)?.queue
  }

  /** Those whose virtual host is elsewhere. */
  kept(): ReadonlyArray<Queue> {
    return this.keptWithTenants().map(({ queue }) => queue)
  }

  keptWithTenants(): ReadonlyArray<{ readonly tenant: string; readonly queue: Queue }> {
    return [...this.keptById.values()].flatMap(({ queue, tenant }) => (queue === undefined ? [] : [{ tenant, queue }]))
  }

  forEachKept(visit: (queue: Queue, tenant: string) => void): void {
    for (const { queue, tenant } of this.keptById.values()) if (queue !== undefined) visit(queue, tenant)
  }

  offer(id: string, queue: Queue): void {
    this.offeredById.set(id, queue)
    this.resumptions?.opened(id)
  }

  withdraw(id: string): void {
    this.offeredById.delete(id)
  }

  remove(id: string, done: () => void = () => {}): void {
    const kept = this.keptById.get(id)
    if (kept === undefined) return done()
    this.inOrder(kept.key, (next) =>
      this.end(kept, () => {
        next()
        done()
      })
    )
  }

  /** Why those who publish to its queues have to wait; undefined: they need not. */
  setAlarm(reason: string | undefined, tenants?: ReadonlyArray<string>): void {
    if (reason === this.alarm && tenants === this.alarmTenants) return
    this.alarm = reason
    this.alarmTenants = tenants
    for (const { wire } of this.sessionsByName.values()) wire.control({ is: "alarm", reason, tenants })
  }

  /** Its group leaves the node: what others hold is ready again before the queues are stored. */
  stop(): void {
    this.isStopped = true
    this.resumptions?.stop(this.isLeaving)
    for (const session of this.sessionsByName.values()) session.wire.close("the shard group has left")
  }

  request(session: ServedSession, request: ServerRequest): void {
    switch (request.is) {
      case "hello":
        return this.greet(session, request)
      case "release-ids":
        return this.ports.releaseSourceIds?.(request.before)
      case "attach":
        return request.open === undefined
          ? this.attach(session, request, this.queue(request.id))
          : this.open(session, request, request.open)
      case "remove":
        return this.remove(request.id, () => session.answer(request.call, { isDone: true }))
      case "prepare":
        return this.inOrder(`${request.tenant}/${request.name}`, (next) =>
          this.ports.prepare(request.tenant, request.name, (isDone) => {
            next()
            session.answer(request.call, { isDone })
          })
        )
    }
  }

  closed(session: ServedSession): void {
    for (const [name, one] of this.sessionsByName) {
      if (one !== session) continue
      this.sessionsByName.delete(name)
      if (session.link.linkId !== undefined) this.resumptions?.suspend(name, session.group, session.link)
    }
    for (const kept of this.keptById.values()) if (kept.manager?.session === session) this.orphan(kept)
  }

  private orphan(kept: Kept): void {
    kept.manager = undefined
    if (kept.isDurable) return
    const review = (next: () => void): void => {
      if (kept.manager !== undefined) return next()
      if (kept.queue === undefined || !this.isUsed(kept.queue)) return this.end(kept, next)
      this.orphan(kept)
      next()
    }
    kept.stopWaiting?.()
    kept.stopWaiting = this.ports.time.after(orphanMs, () => this.inOrder(kept.key, review))
  }

  private isUsed(queue: Queue): boolean {
    for (const user of this.localUsers) if (user.uses(queue)) return true
    for (const { queuesByHandle } of this.sessionsByName.values())
      for (const one of queuesByHandle.values()) if (one === queue) return true
    return false
  }

  private greet(session: ServedSession, { epoch, linkId, name }: Extract<ServerRequest, { readonly is: "hello" }>): void {
    const { group } = session
    if (this.isStopped || epoch < (this.epochsByGroup.get(group) ?? 0)) return session.wire.close("a shard group has a new owner")
    this.epochsByGroup.set(group, epoch)
    this.sessionsByName.get(`${group}/${name}`)?.wire.close("a newer link replaces it")
    this.sessionsByName.set(`${group}/${name}`, session)
    if (linkId !== undefined && this.resumptions !== undefined) {
      session.link = this.resumptions.linkOf(`${group}/${name}`, linkId)
      session.wire.control({ is: "welcome", epoch: this.resumptions.nodes.epoch })
    }
    if (this.alarm !== undefined) session.wire.control({ is: "alarm", reason: this.alarm, tenants: this.alarmTenants })
  }

  private open(session: ServedSession, request: Attach, { declaration, tenant }: NonNullable<Attach["open"]>): void {
    const { handle, id } = request
    const key = declaration.durable ? `${tenant}/${declaration.name}` : id
    const kept = this.keptById.get(id) ?? new Kept(id, tenant, key, declaration.durable)
    this.keptById.set(id, kept)
    this.inOrder(key, (next) => {
      const opened = (queue: Queue | undefined): void => {
        kept.queue = queue
        kept.manager = { session, handle }
        if (session.wire.isClosed) this.orphan(kept)
        queue?.configure(declaration.settings)
        this.resumptions?.opened(id)
        this.attach(session, request, queue)
        next()
      }
      // No client could use it while its virtual host was away, so that time does not count towards its end.
      kept.queue?.touch()
      kept.queue?.spare?.(spareMs)
      if (kept.queue !== undefined || session.wire.isClosed || this.keptById.get(id) !== kept) return opened(kept.queue)
      // The host has declared the name anew, so the older queue was deleted.
      const older = this.keptByKey.get(key)
      this.end(older === kept ? undefined : older, () => {
        this.keptByKey.set(key, kept)
        this.ports.open(tenant, declaration, kept, opened)
      })
    })
  }

  private end(kept: Kept | undefined, done: () => void): void {
    if (kept === undefined) return done()
    const { id, key, queue } = kept
    kept.queue = kept.manager = undefined
    if (this.keptByKey.get(key) === kept) this.keptByKey.delete(key)
    const removed = (): void => {
      if (this.keptById.get(id) === kept) this.keptById.delete(id)
      done()
    }
    if (queue === undefined) removed()
    else this.ports.remove(queue, removed)
  }

  /** One at a time for each name. */
  private inOrder(key: string, task: (done: () => void) => void): void {
    const waiting = this.tasksByKey.get(key)
    if (waiting !== undefined) return void waiting.push(task)
    const tasks: Array<typeof task> = []
    const next = (): void => {
      const following = tasks.shift()
      if (following === undefined) this.tasksByKey.delete(key)
      else following(next)
    }
    this.tasksByKey.set(key, tasks)
    task(next)
  }

  private attach(session: ServedSession, { call, handle }: Attach, queue: Queue | undefined): void {
    if (queue !== undefined) session.queuesByHandle.set(handle, queue)
    const releasesSourceIds = this.ports.releaseSourceIds !== undefined
    const state = queue && stateOf(queue)
    session.answer(call, { isDone: true, state, takesSourceIds: true, takesRepeats: true, releasesSourceIds })
  }
}
