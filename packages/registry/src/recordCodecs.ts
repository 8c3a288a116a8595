/**
 * Decodes the records of stored topics for the admin API, and encodes those that it produces.
 *
 * The subject is the one that is bound to the topic or to its MQTT filter, else the schema that the payload names, else `<topic>-value`.
 */
import type { RecordCodecs } from "@effectmq/admin/Protocol"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { bindingName, schemaBindings } from "@effectmq/schemas/metadata/Registry"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import * as Either from "effect/Either"
import { frameOf, withHeaderFrame } from "./Frame.js"
import { PayloadError } from "./PayloadError.js"
import { SchemaCodecs, type SubjectOptions } from "./SchemaCodecs.js"

/** Integers beyond 2^53 as text, bytes in Base64. */
function toShown(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const given = this[key]
  return typeof given === "bigint" ? String(given) : Buffer.isBuffer(given) ? given.toString("base64") : value
}

export const recordCodecs = (metadata: MetadataService): RecordCodecs => {
  const codecs = SchemaCodecs.of(metadata)
  const bindingOf = ({ mqttFilter, name, tenant }: Topic): SubjectOptions | undefined => {
    const bound = (target: "topic" | "filter", to: string) =>
      Definitions.get(metadata.image(), schemaBindings, tenant, bindingName({ target, name: to }))?.value
    return bound("topic", name) ?? (mqttFilter === undefined ? undefined : bound("filter", mqttFilter))
  }
  return {
    decoder: (topic) => {
      const { name, tenant } = topic
      const binding = bindingOf(topic)
      const named = codecs.has(tenant, `${name}-value`) ? { subject: `${name}-value` } : undefined
      return (value, headers) => {
        const payload = binding?.framing === "bare" ? value : withHeaderFrame(value, headers)
        const id = binding === undefined ? frameOf(payload)?.schema : undefined
        const isFramed = id !== undefined && codecs.source(tenant, id) !== undefined
        const options = binding ?? (isFramed ? undefined : named)
        if (options === undefined && !isFramed) return undefined
        const schema = options?.subject ?? `id ${id}`
        try {
          return { schema, json: JSON.stringify(codecs.decode(tenant, payload, options), toShown) }
        } catch (error) {
          if (!(error instanceof PayloadError)) throw error
          return { schema, error: error.message.slice(0, 1000) }
        }
      }
    },
    encode: (topic, subject, json) => {
      const binding = bindingOf(topic)
      try {
        return Either.right(
          codecs.encode(topic.tenant, JSON.parse(json.toString()), binding?.subject === subject ? binding : { subject })
        )
      } catch (error) {
        if (error instanceof SyntaxError) return Either.left("the payload is not valid JSON")
        if (error instanceof PayloadError) return Either.left(`schema ${subject}: ${error.message}`)
        throw error
      }
    }
  }
}
