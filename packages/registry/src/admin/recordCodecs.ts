/**
 * Decodes the records of stored topics for the admin API, and encodes those that it produces.
 *
 * The subject is the one that is bound to the topic or to its MQTT filter, else the schema that the payload names, else `<topic>-value`.
 * Keys are decoded only if the subject `<topic>-key` exists, because many binary keys begin like a framed payload.
 */
import type { RecordCodecs } from "@effectmq/admin/Protocol"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { DecodedValue } from "@effectmq/schemas/admin/Records"
import { currentRequester } from "@effectmq/runtime/scheduler/FairQueue"
import { parseExact } from "@effectmq/schemas/json/ExactJson"
import { bindingName, schemaBindings } from "@effectmq/schemas/metadata/Registry"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { frameOf, withHeaderFrame } from "../payloads/Frame.js"
import { lengthOf } from "../inspection/inspect.js"
import { inThread } from "../inspection/inThread.js"
import { shownValue } from "../payloads/shownValue.js"
import { quickSchemaLengthMax } from "../limits.js"
import { PayloadError } from "../PayloadError.js"
import { SchemaCodecs, type SubjectOptions } from "../SchemaCodecs.js"

/** A larger payload can take tens of milliseconds to decode. */
const quickPayloadBytesMax = 64 * 1024

interface SchemaUse {
  readonly payload: Buffer
  readonly options: SubjectOptions | undefined
  /** The name that is shown. */
  readonly schema: string
}

export const recordCodecs = (metadata: MetadataService): RecordCodecs => {
  const codecs = SchemaCodecs.of(metadata)
  const bindingOf = ({ mqttFilter, name, tenant }: Topic): SubjectOptions | undefined => {
    const bound = (target: "topic" | "filter", to: string) =>
      Definitions.get(metadata.image(), schemaBindings, tenant, bindingName({ target, name: to }))?.value
    return bound("topic", name) ?? (mqttFilter === undefined ? undefined : bound("filter", mqttFilter))
  }
  /** Answers undefined for a record that has no known schema. */
  const usesOf = (topic: Topic) => {
    const { name, tenant } = topic
    const binding = bindingOf(topic)
    const named: SubjectOptions | undefined = codecs.has(tenant, `${name}-value`) ? { subject: `${name}-value` } : undefined
    return (value: Buffer, headers: ReadonlyArray<RecordHeader>) => {
      const payload = binding?.framing === "bare" ? value : withHeaderFrame(value, headers)
      const id = binding === undefined ? frameOf(payload)?.schema : undefined
      const isFramed = id !== undefined && codecs.source(tenant, id) !== undefined
      const options = binding ?? (isFramed ? undefined : named)
      return options === undefined && !isFramed ? undefined : { payload, options, schema: options?.subject ?? `id ${id}` }
    }
  }
  const layoutOf = (...call: Parameters<SchemaCodecs["layoutOf"]>) => {
    try {
      return codecs.layoutOf(...call)
    } catch (error) {
      if (error instanceof PayloadError) return error
      throw error
    }
  }
  const decodeYielding = (tenant: string, { options, payload, schema }: SchemaUse): Effect.Effect<DecodedValue> => {
    const layout = layoutOf(tenant, payload, options)
    if (layout instanceof PayloadError) return Effect.succeed({ schema, error: layout.message })
    const { isFramed, start } = layout
    const source = codecs.source(tenant, layout.schema)
    if (source === undefined || (lengthOf(source) <= quickSchemaLengthMax && payload.length <= quickPayloadBytesMax)) {
      const shown = shownValue(() => codecs.parsed(tenant, layout.schema), payload, start, isFramed, options?.message)
      return Effect.succeed({ schema, ...shown })
    }
    // The payload is a range of its batch, all of which would be sent to the thread.
    const shown = inThread("show", source, new Uint8Array(payload), start, isFramed, options?.message)
    return Effect.match(
      Effect.updateService(shown, currentRequester, ({ address }) => ({ tenant, address })),
      {
        onSuccess: (shown): DecodedValue => ({ schema, ...shown }),
        onFailure: ({ message }) => ({ schema, error: message })
      }
    )
  }
  return {
    decoder: (topic) => {
      const useOf = usesOf(topic)
      return (value, headers) =>
        Effect.suspend(() => {
          const use = useOf(value, headers)
          return use === undefined ? Effect.succeed(undefined) : decodeYielding(topic.tenant, use)
        })
    },
    keyDecoder: ({ name, tenant }) => {
      const subject = `${name}-key`
      if (!codecs.has(tenant, subject)) return undefined
      return (payload) => Effect.suspend(() => decodeYielding(tenant, { payload, options: { subject }, schema: subject }))
    },
    encode: (topic, subject, json) => {
      const binding = bindingOf(topic)
      try {
        return Result.succeed(
          codecs.encode(topic.tenant, parseExact(json.toString()), binding?.subject === subject ? binding : { subject })
        )
      } catch (error) {
        if (error instanceof SyntaxError) return Result.fail("the payload is not valid JSON")
        if (error instanceof PayloadError) return Result.fail(`schema ${subject}: ${error.message}`)
        throw error
      }
    }
  }
}
