/**
 * The committed changes that open virtual hosts have yet to apply. A host is behind from a large change until it has applied that change
 * and all later ones, in their order. A small change counts as large if the host has long work to do before it.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { inSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import * as Latch from "effect/Latch"
import * as Semaphore from "effect/Semaphore"
import type { DefinitionsService } from "../Definitions.js"
import type { Binding } from "../exchanges/Binding.js"
import type { Definition, DefinitionChange } from "../topology/Definition.js"

type Changes = Iterable<DefinitionChange>

const isBoundTo = ({ destination, destinationKind, source }: Binding, object: Definition): boolean =>
  object.kind === "queue"
    ? destinationKind === "queue" && destination === object.queue.name
    : object.kind === "exchange" &&
      (source === object.exchange.name || (destinationKind === "exchange" && destination === object.exchange.name))

/** Adds a latch to the set. The returned function opens and removes it. */
const track = (latches: Set<Latch.Latch>): (() => void) => {
  const latch = Latch.makeUnsafe()
  latches.add(latch)
  return () => {
    latches.delete(latch)
    latch.openUnsafe()
  }
}

interface ChangedHost {
  stepsBefore(change: DefinitionChange): Iterable<void> | undefined
}

export class ChangeBacklog<Host extends ChangedHost> {
  private readonly jobsByHost = new Map<Host, Array<Effect.Effect<void>>>()
  /** Hosts apply their large changes one after the other, so that the length of a turn does not grow with their number. */
  private readonly largeChanges = Semaphore.makeUnsafe(1)
  /** The queues and exchanges that writes named while their host was behind. All writes of one deletion name the same object. */
  private readonly namedWhileBehind = new WeakSet<Definition>()
  private isStopped = false
  /** True while a small change is being applied that new bindings may follow. */
  private mayBindingsFollow = false

  constructor(
    private readonly apply: (host: Host, change: DefinitionChange, done?: () => void) => void,
    private readonly run: (effect: Effect.Effect<void>) => void,
    /** Is called when a host has fallen behind or has caught up. */
    private readonly onBehindChange: (host: Host) => void
  ) {}

  isBehind(host: Host): boolean {
    return this.jobsByHost.has(host)
  }

  /** Applies the changes at once, unless the host is behind or one of them makes it fall behind. */
  add(host: Host, changes: ReadonlyArray<DefinitionChange>): void {
    const jobs = this.jobsByHost.get(host)
    if (jobs !== undefined) jobs.push(this.applyInSteps(host, changes))
    else {
      const hasNewBindings = changes.some(({ change, definition }) => change === "put" && definition.kind === "binding")
      for (const [at, change] of changes.entries()) {
        if (host.stepsBefore(change) !== undefined) return this.addJob(host, this.applyInSteps(host, changes.slice(at)))
        this.applyOne(host, change, hasNewBindings)
      }
    }
  }

  addLarge(host: Host, read: Effect.Effect<Changes | undefined>): void {
    const job = Effect.gen({ self: this }, function* () {
      const changes = yield* read
      if (changes === undefined) return
      const openings = new Set<Latch.Latch>()
      yield* this.largeChanges.withPermits(1)(
        Effect.andThen(nextTurnOf("amqp.change-backlog"), this.applyInSteps(host, changes, openings))
      )
      // A latch resumes this fiber inside the opening of the queue, which must end before the next change is applied.
      for (const opened of openings) yield* Effect.andThen(opened.await, Effect.yieldNow)
    })
    this.addJob(host, job)
  }

  private addJob(host: Host, job: Effect.Effect<void>): void {
    if (this.jobsByHost.get(host)?.push(job) !== undefined) return
    const jobs = [job]
    this.jobsByHost.set(host, jobs)
    this.onBehindChange(host)
    this.run(
      Effect.gen({ self: this }, function* () {
        const pause = makePause("amqp.change-backlog")
        for (let next = jobs.shift(); next !== undefined; next = jobs.shift()) {
          yield* Effect.catchDefect(next, (defect) => Effect.logError("a virtual host cannot apply a change", defect))
          yield* pause
        }
        this.jobsByHost.delete(host)
        this.onBehindChange(host)
      })
    )
  }

  /** Calls back when the host has applied the changes that were added so far, and before it applies a later one. */
  afterApplied(host: Host, callback: () => void): void {
    if (this.jobsByHost.get(host)?.push(Effect.sync(callback)) === undefined) callback()
  }

  /** Waits until the host has applied the changes that were added so far. */
  whenApplied(host: Host): Effect.Effect<void> {
    return Effect.suspend(() =>
      this.isBehind(host) ? awaitCallback<void>((resume) => this.afterApplied(host, () => resume(Effect.void))) : Effect.void
    )
  }

  /** Whether the host may have yet to apply a stored binding. */
  mayGetBindings(host: Host): boolean {
    return this.mayBindingsFollow || this.isBehind(host)
  }

  /**
   * The changes to write. A host that is behind does not know all bindings of an object that it deletes. The stored ones are added to such
   * a deletion, so that a successor inherits none. This must be called when the host asks for the write.
   */
  completed(
    host: Host,
    write: {
      readonly tenant: string
      readonly changes: ReadonlyArray<DefinitionChange>
      readonly object: Definition | undefined
    },
    definitions: DefinitionsService
  ): Effect.Effect<ReadonlyArray<DefinitionChange>> {
    const { changes, object, tenant } = write
    if (object !== undefined && this.isBehind(host)) this.namedWhileBehind.add(object)
    const isIncomplete = object !== undefined && changes[0]?.definition === object && this.namedWhileBehind.has(object)
    if (!isIncomplete) return Effect.succeed(changes)
    return Effect.gen(function* () {
      if (definitions.find !== undefined && definitions.find(tenant, object) === undefined) return changes
      const all = [...changes]
      const stored = definitions.read === undefined ? (definitions.of(tenant) ?? []) : yield* definitions.read(tenant)
      yield* visitInSteps("amqp.change-backlog", stored, (definition) => {
        if (definition.kind === "binding" && isBoundTo(definition.binding, object)) all.push({ change: "deleted", definition })
      })
      return all
    })
  }

  /** Drops the changes that wait. */
  stop(): void {
    this.isStopped = true
  }

  /** `openings` has a latch for each new queue that is still opening. The bindings of such a queue take effect when it is open. */
  private applyInSteps(host: Host, changes: Changes, openings?: Set<Latch.Latch>): Effect.Effect<void> {
    return inSteps("amqp.change-backlog", () => this.applyEach(host, changes, openings))
  }

  private *applyEach(host: Host, changes: Changes, openings: Set<Latch.Latch> | undefined): Generator<void, void> {
    for (const change of changes) {
      for (let steps = host.stepsBefore(change); steps !== undefined && !this.isStopped; steps = host.stepsBefore(change)) {
        for (const _ of steps) {
          yield
          if (this.isStopped) return
        }
      }
      if (this.isStopped) return
      yield this.apply(host, change, openings && change.definition.kind === "queue" ? track(openings) : undefined)
    }
  }

  private applyOne(host: Host, change: DefinitionChange, mayBindingsFollow: boolean): void {
    this.mayBindingsFollow = mayBindingsFollow
    try {
      this.apply(host, change)
    } finally {
      this.mayBindingsFollow = false
    }
  }
}
