/**
 * Decodes and encodes payloads by the schemas of the registry. Synchronous: it reads this node's image, and keeps what it has parsed.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { indirectWork } from "@effectmq/metrics/core/IndirectWork"
import { Cache } from "@effectmq/runtime/caches/Cache"
import type { Framing, StoredSchema } from "@effectmq/schemas/metadata/Registry"
import { framed, frameOf } from "./payloads/Frame.js"
import { lengthOf, parsedBytesOf } from "./inspection/inspect.js"
import { idOfGuid, isLive, schemaOf, sourceOf, versionsOf } from "./subjects/storedSchemas.js"
import { Steps } from "./payloads/values.js"
import { limits } from "./limits.js"
import type { ParsedSchema, SchemaSource } from "./ParsedSchema.js"
import { PayloadError } from "./PayloadError.js"
import { parseSchema } from "./formats/parseSchema.js"

export interface SubjectOptions {
  readonly subject: string
  /** For encoding, and for payloads that name no schema; absent: the latest. */
  readonly version?: number | undefined
  /** Absent: encoding writes the id; decoding needs it for Avro, and takes either for the others. */
  readonly framing?: Framing | undefined
  /** Of Protobuf: the name of the message. */
  readonly message?: string | undefined
  /** Of JSON: decode long numbers as `parseExact` does. */
  readonly isExact?: boolean | undefined
  /** Decode as `DecodeOptions.hasLogicalValues` describes. */
  readonly hasLogicalValues?: boolean | undefined
}

/** A subject as it was at one moment. */
export interface SubjectCodec {
  /** Of the version for encoding. */
  readonly id: number
  readonly type: ParsedSchema["type"]
  /** Takes a payload of any version of the subject, also of a soft-deleted one. Throws `PayloadError`. */
  decode(payload: Buffer): unknown
  /** Throws `PayloadError`. */
  encode(value: unknown): Buffer
}

/** The schema of a payload, by its id or guid, and the arguments of `ParsedSchema.decode`. */
export interface PayloadLayout {
  readonly schema: number | string
  readonly start: number
  readonly isFramed: boolean
}

const cacheLimits = { bytesMax: 256 * 1024 * 1024, entriesMax: 2000 }

/** Compiling is charged to the work budget of the connection whose message needs the schema first. */
const compileUnitsPerCharacter = 8

const checkSize = ({ length }: Buffer): void => {
  if (length > limits.payloadBytesMax) throw new PayloadError(`a payload has at most ${limits.payloadBytesMax} bytes`)
}

type Images = Pick<MetadataService, "image">

export class SchemaCodecs {
  private static readonly shared = new WeakMap<Images, SchemaCodecs>()
  private readonly parsedByStored = new Cache<StoredSchema, ParsedSchema>(cacheLimits)
  private readonly codecsByDefinitions = new WeakMap<Image["definitions"], Cache<string, SubjectCodec>>()

  private constructor(private readonly metadata: Images) {}

  /** One for all that use this metadata. */
  static of(metadata: Images): SchemaCodecs {
    const codecs = SchemaCodecs.shared.get(metadata) ?? new SchemaCodecs(metadata)
    SchemaCodecs.shared.set(metadata, codecs)
    return codecs
  }

  /** Grows by the steps that checking each payload takes. */
  get stepsTaken(): number {
    return Steps.total
  }

  has(tenant: string, subject: string): boolean {
    return versionsOf(this.metadata.image(), tenant, subject).some(isLive)
  }

  /** Without a subject, the payload must name its schema, which may be any of the tenant. Throws `PayloadError`. */
  decode(tenant: string, payload: Buffer, { subject, ...options }: Partial<SubjectOptions> = {}): unknown {
    if (subject !== undefined) return this.subject(tenant, { subject, ...options }).decode(payload)
    const { isFramed, schema, start } = this.layoutOf(tenant, payload)
    return this.parsed(tenant, schema).decode(payload, start, isFramed, options)
  }

  /** How `decode` would read the payload. It parses no schema. Throws `PayloadError`. */
  layoutOf(tenant: string, payload: Buffer, { subject, ...options }: Partial<SubjectOptions> = {}): PayloadLayout {
    if (subject !== undefined) return this.layoutsOf(tenant, { subject, ...options }).layoutOf(payload)
    checkSize(payload)
    const frame = frameOf(payload)
    if (frame === undefined) throw new PayloadError("the payload does not begin with a schema id")
    return { schema: frame.schema, start: frame.start, isFramed: true }
  }

