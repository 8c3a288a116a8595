/**
 * The command that changes a virtual host: what is put and what is deleted happens together, so that a queue goes with its bindings.
 */
import { UnknownTenant } from "@effectmq/schemas/metadata/MetadataError"
import { type AmqpDefinition, amqpDefinitionKey, amqpIdOf } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import { groupOf } from "../placement/Groups.js"
import { nameKey } from "../image/Image.js"
import { limits } from "../limits.js"
import { type DecideOne, defined, done, refuse } from "./Outcome.js"
import { configuredShareReached } from "./TenantShare.js"
import { invalid, invalidBecause } from "./validate.js"
import { topicMadeFor } from "../placement/withStreams.js"

/** Names are short strings on the wire; arguments fit into a frame. */
const wrongText = (definition: AmqpDefinition) => {
  for (const [field, value] of Object.entries(definition)) {
    const max = field === "arguments" || field === "definition" ? limits.amqpArgumentsLengthMax : limits.textLengthMax
    if (typeof value === "string" && value.length > max) return invalid(field, value, `at most ${max} characters`)
  }
  return undefined
}

/** Gives a new exchange or queue its id. One that two nodes declare at once keeps the id and the placement of the first declaration. */
const identified = (definition: AmqpDefinition, known: AmqpDefinition | undefined, newId: number): AmqpDefinition => {
  if (definition.kind === "exchange") return defined({ ...definition, id: known?.kind === "exchange" ? known.id : newId })
  if (definition.kind !== "queue") return definition
  if (known?.kind === "queue") return defined({ ...definition, id: known.id, placement: known.placement })
  return defined({ ...definition, id: definition.placement === undefined ? newId : undefined })
}

export const changeAmqp: DecideOne<"ChangeAmqp"> = (
  image,
  { decidedBy, deleted, emptiedPrefix, expected = [], put, tenant },
  _passedMs,
  configured
) => {
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  if (decidedBy !== undefined && (groupOf(image, decidedBy.groupId)?.epoch ?? 0) > decidedBy.epoch)
    return refuse(invalidBecause("decidedBy", decidedBy.groupId, "the shard group has moved to another node"))
  if (expected.some(({ id, key }) => amqpIdOf(image.amqpByKey.get(nameKey(tenant, key))) !== id)) return done()
  const deletedKeys = new Set(deleted)
  if (emptiedPrefix !== undefined) {
    for (const one of image.amqpByKey.valuesWithPrefix(nameKey(tenant, emptiedPrefix)))
      if (!deletedKeys.has(amqpDefinitionKey(one)))
        return refuse(invalidBecause("emptiedPrefix", emptiedPrefix, "a definition with this prefix would remain"))
  }
  const events: Array<MetadataEvent> = []
  let own = 0
  for (const key of deletedKeys) {
    const known = image.amqpByKey.get(nameKey(tenant, key))
    if (known === undefined) continue
    events.push({ _tag: "AmqpDeleted", tenant, key })
    // If a crash left the topic, the next stream of the name would have its records.
    const topic = topicMadeFor(image, tenant, known)
    if (topic !== undefined) events.push({ _tag: "TopicDeleted", tenant, name: topic.name })
    own--
  }
  for (const definition of put) {
    const wrong = wrongText(definition)
    if (wrong !== undefined) return refuse(wrong)
    const key = amqpDefinitionKey(definition)
    const known = image.amqpByKey.get(nameKey(tenant, key))
    const isDeleted = deleted.includes(key)
    if (known === undefined || isDeleted) own++
    const newId = image.version + events.length + 1
    events.push({ _tag: "AmqpPut", tenant, definition: identified(definition, isDeleted ? undefined : known, newId) })
  }
  // A tenant that is over its share, because others have grown, may still change and delete what it has.
  if (own <= 0) return done(...events)
  const share = { what: "exchanges, queues, bindings and policies", table: image.amqpByKey, tenant, growth: { own } }
  const full = configuredShareReached(configured, "amqpDefinitionsMax", share)
  return full === undefined ? done(...events) : refuse(full)
}
