/**
 * RabbitMQ's limits of virtual hosts and users, and its global parameters. A tenant's quota has the limit of its connections.
 */
import { NonNegativeInt } from "../json/fields.js"
import * as Schema from "effect/Schema"
import { definitionKind } from "./Definition.js"

const limit = Schema.optional(NonNegativeInt)

/** An absent field is no limit. */
export const AmqpLimits = Schema.Struct({ queuesMax: limit, connectionsMax: limit, channelsMax: limit })
export type AmqpLimits = typeof AmqpLimits.Type

/** Named as `amqpLabels` are. A virtual host has `queuesMax`, and a user has the other two. */
export const amqpLimits = definitionKind("amqp-limits", AmqpLimits, { countMax: 100_000 })

/** In the tenant `default`. The value is JSON text, so that integers of 64 bits keep their digits. */
export const amqpParameters = definitionKind("amqp-parameter", Schema.String, { countMax: 1000, lengthMax: 4 * 1024 * 1024 })

export const clusterNameParameter = "cluster_name"
