/**
 * A virtual host in a cluster: it gives each new queue a shard group.
 */
import { randomUUID } from "node:crypto"
import * as Effect from "effect/Effect"
import { AmqpError } from "../../codec/ReplyCode.js"
import type { QueueDefinition } from "../../exchanges/Definitions.js"
import type { HostedQueue } from "../../exchanges/Topology.js"
import { type Done, type HostPorts, VirtualHost } from "../../exchanges/VirtualHost.js"
import { canSpread } from "./canSpread.js"
import { type Choice, type PlacerPorts, QueuePlacer } from "./QueuePlacer.js"
import { guarded } from "./sentDefinitions.js"

export interface PlacingPorts extends PlacerPorts {
  readonly run: (effect: Effect.Effect<void>) => void
  /** Has that group set aside what an earlier queue of the name has left. False: it has not answered. */
  prepare?(group: number, tenant: string, name: string, waitMs: number, done: (isDone: boolean) => void): void
}

/** Stands for a connection that a mirror serves. */
export class MirrorClient {
  isReleased = false

  constructor(
    readonly group: number,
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
    const isSettled = this.placed.has(definition) || this.topology.queuesByName.has(name)
    if (isSettled || !canSpread(this.placing.metadata.image())) return super.declareQueue(definition, owner, connection, done)
    const again = () => guarded(done, () => this.declareQueue(definition, owner, connection, done))
    if (this.waitingByName.get(name)?.push(again) !== undefined) return
    this.ports.settingsOf(definition, undefined)
    this.ports.checkQueue?.(definition)
    const waiting: Array<() => void> = []
    const finish: Done<HostedQueue> = (error, hosted) => {
      this.waitingByName.delete(name)
      done(error, hosted)
      for (const next of waiting) next()
    }
    this.waitingByName.set(name, waiting)
    const isKept = definition.durable && owner === undefined
    const choice = this.placer.choose(definition, isKept, connection instanceof MirrorClient ? connection.group : undefined)
    const declare = (group: number | undefined): void => {
      const placed = { ...definition, placement: group === undefined ? undefined : { group, id: randomUUID() } }
      this.placed.add(placed)
      guarded(finish, () => super.declareQueue(placed, owner, connection, finish))
    }
    const prepared = Effect.flatMap(choice, (chosen) => (isKept ? this.prepare(name, chosen) : Effect.succeed(chosen.group)))
    this.placing.run(Effect.match(prepared, { onFailure: finish, onSuccess: declare }))
  }

  private prepare(name: string, { group, isRequired }: Choice): Effect.Effect<number | undefined, AmqpError> {
    const { placing, tenant } = this
    if (group === undefined || placing.prepare === undefined) return Effect.succeed(group)
    return Effect.async((resume) =>
      placing.prepare?.(group, tenant, name, isRequired ? prepareMs.required : prepareMs.chosen, (isDone) => {
        if (isDone || !isRequired) resume(Effect.succeed(isDone ? group : undefined))
        else
          resume(
            Effect.fail(new AmqpError("resourceError", `shard group ${group}, which is to have queue '${name}', does not answer`))
          )
      })
    )
  }
}
