/**
 * The subjects of the schema registry, and their bindings. A subject only gains versions, because stored records refer to the old ones.
 */
import * as Effect from "effect/Effect"
import { stringifyWithBigInts } from "../../json/ExactJson.js"
import type { SchemaBinding } from "../../metadata/Registry.js"
import { ApplyError, unlessMissing } from "../AdminPort.js"
import type { SubjectEntry } from "../ClusterFile.js"
import { differenceText, ifDifferent, type Kind, planObjects, type TenantScope } from "../Kind.js"

type Version = SubjectEntry["versions"][number]

const bodyOf = ({ schema, ...version }: Version) => ({
  ...version,
  schema: typeof schema === "string" ? schema : stringifyWithBigInts(schema)
})

const liveSubjects = ({ admin, query }: TenantScope) =>
  Effect.map(admin("GET /schemas", { query }), (all) => all.filter(({ versions }) => versions.length > 0))

/** Each subject follows the subjects that it refers to. */
const inOrderOfReferences = (entries: Readonly<Record<string, SubjectEntry>>) => {
  const waiting = new Map(Object.entries(entries))
  const ordered: Array<readonly [string, SubjectEntry]> = []
  const visit = (subject: string): void => {
    const entry = waiting.get(subject)
    if (entry === undefined) return
    waiting.delete(subject)
    for (const { references = [] } of entry.versions) for (const reference of references) visit(reference.subject)
    ordered.push([subject, entry])
  }
  for (const subject of waiting.keys()) visit(subject)
  return ordered
}

const exportSubjects = Effect.fnUntraced(function* (scope: TenantScope) {
  const { admin, query } = scope
  const entries: Array<readonly [string, SubjectEntry]> = []
  for (const { compatibility, subject, versions } of yield* liveSubjects(scope)) {
    const read = (version: number) =>
      Effect.map(
        admin("GET /schemas/:subject/versions/:version", { params: { subject, version }, query }),
        ({ references, schema, type }) => ({ type, schema, references: references.length === 0 ? undefined : references })
      )
    entries.push([subject, { compatibility, versions: yield* Effect.forEach(versions, read) }])
  }
  return Object.fromEntries(entries)
})

export const schemas: Kind = {
  section: "schemas",
  export: (scope) => Effect.map(exportSubjects(scope), (schemas) => ({ schemas })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const register = (subject: string, compatibility: SubjectEntry["compatibility"], versions: ReadonlyArray<Version>) =>
      Effect.gen(function* () {
        if (compatibility !== undefined) yield* admin("PATCH /schema-config", { query, body: { subject, compatibility } })
        for (const version of versions)
          yield* admin("POST /schemas/:subject/versions", { params: { subject }, query, body: bodyOf(version) })
      })
    const isMissing = (subject: string, version: Version) =>
      Effect.map(
        unlessMissing(admin("POST /schemas/:subject/find", { params: { subject }, query, body: bodyOf(version) })),
        (found) => found === undefined
      )
    // The newest schemas are removed first, because a schema can refer only to older ones.
    const stored = Effect.map(liveSubjects(scope), (all) =>
      all.toSorted((a, b) => b.id - a.id).map((one) => [one.subject, one] as const)
    )
    return planObjects(scope, {
      kind: "schema",
      wanted: inOrderOfReferences(entry.schemas ?? {}),
      stored,
      create: (subject, { compatibility, versions }) => ({ run: () => register(subject, compatibility, versions) }),
      change: Effect.fnUntraced(function* (subject, wanted, present) {
        const missing = yield* Effect.filter(wanted.versions, (version) => isMissing(subject, version))
        const compatibility = wanted.compatibility === present.compatibility ? undefined : wanted.compatibility
        if (missing.length === 0 && compatibility === undefined) return undefined
        // The broker cannot check a version before its compatibility and its references are in place.
        if (compatibility === undefined && (missing[0].references ?? []).length === 0) {
          const body = bodyOf(missing[0])
          const { problems } = yield* admin("POST /schemas/:subject/check", { params: { subject }, query, body })
          if (problems.length > 0)
            return yield* new ApplyError({ message: `the new version is incompatible: ${problems.join("; ")}` })
        }
        const details = differenceText(
          { compatibility: present.compatibility, versions: present.versions.length },
          { compatibility: compatibility ?? present.compatibility, versions: present.versions.length + missing.length }
        )
        return { details, run: () => register(subject, compatibility, missing) }
      }),
      remove: (subject) => (consent) =>
        admin("DELETE /schemas/:subject", { params: { subject }, query: { ...query, ...consent } })
    })
  }
}

const describedBinding = ({ name, target, ...body }: SchemaBinding) =>
  [`${target} ${name}`, { params: { target, name }, body }] as const

export const schemaBindings: Kind = {
  section: "schemaBindings",
  export: ({ admin, query }) => Effect.map(admin("GET /schema-bindings", { query }), (schemaBindings) => ({ schemaBindings })),
  plan: (scope) => {
    const { admin, entry, query } = scope
    const put = ({ body, params }: ReturnType<typeof describedBinding>[1]) =>
      Effect.gen(function* () {
        // As `effectmq schema bind` does, this creates the topic of the dead letters.
        const name = body.deadLetterTopic
        if (name !== undefined && (yield* unlessMissing(admin("GET /topics/:name", { params: { name }, query }))) === undefined)
          yield* admin("PUT /topics/:name", { params: { name }, query, body: {} })
        yield* admin("PUT /schema-bindings/:target/:name", { params, query, body })
      })
    const stored = Effect.map(admin("GET /schema-bindings", { query }), (all) => all.map(describedBinding))
    return planObjects(scope, {
      kind: "schema binding",
      wanted: (entry.schemaBindings ?? []).map(describedBinding),
      stored,
      create: (_, wanted) => ({ run: () => put(wanted) }),
      change: (_, wanted, present) => ifDifferent(present.body, wanted.body, () => put(wanted)),
      remove:
        (_, { params }) =>
        () =>
          admin("DELETE /schema-bindings/:target/:name", { params, query })
    })
  }
}
