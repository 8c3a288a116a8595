/**
 * What RabbitMQ's tools write beside a user or a virtual host, and expect to read back. Labels give no rights.
 */
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

export const AmqpLabels = Schema.Struct({ description: Schema.String, tags: Schema.Array(Schema.String) })
export type AmqpLabels = typeof AmqpLabels.Type

export const noLabels: AmqpLabels = { description: "", tags: [] }

/** Named `host` in its tenant, and `user/NAME` in the tenant `default`. */
export const amqpLabels = definitionKind("amqp-labels", AmqpLabels, { countMax: 100_000 })
