/**
 * Records that a tenant was deleted. Certificates that name the tenant outlive it, and must not pass for users of their listener's tenant.
 */
import * as Schema from "effect/Schema"
import { digestOf } from "../digestOf.js"
import { definitionKind } from "./Definition.js"

/** The tenant `default` holds these definitions. Beyond the limit, the oldest is replaced. */
export const deletedTenants = definitionKind("deleted-tenant", Schema.Literal(true), { countMax: 50_000 })

/** The customer's name itself is not kept. */
export const deletedTenantName = (tenant: string): string => digestOf("sha256", tenant, "hex").slice(0, 16)
