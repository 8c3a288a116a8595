/**
 * Copies the subjects of another registry with Confluent's API: their versions with their ids, soft deletions and compatibility levels.
 * Nothing is deleted permanently, because stored records may still name it.
 */
import type { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import { Compatibility, SchemaReference, SchemaType } from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { isLive } from "../subjects/storedSchemas.js"
import { SubjectCatalog } from "../subjects/SubjectCatalog.js"
import * as SchemaRegistry from "../SchemaRegistry.js"

export interface RegistrySource {
  readonly tenant: string
  /** The JSON at a path of the other registry, or undefined for status 404. */
  get(path: string): Promise<unknown>
  mayWrite(subject: string): boolean
  /** The versions that earlier rounds have compared, which are not read again. */
  readonly compared: Set<string>
  /** In a large registry, the subjects that have no new version are not checked for deletions and compatibility levels. */
  readonly isUrgent?: boolean
}

const orNull = <A, I>(schema: Schema.Codec<A, I>) => Schema.optional(Schema.NullOr(schema))

const Version = Schema.Struct({
  id: Schema.Int,
  schema: Schema.String,
  schemaType: orNull(SchemaType),
  references: orNull(Schema.Array(SchemaReference)),
  metadata: orNull(Schema.Unknown),
  ruleSet: orNull(Schema.Unknown)
})

const Config = Schema.Struct({ compatibilityLevel: orNull(Compatibility) })
const Names = Schema.Array(Schema.String)
const Numbers = Schema.Array(Schema.Int)

const requestsAtOnceMax = 8
const urgentSubjectsMax = 100

const read = <A, I>(source: RegistrySource, path: string, schema: Schema.Codec<A, I>): Effect.Effect<A | undefined, Error> =>
  Effect.flatMap(Effect.tryPromise({ try: () => source.get(path), catch: (error) => error as Error }), (json) =>
    Effect.mapError(
      Schema.decodeUnknownEffect(Schema.UndefinedOr(schema))(json),
      () => new Error(`the answer to ${path} is not understood`)
    )
  )

const copySubject = (source: RegistrySource, subject: string, usualLevel: Compatibility | undefined, skipsKnown: boolean) =>
  Effect.gen(function* () {
    const { compared, tenant } = source
    const metadata = yield* Metadata
    const catalog = () => new SubjectCatalog(metadata.image(), tenant)
    if (!source.mayWrite(subject)) return yield* Effect.fail(new Error("the mirror's user may not alter it"))
    const name = encodeURIComponent(subject)
    const all = (yield* read(source, `/subjects/${name}/versions?deleted=true`, Numbers)) ?? []
    const storedVersions = new Set(
      catalog()
        .allVersions(subject)
        .map(({ version }) => version)
    )
    if (skipsKnown && all.every((version) => storedVersions.has(version) && compared.has(`${version} ${subject}`))) return
    const live = (yield* read(source, `/subjects/${name}/versions`, Numbers)) ?? []
    for (const version of all.toSorted((left, right) => left - right)) {
      const local = () =>
        catalog()
          .allVersions(subject)
          .find((one) => one.version === version)
      if (local() === undefined || !compared.has(`${version} ${subject}`)) {
        const found = yield* read(source, `/subjects/${name}/versions/${version}?deleted=true`, Version)
        if (found === undefined) continue
        yield* SchemaRegistry.importVersion(tenant, subject, {
          id: found.id,
          version,
          schema: found.schema,
          type: found.schemaType ?? "AVRO",
          references: found.references ?? undefined,
          metadata: (found.metadata ?? undefined) as SchemaRegistry.SchemaInput["metadata"],
          ruleSet: (found.ruleSet ?? undefined) as SchemaRegistry.SchemaInput["ruleSet"]
        })
        compared.add(`${version} ${subject}`)
      }
      const stored = local()
      if (stored !== undefined && isLive(stored) && !live.includes(version))
        yield* SchemaRegistry.remove(tenant, subject, { version })
    }
    if (live.length === 0) return
    const compatibility = (yield* read(source, `/config/${name}`, Config))?.compatibilityLevel ?? usualLevel
    if (compatibility !== undefined && compatibility !== catalog().config(subject).compatibility)
      yield* SchemaRegistry.configure(tenant, subject, { compatibility })
  })

/** One round. It returns why subjects could not be copied. */
export const copyRegistry = (source: RegistrySource): Effect.Effect<ReadonlyArray<string>, Error, Metadata | Controller> =>
  Effect.gen(function* () {
    const subjects = yield* read(source, "/subjects?deleted=true", Names)
    if (subjects === undefined) return yield* Effect.fail(new Error("the URL is not that of a schema registry"))
    const usualLevel = (yield* read(source, "/config", Config))?.compatibilityLevel ?? undefined
    const skipsKnown = source.isUrgent === true && subjects.length > urgentSubjectsMax
    // A subject fails until the subjects that it refers to are copied, so the failed ones are repeated while there is progress.
    for (let left = subjects; ;) {
      const comparedCount = source.compared.size
      const [, failures] = yield* Effect.partition(
        left,
        (subject) =>
          Effect.mapError(copySubject(source, subject, usualLevel, skipsKnown), ({ message }) => ({ subject, message })),
        { concurrency: requestsAtOnceMax }
      )
      if (failures.length === 0 || source.compared.size === comparedCount)
        return failures.map(({ message, subject }) => `subject ${subject}: ${message}`)
      left = failures.map(({ subject }) => subject)
    }
  })
