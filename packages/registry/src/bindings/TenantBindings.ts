/**
 * The bindings of one tenant as they are at one moment, indexed by where a message goes.
 */
import { DestinationIndex } from "@effectmq/messaging/pipeline/DestinationIndex"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { SchemaCheckCount } from "@effectmq/schemas/admin/Registry"
import { type StoredSchemaBinding, schemaBindings } from "@effectmq/schemas/metadata/Registry"
import { quickSchemaLengthMax } from "../limits.js"
import type { SubjectCodec } from "../SchemaCodecs.js"
import { schemaOf, versionsOf } from "../subjects/storedSchemas.js"

export interface Bound {
  readonly binding: StoredSchemaBinding
  valid: number
  invalid: number
  lastError: SchemaCheckCount["lastError"]
  /** With the definitions that it was made from. */
  codec: SubjectCodec | undefined
  codecOf: Image["definitions"] | undefined
}

/** Messages that are checked without a pause. One small payload may take 200,000 steps. */
const quickRunLengthMax = 32

const isLargeByVersions = new WeakMap<object, boolean>()

const hasLargeVersion = (image: Image, tenant: string, subject: string): boolean => {
  const versions = versionsOf(image, tenant, subject)
  const isLarge =
    isLargeByVersions.get(versions) ??
    versions.some(({ id }) => {
      const stored = schemaOf(image, tenant, id)
      return stored !== undefined && (stored.schema.length > quickSchemaLengthMax || stored.references.length > 0)
    })
  isLargeByVersions.set(versions, isLarge)
  return isLarge
}

export class TenantBindings extends DestinationIndex<Bound> {
  /** By `bindingName`. */
  readonly all: ReadonlyMap<string, Bound & { readonly revision: number }>
  private runs: { readonly definitions: Image["definitions"]; readonly lengthMax: number } | undefined

  /** A binding that is unchanged since `before` keeps its counts. */
  constructor(image: Image, tenant: string, before: TenantBindings | undefined) {
    const all = new Map<string, Bound & { readonly revision: number }>()
    for (const { name, revision, value: binding } of Definitions.list(image, schemaBindings, tenant)) {
      const known = before?.all.get(name)
      const fresh = { binding, revision, valid: 0, invalid: 0, lastError: undefined, codec: undefined, codecOf: undefined }
      all.set(name, known?.revision === revision ? known : fresh)
    }
    super(image, tenant, all.values(), ({ binding }) => binding)
    this.all = all
  }

  /** 1 if a bound subject has a version that is slow to compile, because each message of a batch could name another such version. */
  runLengthMax(image: Image, tenant: string): number {
    if (this.runs?.definitions !== image.definitions) {
      const isSlow = [...this.all.values()].some(({ binding }) => hasLargeVersion(image, tenant, binding.subject))
      this.runs = { definitions: image.definitions, lengthMax: isSlow ? 1 : quickRunLengthMax }
    }
    return this.runs.lengthMax
  }
}
