/**
 * The one place that decides which tenants a verified client certificate may enter.
 *
 * | the certificate's authority | it may enter |
 * | --- | --- |
 * | belongs to a tenant | that tenant alone |
 * | was withdrawn, or belonged to a deleted tenant | none |
 * | is not in the listener's file, while any authority belongs to a tenant | none, because a tenant's authority may have made it |
 * | is the operator's: any other, or one of the tenant `default` | the tenants that have no authority of their own |
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedTenantName, deletedTenants } from "@effectmq/schemas/metadata/DeletedTenant"
import { type TenantAuthority, tenantAuthorities } from "@effectmq/schemas/metadata/TenantAuthority"
import type { ClientCertificate } from "../Authenticator.js"

export type StoredAuthority = Definitions.Defined<TenantAuthority>

export const isInForce = (image: Image, { tenant, tenantCreatedAtMs }: TenantAuthority): boolean =>
  tenantCreatedAtMs !== undefined && image.tenantsById.get(tenant)?.createdAtMs === tenantCreatedAtMs

const indexBySet = new WeakMap<object, ReadonlyMap<string, ReadonlyArray<StoredAuthority>>>()

export const authoritiesOf = (image: Image, tenant: string): ReadonlyArray<StoredAuthority> => {
  const index = indexBySet.getOrInsertComputed(image.definitions.setOf(tenantAuthorities.kind, defaultTenant), () =>
    Map.groupBy(Definitions.list(image, tenantAuthorities, defaultTenant), ({ value }) => value.tenant)
  )
  return index.get(tenant)?.filter(({ value }) => isInForce(image, value)) ?? []
}

/** `tenant` is undefined for a certificate of the operator. */
export type CertificateOwner = { readonly tenant: string | undefined } | { readonly refusal: string }

const operator: CertificateOwner = { tenant: undefined }

export const certificateOwnerOf = (image: Image, { authorityIds = [], fingerprint256 }: ClientCertificate): CertificateOwner => {
  if (Definitions.count(image, tenantAuthorities, defaultTenant) === 0) return operator
  for (const id of authorityIds) {
    const authority = Definitions.get(image, tenantAuthorities, defaultTenant, id)?.value
    if (authority === undefined) continue
    if (!isInForce(image, authority)) return { refusal: "the certificate's authority has been withdrawn, or its tenant deleted" }
    return authority.tenant === defaultTenant ? operator : { tenant: authority.tenant }
  }
  // A certificate that a trusted proxy has named has an empty fingerprint. Any client can have an empty subject.
  return authorityIds.length > 0 || fingerprint256 === ""
    ? operator
    : {
        refusal:
          "the authority that signed the certificate must itself be in the listener's caFile, because tenants have authorities"
      }
}

/** How a change of the authorities affects a connected client. Returns undefined if its certificate has the same owner as before. */
export const ownerChangeOf = (before: Image, after: Image, certificate: ClientCertificate): "withdrawn" | "moved" | undefined => {
  const [was, is] = [certificateOwnerOf(before, certificate), certificateOwnerOf(after, certificate)]
  if ("refusal" in was) return undefined
  if ("refusal" in is) return "withdrawn"
  return was.tenant === is.tenant ? undefined : "moved"
}

/** Other names with a colon, such as MAC addresses and URIs, are users of the listener's tenant. */
export const wasTenantDeleted = (image: Image, tenant: string): boolean =>
  !image.tenantsById.has(tenant) && Definitions.get(image, deletedTenants, defaultTenant, deletedTenantName(tenant)) !== undefined

export const admitsOperatorCertificates = (image: Image, tenant: string): boolean =>
  tenant === defaultTenant || authoritiesOf(image, tenant).length === 0
