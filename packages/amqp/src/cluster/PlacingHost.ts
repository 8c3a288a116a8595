/**
 * A virtual host in a cluster: it gives each new queue a shard group.
 */
import { randomUUID } from "node:crypto"
import { groupOf, isOffline } from "@effectmq/metadata/core/placement/Groups"
import { hostGroupOf } from "@effectmq/metadata/core/placement/Placement"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import { AmqpError } from "../codec/ReplyCode.js"
import type { QueueDefinition } from "../topology/Definition.js"
import type { HostedQueue } from "../topology/Topology.js"
import { VirtualHost } from "../hosts/VirtualHost.js"
import type { Done, HostPorts } from "../hosts/HostPorts.js"
import { canSpread } from "../queue/canSpread.js"
import { type Choice, type PlacerPorts, QueuePlacer } from "./QueuePlacer.js"
import { guarded } from "../codec/guarded.js"

export interface PlacingPorts extends PlacerPorts {
  readonly run: (effect: Effect.Effect<void>) => void
  /** It stands in for a virtual host of another node, as for an import. */
  readonly isDetached?: boolean
  /** Has that group set aside what an earlier queue of the name has left. False: it has not answered. */
  prepare(group: number, tenant: string, name: string, waitMs: number, done: (isDone: boolean) => void): void
}

/** Stands for a connection that a mirror serves. */
export class MirrorClient {
  isReleased = false

  constructor(
    /** Of the mirror's node. */
    readonly endpoint: number,
    readonly number: number
  ) {}
}

/** For a group that has just been created, and for one that others can stand in for. */
const prepareMs = { required: 20_000, chosen: 1000 }

export class PlacingHost extends VirtualHost {
  private readonly placer: QueuePlacer
  /** Later declarations of a name wait for the first. */
  private readonly waitingByName = new Map<string, Array<() => void>>()
  private readonly placed = new WeakSet<QueueDefinition>()

  constructor(
    name: string,
    ports: HostPorts,
    readonly tenant: string,
    private readonly placing: PlacingPorts
  ) {
    super(name, ports)
    this.placer = new QueuePlacer(tenant, this.topology, placing)
  }

  override declareQueue(
    definition: QueueDefinition,
    owner: object | undefined,
    connection: object,
    done: Done<HostedQueue>
  ): void {
    const { name } = definition
    this.removals.endIfAbandoned(name)
    // A placed declaration is repeated if its queue was deleted before the answer. That queue has used up the id.
    if (this.placed.has(definition))
      return super.declareQueue(this.place(definition, definition.placement?.group), owner, connection, done)
    if (this.topology.queuesByName.has(name) || !canSpread(this.placing.metadata.image()))
      return super.declareQueue(definition, owner, connection, done)
    const again = () => guarded(done, () => this.declareQueue(definition, owner, connection, done))
    if (this.deletions.defers("queue", name, done, again)) return
    if (this.waitingByName.get(name)?.push(again) !== undefined) return
    this.ports.settingsOf(definition, undefined)
    this.ports.checkQueue(definition)
    const waiting: Array<() => void> = []
    const finish: Done<HostedQueue> = (error, hosted) => {
      this.waitingByName.delete(name)
      this.placer.release(name)
      done(error, hosted)
      for (const next of waiting) next()
    }
    this.waitingByName.set(name, waiting)
    const isKept = definition.durable && owner === undefined
    const choice = this.placer.choose(definition, isKept, connection instanceof MirrorClient ? connection.endpoint : undefined)
    const declare = (group: number | undefined): void =>
      guarded(finish, () => super.declareQueue(this.place(definition, group), owner, connection, finish))
    const prepared = Effect.flatMap(choice, (chosen) => (isKept ? this.prepare(name, chosen) : Effect.succeed(chosen.group)))
    this.placing.run(Effect.match(prepared, { onFailure: finish, onSuccess: declare }))
  }

  private place(definition: QueueDefinition, group: number | undefined): QueueDefinition {
    const placed = { ...definition, placement: group === undefined ? undefined : { group, id: randomUUID() } }
    this.placed.add(placed)
    return placed
  }

  /** Answers the queue's group, once that has set aside what an earlier queue of the name has left. */
  private prepare(name: string, { group, isRequired }: Choice): Effect.Effect<number | undefined, AmqpError> {
    const { placing, tenant } = this
    const unanswered = (silent: number) =>
      new AmqpError("resourceError", `shard group ${silent}, which is to have queue '${name}', does not answer`)
    const ask = (asked: number, waitMs: number) =>
      awaitCallback<boolean>((resume) => placing.prepare(asked, tenant, name, waitMs, (isDone) => resume(Effect.succeed(isDone))))
    return Effect.gen(function* () {
      if (group !== undefined) {
        if (yield* ask(group, isRequired ? prepareMs.required : prepareMs.chosen)) return group
        if (isRequired) return yield* Effect.fail(unanswered(group))
      }
      // The home prepares its own queues as it stores their definitions.
      const image = placing.metadata.image()
      const home = placing.isDetached === true ? groupOf(image, hostGroupOf(image, tenant)) : undefined
      if (home === undefined) return undefined
      const isDone = !isOffline(image, home) && (yield* ask(home.groupId, prepareMs.required))
      return isDone ? undefined : yield* Effect.fail(unanswered(home.groupId))
    })
  }
}
