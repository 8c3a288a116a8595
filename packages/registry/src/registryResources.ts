/**
 * `/schemas`, `/schema-config`, `/schema-bindings` and `/schema-checks` of the admin API.
 */
import * as HttpRouter from "@effect/platform/HttpRouter"
import {
  AdminError,
  audited,
  body,
  created,
  decoded,
  done,
  knownTenant,
  ofMetadata,
  ok,
  pathPart,
  query,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { callerMay, callerPermissions, checkNotDenied, forbidden, principalIn } from "@effectmq/admin/callers/CallerRights"
import { namesOf } from "@effectmq/admin/http/NamePages"
import type { Resources } from "@effectmq/admin/Protocol"
import { NamesQuery, TenantQuery } from "@effectmq/admin/http/Queries"
import { operator, type Routes, viewer } from "@effectmq/admin/Routes"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Registry from "@effectmq/schemas/admin/Registry"
import type { MetadataError } from "@effectmq/schemas/errors/MetadataError"
import { BindingTarget, SchemaBinding, type StoredSchemaBinding, SubjectConfig } from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { SubjectCatalog, type Registered } from "./internal/SubjectCatalog.js"
import { deniesTarget, mayDivert, mayReadTarget } from "./internal/bindingRights.js"
import { decided } from "./internal/decided.js"
import { isLive } from "./internal/storedSchemas.js"
import type { RegistryError } from "./RegistryError.js"
import * as SchemaRegistry from "./SchemaRegistry.js"
import type { SchemaValidationService } from "./SchemaValidation.js"

const DeleteQuery = Schema.Struct({ ...TenantQuery.fields, permanent: Schema.optional(Schema.Literal("true", "false")) })

const routes: Routes = {
  "GET /schemas": viewer("The subjects of the schema registry", { query: NamesQuery, answer: Registry.SubjectList }),
  "GET /schemas/:subject": viewer("One subject", { query: TenantQuery, answer: Registry.SubjectSummary }),
  "GET /schemas/:subject/versions/:version": viewer("One version, or `latest`", {
    query: TenantQuery,
    answer: Registry.SchemaVersion
  }),
  "POST /schemas/:subject/versions": operator("Registers a schema", {
    query: TenantQuery,
    body: Registry.SchemaBody,
    answer: Registry.SchemaVersion
  }),
  "POST /schemas/:subject/check": viewer("Whether a schema could be the next version; changes nothing", {
    query: TenantQuery,
    body: Registry.SchemaBody,
    answer: Registry.SchemaProblems
  }),
  "DELETE /schemas/:subject": operator("Soft-deletes a subject, or deletes a soft-deleted one", { query: DeleteQuery }),
  "DELETE /schemas/:subject/versions/:version": operator("The same for one version", { query: DeleteQuery }),
  "PATCH /schema-config": operator("Sets the compatibility or the mode of a subject or a tenant", {
    query: TenantQuery,
    body: Registry.SchemaConfigBody,
    answer: SubjectConfig
  }),
  "GET /schema-bindings": viewer("Where a subject is enforced", { query: TenantQuery, answer: Registry.SchemaBindingList }),
  "PUT /schema-bindings/:target/:name": operator("Binds a subject to a topic, filter or exchange", {
    query: TenantQuery,
    body: Registry.PutSchemaBindingBody,
    answer: SchemaBinding
  }),
  "DELETE /schema-bindings/:target/:name": operator("Unbinds it", { query: TenantQuery }),
  "GET /schema-checks": viewer("What each node has counted for each binding", {
    query: TenantQuery,
    answer: Registry.SchemaCheckCounts
  })
}

const asAdmin = <A, R>(
  effect: Effect.Effect<A, AdminError | RegistryError | MetadataError, R>
): Effect.Effect<A, AdminError, R> =>
  Effect.mapError(effect, (error) => {
    if (error._tag !== "RegistryError") return error._tag === "AdminError" ? error : ofMetadata(error)
    return new AdminError({ status: error.status, error: error.reason, message: error.message })
  })

const reading = <A>(tenantId: string, read: (catalog: SubjectCatalog) => A) =>
  Effect.flatMap(Metadata, (metadata) => decided(() => read(new SubjectCatalog(metadata.image(), tenantId))))

const summaryOf = (catalog: SubjectCatalog, subject: string): Registry.SubjectSummary => {
  const all = catalog.versions(subject, true)
  const { id } = all.findLast(isLive) ?? all[all.length - 1]
  const { compatibility, mode } = catalog.config(subject)
  const numbers = (live: boolean) => all.flatMap((one) => (isLive(one) === live ? [one.version] : []))
  return {
    subject,
    type: catalog.schema(id).type,
    versions: numbers(true),
    deletedVersions: numbers(false),
    id,
    compatibility,
    mode
  }
}

const versionOf = (catalog: SubjectCatalog, { id, subject, version }: Registered): Registry.SchemaVersion => {
  const { references, schema, type } = catalog.schema(id)
  return { subject, version, id, type, schema, references: references.map(({ id: _, ...reference }) => reference) }
}

const subject = pathPart("subject")

const listSubjects = Effect.gen(function* () {
  const wished = yield* query(NamesQuery)
  const catalog = yield* reading(yield* knownTenant(wished.tenant), (whole) => whole)
  const names = yield* namesOf(
    catalog.subjects(true),
    (name) => name,
    wished,
    () => true
  )
  return ok(names.map((name) => summaryOf(catalog, name)))
})

const showSubject = Effect.gen(function* () {
  const name = yield* subject
  return ok(yield* reading(yield* tenant, (catalog) => summaryOf(catalog, name)))
})

const showVersion = Effect.gen(function* () {
  const [name, version] = [yield* subject, yield* pathPart("version")]
  return ok(yield* reading(yield* tenant, (catalog) => versionOf(catalog, catalog.version(name, version, version !== "latest"))))
})

const register = Effect.gen(function* () {
  const tenantId = yield* tenant
  const found = yield* SchemaRegistry.register(tenantId, yield* subject, yield* body(Registry.SchemaBody))
  if (found.isNew) yield* audited(tenantId, "schema-register", found.subject, `version ${found.version}`)
  return (found.isNew ? created : ok)(yield* reading(tenantId, (catalog) => versionOf(catalog, found)))
})

const check = Effect.gen(function* () {
  return ok({ problems: yield* SchemaRegistry.check(yield* tenant, yield* subject, yield* body(Registry.SchemaBody)) })
})

const remove = Effect.gen(function* () {
  const wished = yield* query(DeleteQuery)
  const [tenantId, name] = [yield* knownTenant(wished.tenant), yield* subject]
  const version = (yield* pathPart("version")) || undefined
  const versions = yield* SchemaRegistry.remove(tenantId, name, { version, isPermanent: wished.permanent === "true" })
  yield* audited(tenantId, "schema-delete", name, `version ${versions.join(", ")}`)
  return done
})

const configure = Effect.gen(function* () {
  const tenantId = yield* tenant
  const { subject: name, ...changes } = yield* body(Registry.SchemaConfigBody)
  if (Object.keys(changes).length > 0) {
    const config = yield* SchemaRegistry.configure(tenantId, name, changes, true)
    yield* audited(tenantId, "schema-configure", name ?? "the defaults", JSON.stringify(config))
  }
  return ok(yield* reading(tenantId, (catalog) => catalog.config(name)))
})

const bindingTarget = Effect.gen(function* () {
  return { target: yield* decoded(BindingTarget, yield* pathPart("target"), false), name: yield* pathPart("name") }
})

const withoutOwner = ({ owner: _, ...binding }: StoredSchemaBinding): SchemaBinding => binding

const checkTarget = (tenantId: string, which: Pick<SchemaBinding, "target" | "name">) =>
  Effect.flatMap(Metadata, (metadata) =>
    checkNotDenied(tenantId, `change the schema of the ${which.target} ${which.name}`, (permissions) =>
      deniesTarget(metadata.image(), tenantId, which, permissions)
    )
  )

/** Refuses a caller who may not divert these messages. */
const ownerOf = (tenantId: string, binding: SchemaBinding) =>
  Effect.gen(function* () {
    const permissions = binding.onInvalid === "dead-letter" ? yield* callerPermissions(tenantId) : undefined
    if (permissions === undefined) return undefined
    const { external, user = "" } = (yield* principalIn(tenantId)) ?? {}
    if (mayDivert((yield* Metadata).image(), tenantId, binding, permissions)) return { user, external }
    const { deadLetterTopic, name, target } = binding
    return yield* forbidden(
      `user ${user} needs the rights to read the ${target} ${name} and to write the topic ${deadLetterTopic}`
    )
  })

/** The reason of an error can quote the message. */
const listChecks = (validation: Pick<SchemaValidationService, "counts">) =>
  Effect.gen(function* () {
    const tenantId = yield* tenant
    const [image, may] = [(yield* Metadata).image(), yield* callerMay(tenantId)]
    const visible = (count: Registry.SchemaCheckCount): Registry.SchemaCheckCount =>
      count.lastError === undefined || may((permissions) => mayReadTarget(image, tenantId, count, permissions))
        ? count
        : { ...count, lastError: { ...count.lastError, reason: "a message does not match its schema" } }
    return ok(validation.counts(tenantId).map(visible))
  })

const listBindings = Effect.gen(function* () {
  return ok(yield* reading(yield* tenant, (catalog) => catalog.bindings().map(withoutOwner)))
})

const bind = Effect.gen(function* () {
  const tenantId = yield* tenant
  const binding = { ...(yield* bindingTarget), ...(yield* body(Registry.PutSchemaBindingBody)) }
  yield* checkTarget(tenantId, binding)
  const stored: StoredSchemaBinding = { ...binding, owner: yield* ownerOf(tenantId, binding) }
  yield* SchemaRegistry.bind(tenantId, stored)
  yield* audited(tenantId, "schema-bind", `${binding.target} ${binding.name}`, `${binding.subject}, ${binding.onInvalid}`)
  return ok(binding)
})

const unbind = Effect.gen(function* () {
  const [tenantId, which] = [yield* tenant, yield* bindingTarget]
  yield* checkTarget(tenantId, which)
  yield* SchemaRegistry.unbind(tenantId, which)
  yield* audited(tenantId, "schema-unbind", `${which.target} ${which.name}`)
  return done
})

export const registryResources = (validation: Pick<SchemaValidationService, "counts">): Resources => ({
  routes,
  lists: { "schema-checks": { limit: Number.MAX_SAFE_INTEGER } },
  router: HttpRouter.empty.pipe(
    HttpRouter.get("/schemas", asAdmin(listSubjects)),
    HttpRouter.get("/schemas/:subject", asAdmin(showSubject)),
    HttpRouter.get("/schemas/:subject/versions/:version", asAdmin(showVersion)),
    HttpRouter.post("/schemas/:subject/versions", asAdmin(register)),
    HttpRouter.post("/schemas/:subject/check", asAdmin(check)),
    HttpRouter.del("/schemas/:subject", asAdmin(remove)),
    HttpRouter.del("/schemas/:subject/versions/:version", asAdmin(remove)),
    HttpRouter.patch("/schema-config", asAdmin(configure)),
    HttpRouter.get("/schema-bindings", asAdmin(listBindings)),
    HttpRouter.put("/schema-bindings/:target/:name", asAdmin(bind)),
    HttpRouter.del("/schema-bindings/:target/:name", asAdmin(unbind)),
    HttpRouter.get("/schema-checks", listChecks(validation))
  )
})
