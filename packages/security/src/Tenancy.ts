/**
 * The port that says which tenant a client belongs to, before anybody looks at its password. Adapters: `layer` (tenants in
 * metadata), `layerNone`.
 *
 * - The user name `<tenant>:<user>` asks for a tenant, as RabbitMQ's MQTT clients ask for a virtual host. No tenant has a colon in
 *   its name, so the first one divides.
 * - Where there is no such tenant the whole may be the name of a user of the listener's tenant (none is added with a colon any more,
 *   some were); else the client is refused: who
 *   mistypes a tenant must not find itself in another one.
 * - A certificate's authority or its name `<tenant>:<user>` chooses a tenant, which then takes the place of the listener's. A client that asks
 *   for another tenant needs a password there.
 * - A client of a tenant that does not exist is refused, also where the listener is of that tenant.
 */
import { liveOf, type Options } from "@effectmq/schemas/config/Live"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { Metadata } from "@effectmq/metadata/Metadata"
import { userOf } from "@effectmq/metadata/core/image/Image"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit } from "./Audit.js"
import { AuthenticationFailed, type ClientCertificate, type Credentials } from "./Authenticator.js"
import { admitsOperatorCertificates, certificateOwnerOf, wasTenantDeleted } from "./authentication/certificateTenant.js"
import { withoutCertificate } from "./authentication/certificateUser.js"
import type { FollowRights } from "./core/RightsChange.js"

/** `tenant` is undefined if the certificate chooses none. */
export type CertificatePlace = { readonly tenant: string | undefined } | { readonly refusal: string }

export interface TenancyService {
  /**
   * Where a certificate belongs whose user name is `name`, or why it cannot log in. If it chooses no tenant, it is judged for `asked`.
   * Without this member, every certificate belongs to its listener's tenant.
   */
  readonly placeCertificate?: (certificate: ClientCertificate, name: string | undefined, asked: string) => CertificatePlace
  /** The credentials as the tenant's authenticator is to see them. Refusals (`not-authorized`) are recorded. */
  locate(credentials: Credentials): Credentials | AuthenticationFailed
  /** The tenant that `locate` would choose, or the listener's if it would refuse. Records nothing. */
  readonly tenantOf: (credentials: Pick<Credentials, "tenant" | "username">) => string
  /** Whether clients of that tenant may be here. */
  readonly exists: (tenant: string) => boolean
  /** Tells which tenants are gone. */
  readonly onChange: FollowRights
}

export class Tenancy extends Context.Service<Tenancy, TenancyService>()("@effectmq/security/Tenancy") {}

/** Every client is in the tenant of its listener. */
export const layerNone: Layer.Layer<Tenancy> = Layer.succeed(Tenancy, {
  locate: (credentials) => credentials,
  tenantOf: ({ tenant }) => tenant,
  exists: () => true,
  onChange: () => () => {}
})

export interface TenancyOptions {
  /** Whether a client may ask for a tenant by its user name; default true. */
  readonly tenantInUsername?: boolean
}

/** undefined: no tenant is asked for. */
const parseUsername = (username: string | undefined): { readonly tenant: string; readonly user: string } | undefined => {
  const colon = username?.indexOf(":") ?? -1
  return username === undefined || colon < 1 ? undefined : { tenant: username.slice(0, colon), user: username.slice(colon + 1) }
}

export const layer = (given: Options<TenancyOptions> = {}): Layer.Layer<Tenancy, never, Metadata | Audit> =>
  Layer.effect(
    Tenancy,
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const audit = yield* Audit
      const options = liveOf(given)

      const refuse = ({ tenant, username, clientId, address }: Credentials): AuthenticationFailed => {
        const reason = "unknown-tenant"
        audit.record({ kind: "login-failed", subject: { tenant, user: username, clientId, address }, reason })
        return new AuthenticationFailed({ reason: "not-authorized", message: "there is no such tenant" })
      }

      const askedBy = (username: string | undefined) =>
        (options.current.tenantInUsername ?? true) ? parseUsername(username) : undefined

      return {
        placeCertificate: (certificate, name, asked) => {
          const image = metadata.image()
          const owner = certificateOwnerOf(image, certificate)
          if ("refusal" in owner || owner.tenant !== undefined) return owner
          const named = askedBy(name)?.tenant
          const isOwnUser = userOf(image, asked, name ?? "") !== undefined
          if (named !== undefined && !isOwnUser && wasTenantDeleted(image, named))
            return { refusal: "the certificate names a tenant that has been deleted" }
          // The users of `default` may have rights in the whole cluster, so a name never leads there.
          const isOffered = named !== undefined && named !== defaultTenant && image.tenantsById.has(named)
          const isNamed = isOffered && !isOwnUser
          return admitsOperatorCertificates(image, isNamed ? named : asked)
            ? { tenant: isNamed ? named : undefined }
            : { refusal: "the tenant accepts only the certificates of its own authorities" }
        },
        tenantOf: ({ tenant, username }) => {
          const asked = askedBy(username)?.tenant
          return asked !== undefined && metadata.image().tenantsById.has(asked) ? asked : tenant
        },
        locate: (credentials) => {
          const image = metadata.image()
          const { tenant, username } = credentials
          const asked = askedBy(username)
          if (asked !== undefined && image.tenantsById.has(asked.tenant)) {
            const isElsewhere = asked.tenant !== tenant
            return { ...credentials, tenant: asked.tenant, username: asked.user, ...(isElsewhere && withoutCertificate) }
          }
          if (!image.tenantsById.has(tenant)) return refuse(credentials)
          if (asked !== undefined && userOf(image, tenant, username as string) === undefined) return refuse(credentials)
          return credentials
        },
        exists: (tenant) => metadata.image().tenantsById.has(tenant),
        onChange: (listener) =>
          metadata.onChange(({ tenants }) => {
            for (const tenant of tenants.removed.keys()) listener({ tenant })
          })
      }
    })
  )
