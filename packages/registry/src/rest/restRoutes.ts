/**
 * The routes of Confluent's Schema Registry API. A `*` stands for one part of the path.
 */
import { audited } from "@effectmq/admin/http/AdminRequest"
import type { Controller } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { Compatibility, RegistryMode, SchemaType, SubjectConfig } from "@effectmq/schemas/metadata/Registry"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { version } from "@effectmq/schemas/Version"
import type { Audit } from "@effectmq/security/Audit"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { quickSchemaLengthMax } from "../limits.js"
import { type RegistryError, refusal } from "../RegistryError.js"
import { SchemaCodecs } from "../SchemaCodecs.js"
import * as SchemaRegistry from "../SchemaRegistry.js"
import { lengthOf } from "../inspection/inspect.js"
import { inThread } from "../inspection/inThread.js"
import type { Registered } from "../subjects/SubjectCatalog.js"
import { decided } from "../decided.js"
import { idOfGuid, isLive } from "../subjects/storedSchemas.js"
import type { RestRequest } from "./RestRequest.js"

export type RestRoute = (
  request: RestRequest
) => Effect.Effect<unknown, RegistryError | MetadataError, Metadata | Controller | Audit>

/** Answered as it is, not as a JSON string. */
export class PlainText {
  constructor(readonly text: string) {}
}

/** The descriptor of a Protobuf schema in base64, by its id. */
type Descriptors = (id: number) => string | undefined

const descriptorOf = (codecs: SchemaCodecs, tenant: string, id: number) => {
  const source = codecs.source(tenant, id)
  if (source === undefined) return Effect.succeed(undefined)
  return lengthOf(source) > quickSchemaLengthMax
    ? inThread("serialize", source)
    : Effect.andThen(
        nextTurnOf("registry.rest-routes"),
        decided(() => codecs.parsed(tenant, id).serialized?.())
      )
}

/** An answer that needs descriptors is computed twice: first to learn which, then after they were built without holding the event loop. */
const read =
  (answer: (request: RestRequest, descriptors: Descriptors) => unknown): RestRoute =>
  (request) =>
    Effect.gen(function* () {
      const descriptorsById = new Map<number, string | undefined>()
      const first = yield* decided(() => answer(request, (id) => void descriptorsById.set(id, undefined)))
      if (descriptorsById.size === 0) return first
      const codecs = SchemaCodecs.of(yield* Metadata)
      for (const id of descriptorsById.keys()) descriptorsById.set(id, yield* descriptorOf(codecs, request.tenant, id))
      // The fallback is for a version that was registered meanwhile.
      return yield* decided(() =>
        answer(request, (id) => descriptorsById.get(id) ?? codecs.parsed(request.tenant, id).serialized?.())
      )
    })

/** `begin` may throw a refusal. */
const doing =
  (begin: RestRoute): RestRoute =>
  (request) =>
    Effect.flatten(decided(() => begin(request)))

const schemaBody = ({ catalog, query }: RestRequest, descriptors: Descriptors, id: number) => {
  const { guid, metadata, references, ruleSet, schema, type } = catalog.schema(id)
  const isSerialized = type === "PROTOBUF" && query.get("format") === "serialized"
  return {
    guid,
    schemaType: type,
    ...(references.length > 0 && { references: references.map(({ id: _, ...reference }) => reference) }),
    ...(metadata !== undefined && { metadata: JSON.parse(metadata) }),
    ...(ruleSet !== undefined && { ruleSet: JSON.parse(ruleSet) }),
    schema: (isSerialized && descriptors(id)) || schema
  }
}

const versionBody = (request: RestRequest, descriptors: Descriptors, found: Registered) => ({
  ...found,
  ...schemaBody(request, descriptors, found.id)
})

const withSchema = (request: RestRequest, found: Registered) =>
  read((_, descriptors) => versionBody(request, descriptors, found))(request)

const named = (request: RestRequest): Registered =>
  request.catalog.version(request.readable(), request.parts[1], request.flag("deleted"))

/** A schema is read by whoever may read a subject that has it. */
const readableId = (request: RestRequest, id = Number(request.parts[0])): number => {
  const { caller, catalog } = request
  catalog.schema(id)
  if (caller.admin.role !== undefined) return id
  const uses = catalog.uses(id)
  if (!uses.some(({ subject }) => caller.mayRead(subject, true)))
    throw refusal("Forbidden", `Not authorized to read schema ${id}.`)
  return id
}

const usesOf = (request: RestRequest): ReadonlyArray<Registered> =>
  request.catalog
    .uses(readableId(request))
    .filter((use) => (request.flag("deleted") || isLive(use)) && request.caller.mayRead(use.subject, true))

