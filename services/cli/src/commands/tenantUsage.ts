/**
 * `effectmq tenant usage`: what tenants use in the whole cluster, beside their limits.
 */
import type { TenantUsage } from "@effectmq/schemas/admin/Tenants"
import { formatSize } from "@effectmq/schemas/config/Units"
import * as Argument from "effect/cli/Argument"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { call, nodeOptions } from "../adminClient/AdminClient.js"
import * as Flags from "../options/Flags.js"
import { date, list, record } from "../output/Output.js"

const ofLimit = (used: number, max: number | undefined, format: (value: number) => string = String): string =>
  max === undefined ? format(used) : `${format(used)} of ${format(max)}`

const presentUse = ({ limits, ...usage }: TenantUsage) => ({
  connections: ofLimit(usage.connections, limits.connectionsMax),
  subscriptions: ofLimit(usage.subscriptions, limits.subscriptionsMax),
  messageRate: ofLimit(usage.publishMessagesPerSecond, limits.publishMessagesPerSecondMax),
  byteRate: ofLimit(usage.publishBytesPerSecond, limits.publishBytesPerSecondMax, formatSize),
  stored: ofLimit(usage.storedBytes, limits.storedBytesMax, formatSize)
})

const showOne = (asJson: boolean, usage: TenantUsage) => {
  const { byteRate, connections, messageRate, stored, subscriptions } = presentUse(usage)
  const { messageBytesMax } = usage.limits
  return record(asJson, usage, [
    ["tenant", usage.tenant],
    ["connections", connections],
    ["subscriptions", subscriptions],
    ["messages/s", messageRate],
    ["bytes/s", byteRate],
    ["stored", stored],
    ["message size", messageBytesMax === undefined ? "no limit" : `at most ${formatSize(messageBytesMax)}`],
    ["totals since", date(usage.sinceMs)],
    ["messages in", usage.messagesIn],
    ["bytes in", usage.bytesIn],
    ["messages out", usage.messagesOut],
    ["bytes out", usage.bytesOut],
    ["throttled publishes", usage.throttledPublishes],
    ["refused publishes", usage.refusedPublishes],
    ["refused connections", usage.refusedConnections],
    ["refused subscriptions", usage.refusedSubscriptions]
  ])
}

const heads = ["tenant", "connections", "messages/s", "bytes/s", "stored", "messages in", "messages out", "throttled", "refused"]

const rowOf = (usage: TenantUsage) => {
  const { byteRate, connections, messageRate, stored } = presentUse(usage)
  const refused = usage.refusedPublishes + usage.refusedConnections + usage.refusedSubscriptions
  return [
    usage.tenant,
    connections,
    messageRate,
    byteRate,
    stored,
    usage.messagesIn,
    usage.messagesOut,
    usage.throttledPublishes,
    refused
  ]
}

const name = Argument.optional(Flags.argument("name", "name of the tenant; default: all that your role may see"))

export const tenantUsage = Command.make("usage", { name, ...nodeOptions }, (options) =>
  Effect.gen(function* () {
    if (Option.isNone(options.name)) return yield* list(options.json, yield* call(options, "GET /usage"), heads, rowOf)
    yield* showOne(options.json, yield* call(options, "GET /tenants/:name/usage", { params: { name: options.name.value } }))
  })
).pipe(Command.withDescription("show what tenants use, beside their limits"))
