/**
 * Commands on tenants.
 */
import { LimitReached, TenantExists, TenantInUse, UnknownTenant } from "@effectmq/schemas/metadata/MetadataError"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { deletedHosts, deletedHostsMax, deletedHostsName, hostDigestOf } from "@effectmq/schemas/metadata/DeletedHosts"
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { TenantQuota } from "@effectmq/schemas/metadata/Tenant"
import { streamOfTopic } from "@effectmq/schemas/metadata/Topic"
import * as Result from "effect/Result"
import { isFinalized } from "../cluster/compatibility.js"
import { limitInForce, settingByLimit } from "../ConfiguredLimits.js"
import { aclRulesOf, type Image, nameKey } from "../image/Image.js"
import { type DecideOne, defined, done, refuse } from "./Outcome.js"
import { checkInt, checkTenant, invalid } from "./validate.js"

/** The previous release would drop these quotas. */
const checkNewQuotas = (image: Image, quota: TenantQuota) => {
  const name = (["storedBytesMax", "messageBytesMax"] as const).find((one) => quota[one] !== undefined)
  if (name === undefined || isFinalized(image)) return undefined
  return invalid(`quota.${name}`, quota[name], "no value until the upgrade of the cluster is finished")
}

const checkQuota = (image: Image, quota: TenantQuota) =>
  checkNewQuotas(image, quota) ??
  checkInt("quota.storedBytesMax", quota.storedBytesMax, 0) ??
  checkInt("quota.messageBytesMax", quota.messageBytesMax, 1) ??
  checkInt("quota.connectionsMax", quota.connectionsMax, 0) ??
  checkInt("quota.publishMessagesPerSecondMax", quota.publishMessagesPerSecondMax, 1) ??
  checkInt("quota.publishBytesPerSecondMax", quota.publishBytesPerSecondMax, 1) ??
  checkInt("quota.subscriptionsMax", quota.subscriptionsMax, 0)

export const createTenant: DecideOne<"CreateTenant"> = (
  image,
  { tenant, quota, defaultQueueType, atMs },
  _passedMs,
  configured
) => {
  const wrong = checkTenant(tenant) ?? checkQuota(image, quota)
  if (wrong !== undefined) return refuse(wrong)
  if (image.tenantsById.has(tenant)) return refuse(new TenantExists({ tenant }))
  const max = limitInForce("tenantsMax", configured)
  if (image.tenantsById.size >= max) return refuse(new LimitReached({ what: "tenants", max, setting: settingByLimit.tenantsMax }))
  return done(defined({ _tag: "TenantCreated", tenant, quota: defined(quota), defaultQueueType, createdAtMs: atMs }))
}

export const configureTenant: DecideOne<"ConfigureTenant"> = (image, { tenant, quota, defaultQueueType }) => {
  const wrong = checkQuota(image, quota)
  if (wrong !== undefined) return refuse(wrong)
  if (!image.tenantsById.has(tenant)) return refuse(new UnknownTenant({ tenant }))
  return done(defined({ _tag: "TenantConfigured", tenant, quota: defined(quota), defaultQueueType }))
}

const hasQueues = (image: Image, tenant: string): boolean =>
  image.amqpByKey.withPrefix(nameKey(tenant, "queue/")).next().done !== true

/** The events of a command must fit into 1 MiB. Above this many characters, one event replaces the list of deletions. */
const listedLengthMax = 128 * 1024
/** No deletion is shorter than 32 characters, so more than these cannot be listed. */
const listedCountMax = listedLengthMax / 32

function* contentDeletions(image: Image, tenant: string): Generator<MetadataEvent> {
  const prefix = nameKey(tenant, "")
  for (const { id } of aclRulesOf(image, tenant)) yield { _tag: "AclDeleted", tenant, id }
  for (const [, { kind, value }] of image.bansByKey.withPrefix(prefix)) yield { _tag: "BanDeleted", tenant, kind, value }
  for (const [key] of image.amqpByKey.withPrefix(prefix)) yield { _tag: "AmqpDeleted", tenant, key: key.slice(prefix.length) }
  for (const [, configs] of image.configsByKey.withPrefix(prefix)) yield { _tag: "ConfigsPut", ...configs, values: [] }
}