const subjectsOf = (request: RestRequest): ReadonlyArray<string> => {
  const { caller, catalog, query } = request
  // `:*:` stands for all contexts.
  const prefix = (query.get("subjectPrefix") ?? "").replace(/^:\*:/, "")
  const isDeletedOnly = request.flag("deletedOnly")
  return catalog
    .subjects(isDeletedOnly || request.flag("deleted"))
    .filter((subject) => subject.startsWith(prefix) && caller.mayRead(subject, true))
    .filter((subject) => !isDeletedOnly || !catalog.allVersions(subject).some(isLive))
}

const listSchemas = read((request, descriptors) => {
  const all = subjectsOf(request).flatMap((subject) =>
    request.catalog
      .versions(subject, request.flag("deleted") || request.flag("deletedOnly"))
      .slice(request.flag("latestOnly") ? -1 : 0)
      .map((one) => ({ subject, ...one }))
  )
  return request.page(all).map((found) => versionBody(request, descriptors, found))
})

/** The latest version whose metadata has all the properties that are asked for. */
const withMetadata = read((request, descriptors) => {
  const subject = request.readable()
  const values = request.query.getAll("value")
  const found = request.catalog.versions(subject, request.flag("deleted")).findLast(({ id }) => {
    const { properties } = JSON.parse(request.catalog.schema(id).metadata ?? "{}")
    return request.query.getAll("key").every((key, at) => properties?.[key] === values[at])
  })
  if (found === undefined) throw refusal("SchemaNotFound", "Schema not found.")
  return versionBody(request, descriptors, { subject, ...found })
})

const register = doing((request) => {
  const { caller, parts, tenant } = request
  const [subject] = parts
  if (!caller.mayRead(subject, true)) request.changeable(request.catalog, subject)
  const input = request.input()
  const beforeAdding = (catalog: RestRequest["catalog"]) =>
    input.id === undefined ? request.changeable(catalog, subject) : request.managed(subject)
  return Effect.flatMap(SchemaRegistry.register(tenant, subject, input, beforeAdding), ({ isNew, ...found }) =>
    Effect.andThen(
      isNew ? audited(tenant, "schema-register", subject, `version ${found.version}`) : Effect.void,
      withSchema(request, found)
    )
  )
})

const remove = doing((request) => {
  const [subject, version] = request.parts as readonly [string, string?]
  request.managed(subject)
  return SchemaRegistry.remove(request.tenant, subject, { version, isPermanent: request.flag("permanent") }).pipe(
    Effect.tap((versions) => audited(request.tenant, "schema-delete", subject, `version ${versions.join(", ")}`)),
    Effect.map((versions) => (version === undefined ? versions : versions[0]))
  )
})

const check = doing((request) =>
  Effect.map(SchemaRegistry.check(request.tenant, request.readable(), request.input(), request.parts[1]), (messages) => ({
    is_compatible: messages.length === 0,
    ...(request.flag("verbose") && { messages })
  }))
)

const configBody = ({ compatibility, compatibilityPolicy, normalize }: SubjectConfig) => ({
  compatibilityLevel: compatibility,
  compatibilityPolicy,
  normalize
})

/** Of the subject that the path names, or of the tenant. */
const settings = (request: RestRequest, key: "compatibility" | "mode"): SubjectConfig => {
  const { catalog, parts } = request
  const subject = parts.length === 0 ? undefined : request.readable()
  if (subject !== undefined && !request.flag("defaultToGlobal") && catalog.ownConfig(subject)[key] === undefined) {
    throw refusal(key === "mode" ? "ModeNotSet" : "CompatibilityNotSet", `Subject '${subject}' has no ${key} of its own.`)
  }
  return catalog.config(subject)
}

const configure = (request: RestRequest, changes: SubjectConfig, answer: unknown) => {
  const { catalog, parts, tenant } = request
  const subject = parts.at(0)
  if ("mode" in changes) request.managed(subject)
  else request.changeable(catalog, subject)
  const before = catalog.ownConfig(subject)
  return SchemaRegistry.configure(tenant, subject, changes, request.flag("force")).pipe(
    Effect.tap((after) =>
      audited(tenant, "schema-configure", subject ?? "the defaults", JSON.stringify(after), { before, after })
    ),
    Effect.as(answer)
  )
}

