/**
 * Definitions and errors as the link between a virtual host and its mirrors carries them.
 */
import type { SentDefinition } from "@effectmq/schemas/rpc/HostLink"
import { AmqpError, type ReplyCodeName } from "../../codec/ReplyCode.js"
import type { Definition } from "../../exchanges/Definitions.js"
import { fromStored, toStored } from "../../MetadataDefinitions.js"

export const toSent = (definition: Definition): SentDefinition => {
  if (definition.kind === "queue") return { ...toStored(definition), durable: definition.queue.durable }
  return definition.kind === "exchange" ? { ...toStored(definition), durable: definition.exchange.durable } : toStored(definition)
}

export const fromSent = ({ durable = true, ...stored }: SentDefinition): Definition => {
  const definition = fromStored(stored)
  if (definition.kind === "queue") return { kind: "queue", queue: { ...definition.queue, durable } }
  return definition.kind === "exchange" ? { kind: "exchange", exchange: { ...definition.exchange, durable } } : definition
}

export const toSentError = ({ codeName, message }: AmqpError) => ({
  code: codeName,
  text: message.slice(message.indexOf(" - ") + 3)
})

export const fromSentError = ({ code, text }: { readonly code: string; readonly text: string }): AmqpError =>
  new AmqpError(code as ReplyCodeName, text)
