/**
 * The port that makes and opens queues, and says how arguments and policies make them behave. Adapters: `layer` keeps them on the disk,
 * `layerMemory` for as long as the process runs.
 */
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { untilConfirmed, type WhenOwned } from "@effectmq/cluster/ownership/Ownership"
import { type ActiveGroup, areMoving, firstOf, perGroup } from "@effectmq/cluster/ShardGroups"
import { scopedTime } from "@effectmq/messaging/scheduling/groupTime"
import { QueueMemory } from "@effectmq/queues/scheduling/QueueMemory"
import type { ForeignTopic, Queue, QueueDeclaration, QueueHost } from "@effectmq/queues/Queue"
import { noStorage } from "@effectmq/queues/QueueStorage"
import { type AdoptionLease, Turns } from "@effectmq/queues/scheduling/Turns"
import { WritePressure } from "@effectmq/queues/scheduling/WritePressure"
import type { Scope } from "effect/Scope"
import { systemTime } from "@effectmq/runtime/clock/Time"
import type { Options } from "@effectmq/schemas/config/Live"
import type { EngineName } from "@effectmq/schemas/Ids"
import type { Durability } from "@effectmq/storage/Shard"
import { problemOf, ShardEngines, type ShardEnginesService } from "@effectmq/storage/ShardEngines"
import type { StorageError } from "@effectmq/storage/StorageError"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { AmqpError } from "./codec/ReplyCode.js"
import type { Policy, QueueDefinition } from "./topology/Definition.js"
import { wasHostDeleted } from "./queue/wasHostDeleted.js"
import { MessageQueue } from "./queue/MessageQueue.js"
import { NodeQueues } from "./queue/NodeQueues.js"
import { declarationOf, engineArgument } from "./queue/QueueArguments.js"
import { StreamTopics } from "./queue/StreamTopics.js"

export interface QueuesService {
  /** Bytes on their way to the disk: publishers wait while there are too many. */
  readonly pressure: WritePressure
  /** Confirms that this node owns these queues. Absent where no other node can take them over. */
  readonly whenOwned?: WhenOwned | undefined
  /** As `QueueServerPorts.releaseSourceIds`. */
  readonly releaseSourceIds?: ((before: string) => void) | undefined
  /** Lets the consumers of other nodes keep their deliveries when the queues get a new owner. */
  readonly adoption?: { wait(gate: AdoptionLease): void; readonly whenSettled: Queue["whenSettled"] } | undefined
  /** @throws AmqpError where an argument makes no sense */
  declaration(definition: QueueDefinition, policy: Policy | undefined, brokerTimeoutMs?: number): QueueDeclaration
  /** @throws AmqpError where something else has the name, so that there can be no such queue */
  check?(tenant: string, declaration: QueueDeclaration): void
  /** That which a stream of this name has, or would have. */
  foreignTopic?(tenant: string, queue: string): ForeignTopic | undefined
  /** Run before a new durable queue is declared, so that it gets nothing of a deleted one of its name. */
  prepare?(tenant: string, queue: string): Effect.Effect<void, StorageError>
  /** Removes all that was found under that name at the start, unless a queue has begun to open with it. The caller must know that the queue was deleted. */
  discard?(tenant: string, queue: string): Effect.Effect<void, StorageError>
  open(tenant: string, declaration: QueueDeclaration, host: QueueHost): Effect.Effect<Queue, StorageError>
  /** The same without waiting. Returns undefined if `open` is needed. */
  openAtOnce?(tenant: string, declaration: QueueDeclaration, host: QueueHost): Queue | undefined
}

export class Queues extends Context.Service<Queues, QueuesService>()("@effectmq/amqp/Queues") {}

const declaration: QueuesService["declaration"] = (definition, policy, brokerTimeoutMs) =>
  declarationOf(definition, policy?.definition, brokerTimeoutMs)

export const layerMemory: Layer.Layer<Queues> = Layer.effect(
  Queues,
  Effect.map(MemoryBudget, (budget): QueuesService => {
    const turns = new Turns(systemTime)
    const memory = new QueueMemory(undefined, undefined, budget)
    return {
      pressure: new WritePressure(),
      declaration,
      open: (_, declared, host) => Effect.sync(() => new MessageQueue(declared, host, turns, memory, noStorage))
    }
  })
)