  /** Throws `PayloadError`. */
  encode(tenant: string, value: unknown, options: SubjectOptions): Buffer {
    return this.subject(tenant, options).encode(value)
  }

  /** By id or guid; undefined if there is none. */
  source(tenant: string, schema: number | string): SchemaSource | undefined {
    const stored = this.stored(tenant, schema)
    return stored && sourceOf(this.metadata.image(), tenant, stored)
  }

  /** By id or guid. Throws `PayloadError` if there is none. */
  parsed(tenant: string, schema: number | string): ParsedSchema {
    const stored = this.stored(tenant, schema)
    if (stored === undefined) throw new PayloadError(`there is no schema ${schema}`)
    const { parsedByStored } = this
    let parsed = parsedByStored.get(stored)
    if (parsed === undefined) {
      const source = sourceOf(this.metadata.image(), tenant, stored)
      parsed = parseSchema(source)
      indirectWork.units += compileUnitsPerCharacter * lengthOf(source)
      parsedByStored.set(stored, parsed, parsedBytesOf(source))
    }
    return parsed
  }

  /** Throws `PayloadError` if there is no such subject or version. */
  subject(tenant: string, options: SubjectOptions): SubjectCodec {
    const { definitions } = this.metadata.image()
    let codecsByKey = this.codecsByDefinitions.get(definitions)
    if (codecsByKey === undefined) {
      codecsByKey = new Cache(cacheLimits)
      this.codecsByDefinitions.set(definitions, codecsByKey)
    }
    const { framing, hasLogicalValues, isExact, message, subject, version } = options
    const key = `${tenant}/${version}/${framing}/${message}/${isExact}/${hasLogicalValues}/${subject}`
    let codec = codecsByKey.get(key)
    if (codec === undefined) {
      codec = this.codecOf(tenant, options)
      codecsByKey.set(key, codec, key.length)
    }
    return codec
  }

  private stored(tenant: string, schema: number | string): StoredSchema | undefined {
    const image = this.metadata.image()
    const id = typeof schema === "number" ? schema : idOfGuid(image, tenant, schema)
    return id === undefined ? undefined : schemaOf(image, tenant, id)
  }

  private layoutsOf(tenant: string, { framing, subject, version }: SubjectOptions) {
    const versions = versionsOf(this.metadata.image(), tenant, subject)
    const chosen = versions.findLast((one) => (version === undefined ? isLive(one) : one.version === version))
    if (chosen === undefined)
      throw new PayloadError(`there is no subject ${subject}${version === undefined ? "" : `, version ${version}`}`)
    let ids: ReadonlySet<number> | undefined
    const isVersion = (id: number) => id === chosen.id || (ids ??= new Set(versions.map((one) => one.id))).has(id)
    const needsId = framing === "id" || (framing === undefined && this.stored(tenant, chosen.id)?.type === "AVRO")
    const unframed: PayloadLayout = { schema: chosen.id, start: 0, isFramed: false }
    const layoutOf = (payload: Buffer): PayloadLayout => {
      checkSize(payload)
      const frame = framing === "bare" ? undefined : frameOf(payload)
      if (frame === undefined && needsId) throw new PayloadError("the payload does not begin with a schema id")
      if (frame === undefined) return unframed
      const { schema, start } = frame
      const id = typeof schema === "number" ? schema : idOfGuid(this.metadata.image(), tenant, schema)
      if (id === undefined || !isVersion(id))
        throw new PayloadError(`schema ${schema} is not a version of the subject ${subject}`)
      return { schema: id, start, isFramed: true }
    }
    return { id: chosen.id, layoutOf }
  }

  private codecOf(tenant: string, options: SubjectOptions): SubjectCodec {
    const { id, layoutOf } = this.layoutsOf(tenant, options)
    const own = this.parsed(tenant, id)
    return {
      id,
      type: own.type,
      decode: (payload) => {
        const { isFramed, schema, start } = layoutOf(payload)
        return (schema === id ? own : this.parsed(tenant, schema)).decode(payload, start, isFramed, options)
      },
      encode: (value) =>
        options.framing === "bare"
          ? own.encode(value, false, options.message)
          : framed(id, own.encode(value, true, options.message))
    }
  }
}
