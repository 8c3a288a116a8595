/**
 * What RabbitMQ's tools write beside a user or a virtual host, and expect to read back. Of the tags, only `ManagementTag` gives rights.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const AmqpLabels = Schema.Struct({ description: Schema.String, tags: Schema.Array(Schema.String) })
export type AmqpLabels = typeof AmqpLabels.Type

/** Each lets a user without a role use RabbitMQ's HTTP API within its own permissions. `policymaker` may also set policies. */
export const ManagementTag = Schema.Literals(["management", "policymaker"])
export type ManagementTag = typeof ManagementTag.Type

export const noLabels: AmqpLabels = { description: "", tags: [] }

/** Named `host` in its tenant, and `user/NAME` in the tenant `default`. */
export const amqpLabels = definitionKind("amqp-labels", AmqpLabels, { countMax: 100_000 })
