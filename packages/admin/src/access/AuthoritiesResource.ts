/**
 * `/authorities`: the certificate authorities whose client certificates belong to a tenant.
 */
import { X509Certificate } from "node:crypto"
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { authorityIdOf } from "@effectmq/network/listeners/tls/ListedAuthorities"
import type { AuthoritySummary } from "@effectmq/schemas/admin/Authorities"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import { defaultTenant, ObjectName } from "@effectmq/schemas/Ids"
import { type TenantAuthority, tenantAuthorities } from "@effectmq/schemas/metadata/TenantAuthority"
import { authoritiesOf, isInForce, type StoredAuthority } from "@effectmq/security/authentication/certificateTenant"
import * as Effect from "effect/Effect"
import {
  AdminError,
  audited,
  badRequest,
  created,
  decoded,
  done,
  notFound,
  ok,
  okList,
  readThenWrite,
  tenant
} from "../http/AdminRequest.js"
import { checkFinalized } from "../http/checkFinalized.js"
import { handle } from "../http/handle.js"

const summaryOf = ({ certificate, name }: TenantAuthority): AuthoritySummary => {
  const { subject = "", validToDate } = new X509Certificate(certificate)
  return { name, subject: subject.replaceAll("\n", ","), expiresAtMs: validToDate.getTime(), certificate }
}

/** A chain is refused, because its root may be the operator's own. The message quotes nothing, since the text may be a key. */
const parseAuthority = (pem: string): Effect.Effect<X509Certificate, AdminError> => {
  const blocks = pem.match(/-----BEGIN [^-]+-----[^-]+-----END [^-]+-----/g) ?? []
  const refusal = badRequest("certificate: expected exactly one certificate in PEM, without a chain or a key")
  return blocks.length === 1 ? Effect.try({ try: () => new X509Certificate(blocks[0]), catch: () => refusal }) : refusal
}

const withdrawal = ({ name: id, revision, value }: StoredAuthority): Definitions.Step =>
  Definitions.put(tenantAuthorities, id, { ...value, tenantCreatedAtMs: undefined }, revision)

const listAuthorities = handle(coreRoutes, "GET /authorities", function* () {
  const authorities = authoritiesOf((yield* Metadata).image(), yield* tenant).map(({ value }) => value)
  return yield* okList(
    authorities.sort((left, right) => (left.name < right.name ? -1 : 1)),
    summaryOf
  )
})

const putAuthority = handle(coreRoutes, "PUT /authorities/:name", function* (request) {
  const [tenantId, metadata] = [yield* tenant, yield* Metadata]
  const name = yield* decoded(ObjectName, request.params.name, false)
  const certificate = yield* parseAuthority((yield* request.body()).certificate)
  yield* checkFinalized("a tenant's certificate authority")
  const id = authorityIdOf(certificate)
  const tenantCreatedAtMs = metadata.image().tenantsById.get(tenantId)?.createdAtMs
  const authority = { tenant: tenantId, tenantCreatedAtMs, name, certificate: certificate.toString() }
  const attempt = Effect.gen(function* () {
    const image = metadata.image()
    const known = Definitions.get(image, tenantAuthorities, defaultTenant, id)
    if (known !== undefined && isInForce(image, known.value) && (known.value.tenant !== tenantId || known.value.name !== name)) {
      const message = `this is already the authority ${known.value.name} of tenant ${known.value.tenant}`
      return yield* new AdminError({ status: 409, error: "AuthorityInUse", message })
    }
    const namesakes = authoritiesOf(image, tenantId).filter(({ value }) => value.name === name)
    const replaced = namesakes.filter((one) => one.name !== id).map(withdrawal)
    yield* Definitions.change(defaultTenant, [
      ...replaced,
      Definitions.put(tenantAuthorities, id, authority, known?.revision ?? 0)
    ])
    return namesakes.length === 0
  })
  const isNew = yield* readThenWrite(attempt)
  const summary = summaryOf(authority)
  yield* audited(tenantId, "authority-put", name, summary.subject)
  return (isNew ? created : ok)(summary)
})

const deleteAuthority = handle(coreRoutes, "DELETE /authorities/:name", function* (request) {
  const [tenantId, metadata] = [yield* tenant, yield* Metadata]
  const { name } = request.params
  const attempt = Effect.gen(function* () {
    const found = authoritiesOf(metadata.image(), tenantId).filter(({ value }) => value.name === name)
    if (found.length === 0) return yield* notFound(`there is no authority ${name} in tenant ${tenantId}`)
    yield* Definitions.change(defaultTenant, found.map(withdrawal))
  })
  yield* readThenWrite(attempt)
  yield* audited(tenantId, "authority-delete", name)
  return done
})

export const handlers = [listAuthorities, putAuthority, deleteAuthority]
