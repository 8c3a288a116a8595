/**
 * Definitions and errors as the link between a virtual host and its mirrors carries them.
 */
import { RemoteQueue } from "@effectmq/queues/links/client/RemoteQueue"
import { amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { SentDefinition } from "@effectmq/schemas/rpc/HostLink"
import { AmqpError, type ReplyCodeName } from "../codec/ReplyCode.js"
import type { Definition } from "../topology/Definition.js"
import type { Exchange } from "../exchanges/Exchange.js"
import { type HostedQueue, isKept, type Topology } from "../topology/Topology.js"
import { fromStored, toStored } from "../MetadataDefinitions.js"

export const toSent = (definition: Definition): SentDefinition => {
  if (definition.kind === "queue") return { ...toStored(definition), durable: definition.queue.durable }
  return definition.kind === "exchange" ? { ...toStored(definition), durable: definition.exchange.durable } : toStored(definition)
}

export const fromSent = ({ durable = true, ...stored }: SentDefinition): Definition => {
  const definition = fromStored(stored)
  if (definition.kind === "queue") return { kind: "queue", queue: { ...definition.queue, durable } }
  return definition.kind === "exchange" ? { kind: "exchange", exchange: { ...definition.exchange, durable } } : definition
}

/** The id that an object has at every home. */
export const lastingIdOf = (object: HostedQueue | Exchange): string =>
  "queue" in object && isKept(object) ? amqpIdOf(object.definition) : object.id

/** Whether the object that a mirror has seen is no longer the one that has its name. */
export const isGone = (current: HostedQueue | Exchange | undefined, seenId: string | undefined): boolean =>
  seenId !== undefined && (current === undefined || (current.id !== seenId && lastingIdOf(current) !== seenId))

export const markConsumed = (topology: Topology, { id, name }: { readonly id: string; readonly name: string }): void => {
  const hosted = topology.hosted(name)
  if (hosted?.id === id && hosted.queue instanceof RemoteQueue) hosted.queue.hadConsumer = true
}

export const toSentError = ({ codeName, message }: AmqpError) => ({
  code: codeName,
  text: message.slice(message.indexOf(" - ") + 3)
})

export const fromSentError = ({ code, text }: { readonly code: string; readonly text: string }): AmqpError =>
  new AmqpError(code as ReplyCodeName, text)
