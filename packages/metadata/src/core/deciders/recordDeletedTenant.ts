/**
 * Adds a record of `deletedTenants` to the deletion of a tenant.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedTenantName, deletedTenants } from "@effectmq/schemas/metadata/DeletedTenant"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { Image } from "../image/Image.js"

export const recordDeletedTenant = (image: Image, events: ReadonlyArray<MetadataEvent>): ReadonlyArray<MetadataEvent> => {
  const deletion = events.find((event) => event._tag === "TenantDeleted")
  if (deletion === undefined) return events
  const { countMax, kind } = deletedTenants
  const [tenant, name] = [defaultTenant, deletedTenantName(deletion.tenant)]
  const { byName } = image.definitions.setOf(kind, tenant)
  const record: MetadataEvent = { _tag: "DefinitionPut", tenant, kind, name, revision: image.version + 1, value: "true" }
  if (byName.size < countMax || byName.has(name)) return [...events, record]
  const oldest = Array.from(byName.values()).reduce((found, one) => (one.revision < found.revision ? one : found))
  return [...events, { _tag: "DefinitionDeleted", tenant, kind, name: oldest.name }, record]
}
