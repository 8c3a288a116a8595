/**
 * The services that a virtual host needs from its node.
 */
import type { ForeignTopic, Queue, QueueDeclaration, QueueHost } from "@effectmq/queues/Queue"
import { AmqpError } from "../codec/ReplyCode.js"
import type { BinderCatchUp } from "../topology/BinderCatchUp.js"
import type { HostLimits } from "../limits.js"
import type { Binder, Binding } from "../exchanges/Binding.js"
import type { Definition, DefinitionChange, Policy, QueueDefinition } from "../topology/Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import type { RouterPorts } from "../routing/Router.js"

export type Done<A = void> = (error: AmqpError | undefined, value?: A) => void

/** The failure of a change that may still take effect. */
export class UnknownOutcome extends AmqpError {
  constructor(
    explanation: string,
    /** Calls back when the change has been applied to the virtual host, or can no longer take effect. */
    readonly withdraw: (done: () => void) => void
  ) {
    super("resourceError", explanation)
  }
}

/** Of the tenant's log, bound topics and delayed messages. */
export interface TopicsLoad {
  /** Messages given to them so far. */
  readonly givenCount: number
  /** Whether publishers should wait: messages come faster than they are stored. */
  isCongested(): boolean
  /** Whether the queue of broadcasts is full. Dead letters then wait for their answers, which limits their number. */
  isFull?(): boolean
  /** Whether the MQTT receivers of the routing key are not known yet, because sessions are being rebuilt or an owner is being asked. */
  lacksSubscribers?(routingKey: string): boolean
  /** A bound topic that is behind and was given a message since the last call. */
  takeCongested?(): { isCongested?(): boolean } | undefined
}

export interface HostPorts extends RouterPorts {
  readonly random: () => number
  readonly limits?: (() => HostLimits) | undefined
  /** Makes or opens a queue. @throws AmqpError where its arguments make no sense */
  readonly openQueue: (
    definition: QueueDefinition,
    policy: Policy | undefined,
    host: QueueHost,
    done: (queue: Queue | undefined) => void
  ) => void
  /** How a queue behaves under a policy. */
  readonly settingsOf: (definition: QueueDefinition, policy: Policy | undefined) => QueueDeclaration["settings"]
  /** Whether there may be such a queue, beside what its arguments say. @throws AmqpError */
  readonly checkQueue: (definition: QueueDefinition) => void
  readonly foreignTopic: (queue: string) => ForeignTopic | undefined
  readonly defaultQueueType: () => string | undefined
  /** Keeps durable definitions, or forgets them, as `DefinitionsService.submit` does. */
  readonly keep: (
    changes: ReadonlyArray<DefinitionChange>,
    done: Done,
    expected?: ReadonlyArray<Definition>,
    unusedExchange?: string
  ) => void
  /** Whether an exchange only looks unused, because its stored bindings have yet to be applied. It counts as used then. */
  readonly awaitsBindings: (exchange: ExchangeDeclaration) => boolean
  /** As `DefinitionsService.find`. */
  readonly find?: ((definition: Definition) => Definition | undefined) | undefined
  /** As `DefinitionsService.bindingsFrom`. */
  readonly bindingsFrom: (exchange: string) => Iterator<Binding> | undefined
  /** Ends a queue that is out of the topology already. Answers how many messages were ready. */
  readonly endQueue: (queue: Queue, done: () => void) => number
  /** Whether the queue must not end now although it is unused, because no client can reach it. */
  readonly isSpared: (queue: Queue) => boolean
  /** As `QueuesService.whenOwned`. */
  readonly whenOwned?: ((callback: () => void) => void) | undefined
  readonly topicsLoad?: TopicsLoad | undefined
  /** Takes dead letters through the pipeline to the router. */
  readonly deadLetter?: QueueHost["deadLetter"] | undefined
  readonly rewritten: (topic: string) => string | undefined
  /** Calls back when other nodes go by the bindings of `amq.topic` too. */
  readonly whenRouted?: ((callback: () => void) => void) | undefined
  /** Whether that client may still bind to `amq.topic` with the key. Absent: all may. */
  readonly mayBind?: ((binder: Binder, binding: Binding, topic?: string) => boolean) | undefined
  readonly binders?: BinderCatchUp | undefined
  /** A binding has stopped routing, because `mayBind` refuses all its binders. */
  readonly onSuspended: (binding: Binding) => void
  /** A stored queue has begun to wait for a transient queue of its name, or a stored exchange has replaced a transient one. */
  readonly onNameConflict: (kind: Binding["destinationKind"], name: string) => void
  /** Whether the publisher of a delayed message may still write to its exchange. Absent: all may. */
  readonly mayPublish?: ((actor: Binder, exchange: string) => boolean) | undefined
  /** Whether a publisher that is away, or on another node, may write to the MQTT topic. Absent: all may. */
  readonly mayWriteTopic?: ((actor: Binder, topic: string) => boolean) | undefined
  /** As `SharedTopics.expectBindings`. */
  readonly expectBindings: (areExpected: boolean) => void
  /** A binding of `amq.topic` has come or gone. */
  readonly changed: (binding: Binding, change: 1 | -1) => void
}

/** A host that cannot look definitions up takes the given one for the stored one. */
export const storedOf = (ports: HostPorts, definition: Definition): Definition | undefined =>
  ports.find === undefined ? definition : ports.find(definition)
