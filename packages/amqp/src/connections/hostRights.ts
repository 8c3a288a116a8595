/**
 * The rights that declaring, deleting, binding and consuming need, in both versions of AMQP. A check throws `AmqpError`.
 */
import type { Queue } from "@effectmq/queues/Queue"
import type { FieldTable } from "../codec/FieldTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { Binding } from "../exchanges/Binding.js"
import type { QueueDefinition } from "../topology/Definition.js"
import { typeOf } from "../topology/Equivalence.js"
import { mayWriteTopicOf } from "../routing/Route.js"
import { sharedExchange } from "@effectmq/schemas/RoutingKey"
import type { HostedQueue } from "../topology/Topology.js"
import type { HostClient, HostConnection } from "./HostClient.js"

/** A client of AMQP, or a user of RabbitMQ's HTTP API. */
export interface RightsClient extends Omit<HostClient, "connection"> {
  readonly connection: Pick<HostConnection, "refused" | "opened">
}

/** Names that begin with `amq.` are the broker's. */
export const checkReserved = (kind: "queue" | "exchange", name: string): void => {
  if (name.startsWith("amq.")) throw new AmqpError("accessRefused", `${kind} name '${name}' contains reserved prefix 'amq.*'`)
}

export const checkNotDefault = (exchange: string): void => {
  if (exchange === "") throw new AmqpError("accessRefused", "operation not permitted on the default exchange")
}

/** Why the client may not consume from the queue; undefined: it may. */
export const refusalToConsume = ({ connection, rights }: RightsClient, queue: Queue): AmqpError | undefined => {
  if (!rights.read(queue.name)) return connection.refused("read", `queue '${queue.name}'`)
  const { ownTopic } = queue
  if (ownTopic !== undefined && !rights.readOwnStream(ownTopic)) return connection.refused("read", `topic '${ownTopic}'`)
  const topic = queue.mqttFilter?.() ?? queue.foreignTopic
  return topic !== undefined && !rights.readStream(topic) ? connection.refused("read", `topic '${topic}'`) : undefined
}

const checkTopic = ({ connection, host, rights }: RightsClient, definition: QueueDefinition): void => {
  const topic = host.foreignTopic(definition)
  const { name } = definition
  const isOwnStream = topic === undefined && typeOf(definition) === "stream"
  if (isOwnStream && !rights.seeOwnStream(name, host.topology.queue(name) === undefined))
    throw connection.refused("read", `topic '${name}'`)
  if (topic !== undefined && !rights.seeStream(topic)) throw connection.refused("read", `topic '${topic.name}'`)
}

/** For a client that only asks about the queue: any one right will do. */
export const visibleQueue = (client: RightsClient, name: string): HostedQueue => {
  const { connection, host, rights } = client
  const hosted = host.queueNamed(name, connection)
  if (!rights.configure(name) && !rights.write(name) && !rights.read(name))
    throw connection.refused("configure", `queue '${name}'`)
  checkTopic(client, hosted.definition)
  hosted.queue.touch()
  return hosted
}

/** Answers the definition with the host's default type, where that applies. */
export const queueToDeclare = (
  client: RightsClient,
  declared: QueueDefinition,
  { isExclusive, isServerNamed }: { readonly isServerNamed: boolean; readonly isExclusive: boolean }
): QueueDefinition => {
  const { connection, host, rights } = client
  const { name } = declared
  if (!rights.configure(name)) throw connection.refused("configure", `queue '${name}'`)
  if (!isServerNamed && host.topology.queue(name) === undefined) checkReserved("queue", name)
  const deadLetters = declared.arguments.get("x-dead-letter-exchange")
  if (deadLetters?.type === "S") {
    if (!rights.read(name)) throw connection.refused("read", `queue '${name}'`)
    if (!rights.write(deadLetters.value, "exchange")) throw connection.refused("write", `exchange '${deadLetters.value}'`)
    const key = declared.arguments.get("x-dead-letter-routing-key")
    if (deadLetters.value === "" && key?.type === "S" && rights.writeQueue?.(key.value) === false)
      throw connection.refused("write", `queue '${key.value}'`)
  }
  const type = typeOf(declared)
  if (isServerNamed && (type === "quorum" || type === "stream")) {
    throw new AmqpError("preconditionFailed", `Cannot declare a queue of type ${type} without a name: it cannot be server-named`)
  }
  const definition = isExclusive || isServerNamed ? declared : host.withDefaultType(declared)
  checkTopic(client, definition)
  return definition
}

export const checkQueueDelete = ({ connection, host, rights }: RightsClient, name: string): void => {
  if (!rights.configure(name)) throw connection.refused("configure", `queue '${name}'`)
  // A stream takes its own topic with it.
  const topic = host.topology.queue(name)?.ownTopic
  if (topic !== undefined && rights.writeOwnStream?.(topic) === false) throw connection.refused("write", `topic '${topic}'`)
}

export const checkExchangeDeclare = ({ connection, host, rights }: RightsClient, name: string, given: FieldTable): void => {
  checkNotDefault(name)
  if (!rights.configure(name, "exchange")) throw connection.refused("configure", `exchange '${name}'`)
  if (host.topology.exchange(name) === undefined) checkReserved("exchange", name)
  const alternate = given.get("alternate-exchange")
  if (alternate?.type !== "S") return
  if (!rights.read(name, "exchange")) throw connection.refused("read", `exchange '${name}'`)
  if (!rights.write(alternate.value, "exchange")) throw connection.refused("write", `exchange '${alternate.value}'`)
}

export const checkExchangeDelete = ({ connection, rights }: RightsClient, name: string): void => {
  checkNotDefault(name)
  checkReserved("exchange", name)
  if (!rights.configure(name, "exchange")) throw connection.refused("configure", `exchange '${name}'`)
}

/** For unbinding, where the destination may be missing. */
export const checkBinding = ({ connection, host, rights }: RightsClient, binding: Binding, needsDestination = false): void => {
  const { destination, destinationKind, routingKey, source } = binding
  checkNotDefault(source)
  if (destinationKind === "exchange") checkNotDefault(destination)
  if (!rights.write(destination, destinationKind)) throw connection.refused("write", `${destinationKind} '${destination}'`)
  if (destinationKind === "exchange") {
    if (needsDestination) host.exchangeNamed(destination)
  } else if (needsDestination || host.topology.queue(destination) !== undefined) host.queueNamed(destination, connection)
  if (!rights.read(source, "exchange")) throw connection.refused("read", `exchange '${source}'`)
  if (
    host.topology.exchange(source)?.declaration.type === "topic" &&
    (!rights.readTopic(source, routingKey) || !rights.readKey(source, routingKey))
  ) {
    throw connection.refused("read", `topic '${routingKey}' in exchange '${source}'`)
  }
}

/** Answers the binding to make: one of `amq.topic` remembers who made it. */
export const bindingToMake = (client: RightsClient, binding: Binding): Binding => {
  const { connection, host, rights } = client
  checkBinding(client, binding, true)
  const queue = binding.destinationKind === "queue" ? host.topology.queue(binding.destination) : undefined
  if (queue !== undefined && !mayWriteTopicOf(queue, rights))
    throw connection.refused("write", `topic '${queue.foreignTopic ?? queue.ownTopic}'`)
  const binder = connection.opened?.binder
  return binder === undefined || binding.source !== sharedExchange ? binding : { ...binding, binders: [binder] }
}
