/**
 * The command that changes a virtual host: what is put and what is deleted happens together, so that a queue goes with its bindings.
 */
import { LimitReached, UnknownTenant } from "@effectmq/schemas/errors/MetadataError"
import { type AmqpDefinition, amqpDefinitionKey } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { nameKey } from "./Image.js"
import { limits } from "./limits.js"
import { type DecideOne, done, refuse } from "./Outcome.js"
import { invalid } from "./validate.js"

/** Names are short strings on the wire; arguments fit into a frame. */
const wrongText = (definition: AmqpDefinition) => {
  for (const [field, value] of Object.entries(definition)) {
    const max = field === "arguments" || field === "definition" ? limits.amqpArgumentsLengthMax : limits.textLengthMax
    if (typeof value === "string" && value.length > max) return invalid(field, value, `at most ${max} characters`)
  }
  return undefined
}

/** A queue that two nodes declare at once stays where the first has put it. */
const placedAs = (known: AmqpDefinition | undefined, definition: AmqpDefinition): AmqpDefinition => {
  if (known?.kind !== "queue" || definition.kind !== "queue") return definition
  const { placement: _, ...unplaced } = definition
  return known.placement === undefined ? unplaced : { ...unplaced, placement: known.placement }
}

export const changeAmqp: DecideOne<"ChangeAmqp"> = (image, { deleted, put, tenant }) => {
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  const events: Array<MetadataEvent> = []
  let size = image.amqpByKey.size
  for (const key of new Set(deleted)) {
    if (!image.amqpByKey.has(nameKey(tenant, key))) continue
    events.push({ _tag: "AmqpDeleted", tenant, key })
    size--
  }
  for (const definition of put) {
    const wrong = wrongText(definition)
    if (wrong !== undefined) return refuse(wrong)
    const key = amqpDefinitionKey(definition)
    const known = image.amqpByKey.get(nameKey(tenant, key))
    if (known === undefined) size++
    events.push({ _tag: "AmqpPut", tenant, definition: deleted.includes(key) ? definition : placedAs(known, definition) })
  }
  if (put.length > 0 && size > limits.amqpDefinitionsMax) {
    return refuse(new LimitReached({ what: "exchanges, queues, bindings and policies", max: limits.amqpDefinitionsMax }))
  }
  return done(...events)
}
