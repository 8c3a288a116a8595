/**
 * `/schemas`, `/schema-config`, `/schema-bindings` and `/schema-checks` of the admin API.
 */
import {
  AdminError,
  audited,
  created,
  decoded,
  done,
  knownTenant,
  mustBeNew,
  ofMetadata,
  ok,
  pathPart,
  tenant
} from "@effectmq/admin/http/AdminRequest"
import { callerMay, callerPermissions, checkNotDenied, forbidden, principalIn } from "@effectmq/admin/callers/CallerRights"
import { namesOf } from "@effectmq/admin/http/NamePages"
import type { Resources } from "@effectmq/admin/Protocol"
import { checkConsent } from "@effectmq/admin/callers/checkConsent"
import { lossBySubjectDeletion } from "@effectmq/admin/topics/jobLoss"
import { handle, type RouteRequest } from "@effectmq/admin/http/handle"
import { Metadata } from "@effectmq/metadata/Metadata"
import type * as Registry from "@effectmq/schemas/admin/Registry"
import { registryRoutes } from "@effectmq/schemas/admin/routes/registryRoutes"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import { BindingTarget, type SchemaBinding, type StoredSchemaBinding } from "@effectmq/schemas/metadata/Registry"
import * as Effect from "effect/Effect"
import { SubjectCatalog, type Registered } from "../subjects/SubjectCatalog.js"
import { deniesTarget, mayDivert, mayReadTarget } from "../bindings/bindingRights.js"
import { decided } from "../decided.js"
import { isLive } from "../subjects/storedSchemas.js"
import { refusal, type RegistryError } from "../RegistryError.js"
import * as SchemaRegistry from "../SchemaRegistry.js"
import type { SchemaValidationService } from "../SchemaValidation.js"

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

const listSubjects = Effect.fnUntraced(function* (request: RouteRequest<"GET /schemas">) {
  const wished = yield* request.query()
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

const showVersion = Effect.fnUntraced(function* (request: RouteRequest<"GET /schemas/:subject/versions/:version">) {
  const [name, version] = [yield* subject, request.params.version]
  return ok(yield* reading(yield* tenant, (catalog) => versionOf(catalog, catalog.version(name, version, version !== "latest"))))
})

const register = Effect.fnUntraced(function* (request: RouteRequest<"POST /schemas/:subject/versions">) {
  const tenantId = yield* tenant
  const name = yield* subject
  const checkIsNew = (catalog: SubjectCatalog) => {
    if (catalog.allVersions(name).some(isLive)) throw refusal("Exists", `the subject ${name} exists`)
  }
  const found = yield* SchemaRegistry.register(tenantId, name, yield* request.body(), (yield* mustBeNew) ? checkIsNew : undefined)
  if (found.isNew) yield* audited(tenantId, "schema-register", found.subject, `version ${found.version}`)
  return (found.isNew ? created : ok)(yield* reading(tenantId, (catalog) => versionOf(catalog, found)))
})

const find = Effect.fnUntraced(function* (request: RouteRequest<"POST /schemas/:subject/find">) {
  const tenantId = yield* tenant
  const found = yield* SchemaRegistry.find(tenantId, yield* subject, yield* request.body())
  return ok(yield* reading(tenantId, (catalog) => versionOf(catalog, found)))
})

const check = Effect.fnUntraced(function* (request: RouteRequest<"POST /schemas/:subject/check">) {
  return ok({ problems: yield* SchemaRegistry.check(yield* tenant, yield* subject, yield* request.body()) })
})

const remove = Effect.fnUntraced(function* (request: RouteRequest<"DELETE /schemas/:subject">, version?: string) {
  const wished = yield* request.query()
  const [tenantId, name] = [yield* knownTenant(wished.tenant), yield* subject]
  yield* checkConsent(wished, lossBySubjectDeletion(tenantId, name))
  const versions = yield* SchemaRegistry.remove(tenantId, name, { version, isPermanent: wished.permanent === "true" })
  yield* audited(tenantId, "schema-delete", name, `version ${versions.join(", ")}`)
  return done
})

const configure = Effect.fnUntraced(function* (request: RouteRequest<"PATCH /schema-config">) {
  const tenantId = yield* tenant
  const { subject: name, ...changes } = yield* request.body()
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

const bind = Effect.fnUntraced(function* (request: RouteRequest<"PUT /schema-bindings/:target/:name">) {
  const tenantId = yield* tenant
  const binding = { ...(yield* bindingTarget), ...(yield* request.body()) }
  yield* checkTarget(tenantId, binding)
  const stored: StoredSchemaBinding = { ...binding, owner: yield* ownerOf(tenantId, binding) }
  const checkIsNew = (catalog: SubjectCatalog) => {
    const bound = catalog.bindings().find(({ name, target }) => target === binding.target && name === binding.name)
    if (bound !== undefined) throw refusal("Exists", `the ${bound.target} ${bound.name} is bound to the subject ${bound.subject}`)
  }
  yield* SchemaRegistry.bind(tenantId, stored, (yield* mustBeNew) ? checkIsNew : undefined)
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
  routes: registryRoutes,
  lists: { "schema-checks": { limit: Number.MAX_SAFE_INTEGER } },
  handlers: [
    handle(registryRoutes, "GET /schemas", (request) => asAdmin(listSubjects(request))),
    handle(registryRoutes, "GET /schemas/:subject", () => asAdmin(showSubject)),
    handle(registryRoutes, "GET /schemas/:subject/versions/:version", (request) => asAdmin(showVersion(request))),
    handle(registryRoutes, "POST /schemas/:subject/versions", (request) => asAdmin(register(request))),
    handle(registryRoutes, "POST /schemas/:subject/find", (request) => asAdmin(find(request))),
    handle(registryRoutes, "POST /schemas/:subject/check", (request) => asAdmin(check(request))),
    handle(registryRoutes, "DELETE /schemas/:subject", (request) => asAdmin(remove(request))),
    handle(registryRoutes, "DELETE /schemas/:subject/versions/:version", (request) =>
      asAdmin(remove(request, request.params.version || undefined))
    ),
    handle(registryRoutes, "PATCH /schema-config", (request) => asAdmin(configure(request))),
    handle(registryRoutes, "GET /schema-bindings", () => asAdmin(listBindings)),
    handle(registryRoutes, "PUT /schema-bindings/:target/:name", (request) => asAdmin(bind(request))),
    handle(registryRoutes, "DELETE /schema-bindings/:target/:name", () => asAdmin(unbind)),
    handle(registryRoutes, "GET /schema-checks", () => listChecks(validation))
  ]
})
