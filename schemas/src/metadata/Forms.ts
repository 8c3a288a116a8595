/**
 * In which form each kind of event and command is written, and which release first knew that form.
 *
 * A kind that gains fields gains a form; a value is written in the lowest form that can say it, so that what an older node
 * understands is still written as it knows it. The leader writes a form only once every registered node runs a release that
 * knows it (`releaseOf`).
 */
import { versionOf } from "../Features.js"
import { type Node, nodeVersion } from "./Node.js"

/** Everything that has no row below. */
const firstRelease = "0.2.0"

interface Kind {
  /** The lowest form that can say the value, from 1. */
  readonly formOf: (value: never) => number
  /** By form: the release that first knew it. */
  readonly releases: ReadonlyArray<string>
}

const kind = <A>(releases: ReadonlyArray<string>, formOf: (value: A) => number): Kind => ({ formOf, releases })

interface TopicLike {
  readonly cleanup?: string | undefined
  readonly engine?: string | undefined
  readonly formerEngines?: unknown
  readonly settings?: unknown
  readonly owners?: unknown
  readonly leaderEpochs?: unknown
  readonly replicas?: unknown
  readonly assignment?: unknown
  readonly copies?: unknown
  readonly epochOffsets?: unknown
}
/** Every release after 0.4.0 counts the leader epochs of partitions. */
export const leaderEpochsSince = versionOf("leader-epochs")
/** The release that first had shard groups in the metadata. */
export const shardGroupsSince = versionOf("shard-groups")
const topicReleases = [firstRelease, "0.3.0", "0.4.0", leaderEpochsSince, shardGroupsSince]
const firstForms = ({ cleanup, settings }: TopicLike): number => (settings === undefined && cleanup !== "compact,delete" ? 1 : 2)
const newTopic = kind<TopicLike>(topicReleases, (topic) => {
  if ((topic.replicas ?? topic.assignment ?? topic.copies ?? topic.epochOffsets) !== undefined) return 5
  if (topic.leaderEpochs !== undefined) return 4
  const { engine = "file", formerEngines, owners } = topic
  return formerEngines === undefined && owners === undefined && (engine === "memory" || engine === "file") ? firstForms(topic) : 3
})
const changedTopic = kind<TopicLike>(topicReleases, (topic) => {
  if ((topic.replicas ?? topic.assignment) !== undefined) return 5
  if (topic.leaderEpochs !== undefined) return 4
  return topic.engine === undefined && topic.owners === undefined ? firstForms(topic) : 3
})
interface AclLike {
  readonly action: string
  readonly names?: unknown
  readonly keys?: unknown
  readonly prefix?: unknown
  readonly operation?: unknown
  readonly who?: { readonly role?: unknown }
  readonly validity?: unknown
}
const acl = kind<AclLike>([firstRelease, "0.3.0", "0.5.0", "0.6.0", "0.6.0"], (rule) => {
  const { action, keys, names, operation, prefix, validity, who } = rule
  if (validity !== undefined || who?.role !== undefined) return 5
  if (operation !== undefined || prefix !== undefined) return 4
  if (keys !== undefined) return 3
  return names === undefined && action !== "configure" ? 1 : 2
})
const tenant = kind<{ readonly defaultQueueType?: unknown }>([firstRelease, "0.5.0"], ({ defaultQueueType }) =>
  defaultQueueType === undefined ? 1 : 2
)
/** The release that first deleted a tenant and all its contents with one event. */
export const tenantContentsSince = versionOf("tenant-contents")
const deletedTenant = kind<{ readonly withContents?: unknown }>([firstRelease, tenantContentsSince], ({ withContents }) =>
  withContents === undefined ? 1 : 2
)
interface UserLike {
  readonly scram512?: unknown
  readonly role?: string | undefined
}
const user = kind<UserLike>([firstRelease, "0.4.0"], ({ role, scram512 }) =>
  role === undefined && scram512 === undefined ? 1 : 2
)
interface AmqpLike {
  readonly kind: string
  readonly binders?: unknown
  readonly placement?: unknown
  readonly id?: unknown
}
/** The release that first stored who made a binding. */
export const bindersSince = versionOf("binders")
/** The release that first gave every durable exchange and queue an id. */
export const amqpIdsSince = versionOf("amqp-ids")
const amqpReleases = ["0.3.0", "0.4.0", bindersSince, amqpIdsSince]
const amqpForm = ({ binders, id, kind, placement }: AmqpLike): number =>
  id !== undefined ? 4 : (binders ?? placement) !== undefined ? 3 : kind === "operator-policy" ? 2 : 1
const amqpPut = kind<{ readonly definition: AmqpLike }>(amqpReleases, ({ definition }) => amqpForm(definition))
const amqpChange = kind<{ readonly put: ReadonlyArray<AmqpLike> }>(amqpReleases, ({ put }) => Math.max(1, ...put.map(amqpForm)))
const amqp = kind(["0.3.0"], () => 1)
/** The release that first had definitions, such as connectors and the compatibility level. */
export const definitionsSince = versionOf("definitions")
const definitions = kind([definitionsSince], () => 1)
const groups = kind([shardGroupsSince], () => 1)

const node = kind<Pick<Node, "storeId" | "rpcAddress" | "isStoreless">>([firstRelease, firstRelease, shardGroupsSince], (one) =>
  one.isStoreless === undefined ? nodeVersion(one) : 3
)

/** A kind that is new in a release has one form of that release: `kind(["0.3.0"], () => 1)`. */
const kindByTag: { readonly [tag: string]: Kind | undefined } = {
  NodeRegistered: node,
  RegisterNode: node,
  NodeLocated: groups,
  GroupPut: groups,
  PartitionPlaced: groups,
  MovePartition: groups,
  AdvanceMove: groups,
  ChangeGroups: groups,
  TenantCreated: tenant,
  TenantConfigured: tenant,
  TenantDeleted: deletedTenant,
  CreateTenant: tenant,
  ConfigureTenant: tenant,
  UserPut: user,
  PutUser: user,
  AclPut: acl,
  PutAcl: acl,
  ChangeAccounts: kind(["0.7.1"], () => 1),
  ConfigsPut: kind(["0.6.0"], () => 1),
  ChangeConfigs: kind(["0.6.0"], () => 1),
  DefinitionPut: definitions,
  DefinitionDeleted: definitions,
  ChangeDefinitions: definitions,
  AmqpPut: amqpPut,
  AmqpDeleted: amqp,
  ChangeAmqp: amqpChange,
  TopicCreated: newTopic,
  TopicConfigured: changedTopic,
  CreateTopic: newTopic,
  ConfigureTopic: changedTopic,
  PlaceTopic: kind(["0.4.0"], () => 1)
}

const kindOf = (tag: string): Kind | undefined => (Object.hasOwn(kindByTag, tag) ? kindByTag[tag] : undefined)

export const formOf = (value: { readonly _tag: string }): number => kindOf(value._tag)?.formOf(value as never) ?? 1

export const isKnownForm = (tag: string, form: unknown): boolean =>
  Number.isInteger(form) && (form as number) >= 1 && (form as number) <= (kindOf(tag)?.releases.length ?? 1)

/** The release that first could read this value; undefined where all can. */
export const releaseOf = (value: { readonly _tag: string }): string | undefined => {
  const release = kindOf(value._tag)?.releases[formOf(value) - 1]
  return release === firstRelease ? undefined : release
}

export { isAtLeast } from "../Version.js"