/** Returns undefined if the tenant can be deleted. */
export const refusalOfDeletion = (image: Image, tenant: string): UnknownTenant | TenantInUse | undefined => {
  if (!image.tenantsById.has(tenant)) return new UnknownTenant({ tenant })
  if (tenant === defaultTenant) return new TenantInUse({ tenant, reason: "it always exists" })
  if (image.topicsByName.sizeOf(tenant) > 0) return new TenantInUse({ tenant, reason: "it has topics" })
  if (image.usersByName.sizeOf(tenant) > 0) return new TenantInUse({ tenant, reason: "it has users" })
  return hasQueues(image, tenant) ? new TenantInUse({ tenant, reason: "it has queues" }) : undefined
}

/** A command may have 1 MiB of events, and each event has a few more characters when it is stored. */
const eventsLengthMax = 1023 * 1024
const storedEventOverhead = 32

/** The events that delete a tenant with its users, queues and streams. Returns undefined if one command cannot do that. */
export const virtualHostDeletion = (image: Image, tenant: string): ReadonlyArray<MetadataEvent> | undefined => {
  if (tenant === defaultTenant || !image.tenantsById.has(tenant)) return undefined
  if (image.usersByName.sizeOf(tenant) + image.topicsByName.sizeOf(tenant) > listedCountMax) return undefined
  const events: Array<MetadataEvent> = []
  for (const [, topic] of image.topicsByName.withPrefix(nameKey(tenant, ""))) {
    if (streamOfTopic(topic) === undefined) return undefined
    events.push({ _tag: "TopicDeleted", tenant, name: topic.name })
  }
  for (const [, { name }] of image.usersByName.withPrefix(nameKey(tenant, ""))) events.push({ _tag: "UserDeleted", tenant, name })
  const sizeBytes = new TextEncoder().encode(JSON.stringify(events)).length + events.length * storedEventOverhead
  return sizeBytes > eventsLengthMax / 2 ? undefined : [...events, { _tag: "TenantDeleted", tenant, withContents: true }]
}

const recordOfDeletedHost = (image: Image, tenant: string, atMs: number): MetadataEvent => {
  const [{ kind }, name] = [deletedHosts, deletedHostsName]
  const earlier: ReadonlyArray<unknown> = JSON.parse(image.definitions.setOf(kind, defaultTenant).byName.get(name)?.value ?? "[]")
  const value = JSON.stringify([...earlier, [hostDigestOf(tenant), atMs]].slice(-deletedHostsMax))
  return { _tag: "DefinitionPut", tenant: defaultTenant, kind, name, revision: image.version + 1, value }
}

/** Users come first, so that their clients cannot create topics again. */
function* userAndTopicDeletions(image: Image, tenant: string): Generator<MetadataEvent> {
  for (const [, { name }] of image.usersByName.withPrefix(nameKey(tenant, ""))) yield { _tag: "UserDeleted", tenant, name }
  for (const [, { name }] of image.topicsByName.withPrefix(nameKey(tenant, ""))) yield { _tag: "TopicDeleted", tenant, name }
}

/** The events end with the tenant's deletion, unless it has more users and topics than one command can delete. */
const wholeDeletion = (image: Image, tenant: string): ReadonlyArray<MetadataEvent> | undefined => {
  if (tenant === defaultTenant || !image.tenantsById.has(tenant)) return undefined
  const events: Array<MetadataEvent> = []
  let length = 0
  for (const event of userAndTopicDeletions(image, tenant)) {
    length += JSON.stringify(event).length
    if (length > listedLengthMax) return events
    events.push(event)
  }
  return [...events, { _tag: "TenantDeleted", tenant, withContents: true }]
}

export const deleteTenant: DecideOne<"DeleteTenant"> = (image, { asVirtualHost, atMs, tenant, withEverything }) => {
  const whole = withEverything ? wholeDeletion(image, tenant) : asVirtualHost ? virtualHostDeletion(image, tenant) : undefined
  if (whole !== undefined) {
    const deletesQueues = whole.at(-1)?._tag === "TenantDeleted" && hasQueues(image, tenant)
    return Result.succeed({ events: deletesQueues ? [...whole, recordOfDeletedHost(image, tenant, atMs)] : whole, reply: {} })
  }
  const refusal = refusalOfDeletion(image, tenant)
  if (refusal !== undefined) return refuse(refusal)
  const withContents = () => done({ _tag: "TenantDeleted", tenant, withContents: true })
  if (image.amqpByKey.sizeOf(tenant) > listedCountMax) return withContents()
  const events: Array<MetadataEvent> = []
  let length = 0
  for (const event of contentDeletions(image, tenant)) {
    length += JSON.stringify(event).length
    if (length > listedLengthMax) return withContents()
    events.push(event)
  }
  return Result.succeed({ events: [...events, { _tag: "TenantDeleted", tenant }], reply: {} })
}