const putConfig = doing((request) => {
  const given = Object.fromEntries(Object.entries(request.body).filter(([, value]) => value !== null))
  const { compatibility: level = given["compatibilityLevel"], compatibilityLevel: _, ...others } = given
  const unknown = Object.keys(others).find((key) => key !== "normalize" && key !== "compatibilityPolicy")
  if (unknown !== undefined) throw refusal("NotPermitted", `The setting ${unknown} is not supported.`)
  const changes = {
    ...others,
    ...(level !== undefined && { compatibility: typeof level === "string" ? level.toUpperCase() : level })
  }
  if (!Schema.is(SubjectConfig)(changes)) {
    throw refusal(
      "InvalidCompatibility",
      `The compatibility is one of ${Compatibility.literals.join(", ")}; its policy STRICT or LENIENT.`
    )
  }
  return configure(request, changes, changes)
})

const deleteConfig = doing((request) => {
  const before = configBody(settings(request, "compatibility"))
  return configure(request, { compatibility: undefined, compatibilityPolicy: undefined, normalize: undefined }, before)
})

const putMode = doing((request) => {
  const given = request.body["mode"]
  const mode = typeof given === "string" ? given.toUpperCase() : given
  if (!Schema.is(RegistryMode)(mode)) throw refusal("InvalidMode", `The mode is one of ${RegistryMode.literals.join(", ")}.`)
  return configure(request, { mode }, { mode })
})

const getConfig = read((request) => configBody(settings(request, "compatibility")))
const getMode = read((request) => ({ mode: settings(request, "mode").mode }))

export const restRoutes: Readonly<Record<string, RestRoute>> = {
  "GET /": read(() => ({})),
  "GET /v1/metadata/version": read(() => ({ version, commitId: "EffectMQ" })),
  "GET /contexts": read(() => ["."]),
  "GET /schemas": listSchemas,
  "GET /schemas/types": read(() => SchemaType.literals),
  "GET /schemas/ids/*": read((request, descriptors) => schemaBody(request, descriptors, readableId(request))),
  "GET /schemas/ids/*/schema": read(
    (request, descriptors) => new PlainText(schemaBody(request, descriptors, readableId(request)).schema)
  ),
  "GET /schemas/ids/*/subjects": read((request) => request.page([...new Set(usesOf(request).map(({ subject }) => subject))])),
  "GET /schemas/ids/*/versions": read((request) =>
    request.page(usesOf(request).map(({ subject, version }) => ({ subject, version })))
  ),
  "GET /schemas/guids/*": read((request, descriptors) => {
    const id = idOfGuid(request.catalog.image, request.tenant, request.parts[0])
    if (id === undefined) throw refusal("SchemaNotFound", `Schema ${request.parts[0]} not found.`)
    return schemaBody(request, descriptors, readableId(request, id))
  }),

  "GET /subjects": read((request) => request.page(subjectsOf(request))),
  "POST /subjects/*": doing((request) =>
    Effect.flatMap(SchemaRegistry.find(request.tenant, request.readable(), request.input(), request.flag("deleted")), (found) =>
      withSchema(request, found)
    )
  ),
  "DELETE /subjects/*": remove,
  "GET /subjects/*/metadata": withMetadata,
  "GET /subjects/*/versions": read((request) => {
    const isDeletedOnly = request.flag("deletedOnly")
    const versions = request.catalog.versions(request.readable(), isDeletedOnly || request.flag("deleted"))
    return request.page(versions.flatMap((one) => (isDeletedOnly && isLive(one) ? [] : [one.version])))
  }),
  "POST /subjects/*/versions": register,
  "GET /subjects/*/versions/*": read((request, descriptors) => versionBody(request, descriptors, named(request))),
  "DELETE /subjects/*/versions/*": remove,
  "GET /subjects/*/versions/*/schema": read(
    (request, descriptors) => new PlainText(schemaBody(request, descriptors, named(request).id).schema)
  ),
  "GET /subjects/*/versions/*/referencedby": read((request) => {
    const { catalog } = request
    const { subject, version } = named(request)
    return request.page(catalog.referrers(subject, [version]).filter((id) => catalog.uses(id).some(isLive)))
  }),

  "POST /compatibility/subjects/*/versions": check,
  "POST /compatibility/subjects/*/versions/*": check,

  "GET /config": getConfig,
  "GET /config/*": getConfig,
  "PUT /config": putConfig,
  "PUT /config/*": putConfig,
  "DELETE /config": deleteConfig,
  "DELETE /config/*": deleteConfig,
  "GET /mode": getMode,
  "GET /mode/*": getMode,
  "PUT /mode": putMode,
  "PUT /mode/*": putMode,
  "DELETE /mode/*": doing((request) => configure(request, { mode: undefined }, { mode: settings(request, "mode").mode }))
}