/** An engine that is not here is refused where the queue names it, and without effect where a policy does. */
const withEngine = (engines: ShardEnginesService, definition: QueueDefinition, declared: QueueDeclaration): QueueDeclaration => {
  const { engine } = declared.settings
  const problem = engine === undefined ? undefined : problemOf(engines, engine, { durability: "fsync", cleanup: "delete" })
  if (problem === undefined) return declared
  const argument = `x-${engineArgument}`
  if (definition.arguments.has(argument)) {
    throw new AmqpError("preconditionFailed", `invalid arg '${argument}' for queue '${declared.name}': ${problem.message}`)
  }
  return { ...declared, settings: { ...declared.settings, engine: undefined } }
}

export interface QueuesOptions {
  /** When a persistent message in a classic queue counts as durable. Default `fsync`. Quorum queues are always synced. */
  readonly durability?: Options<Durability> | undefined
  readonly engine?: EngineName | undefined
}

const ofGroup = (
  options: QueuesOptions,
  ofNode: WritePressure,
  group: ActiveGroup
): Effect.Effect<QueuesService, StorageError, ShardEngines | Scope> =>
  Effect.gen(function* () {
    const { ownership } = group
    const engines = yield* ShardEngines
    const engine = yield* engines.engine(options.engine ?? "file")
    const runFork = Effect.runForkWith(yield* Effect.context())
    const run = (effect: Effect.Effect<void>) => void runFork(effect)
    const streams = yield* StreamTopics.make(engines, run)
    const pressure = (yield* areMoving) ? ofNode.branch() : ofNode
    if (pressure !== ofNode) yield* Effect.addFinalizer(() => Effect.sync(() => pressure.end()))
    const removeRoom = pressure.addRoom(() => engine.space?.roomBytes() ?? Number.POSITIVE_INFINITY)
    yield* Effect.addFinalizer(() => Effect.sync(removeRoom))
    // Also on a single node: the timer of a consumer timeout would keep the process alive after the broker has stopped.
    const time = yield* scopedTime(systemTime)
    const queues = yield* NodeQueues.open({
      ownership,
      movingGroup: (yield* areMoving) ? group : undefined,
      engine,
      engines: engines.all,
      durability: options.durability,
      run,
      streams,
      wasDeleted: streams && wasHostDeleted(streams.metadata.image()),
      time,
      pressure
    })
    yield* Effect.addFinalizer(() => queues.close)
    return {
      pressure: queues.pressure,
      whenOwned: untilConfirmed(ownership, time),
      releaseSourceIds: (before) => queues.releaseSourceIds(before),
      adoption: { wait: (gate) => queues.awaitAdoption(gate), whenSettled: (callback) => queues.whenSettled(callback) },
      prepare: (tenant, queue) => queues.prepare(tenant, queue),
      discard: (tenant, queue) => queues.discard(tenant, queue),
      declaration: (definition, ...rest) => withEngine(engines, definition, declaration(definition, ...rest)),
      check: (tenant, { kind, name, settings }) => {
        if (kind === "stream") streams?.check(tenant, name, settings)
      },
      foreignTopic: (tenant, queue) => streams?.foreignTopic(tenant, queue),
      open: (tenant, declared, host) => queues.open(tenant, declared, host),
      openAtOnce: (tenant, declared, host) => queues.openAtOnce(tenant, declared, host)
    }
  })

export const layer = (options: QueuesOptions = {}): Layer.Layer<Queues, StorageError, ShardEngines> =>
  Layer.effect(
    Queues,
    Effect.flatMap(ShardEngines, (engines) => {
      const pressure = new WritePressure()
      return perGroup(
        Queues,
        (group) => ofGroup(options, pressure, group),
        (groups) => ({
          pressure,
          declaration: (definition, ...rest) => withEngine(engines, definition, declaration(definition, ...rest)),
          check: (tenant, declared) => groups.all()[0]?.check?.(tenant, declared),
          open: (tenant, declared, host) => Effect.flatMap(firstOf(groups), (first) => first.open(tenant, declared, host))
        })
      )
    })
  )
