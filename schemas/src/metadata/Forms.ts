/**
 * The form in which each kind of event and command is written. The number is stored and sent with the value, so it never changes.
 *
 * A kind that gains fields gains a form. A value is written in the lowest form that can express it, and a node refuses a form that it does
 * not know. A new form may therefore be used only once the operator has finished the upgrade.
 */
import { type Node, nodeVersion } from "./Node.js"

interface Kind {
  /** The lowest form that can express the value, from 1. */
  readonly formOf: (value: never) => number
  readonly formMax: number
}

const kind = <A>(formMax: number, formOf: (value: A) => number): Kind => ({ formOf, formMax })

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
const firstForms = ({ cleanup, settings }: TopicLike): number => (settings === undefined && cleanup !== "compact,delete" ? 1 : 2)
const newTopic = kind<TopicLike>(5, (topic) => {
  if ((topic.replicas ?? topic.assignment ?? topic.copies ?? topic.epochOffsets) !== undefined) return 5
  if (topic.leaderEpochs !== undefined) return 4
  const { engine = "file", formerEngines, owners } = topic
  return formerEngines === undefined && owners === undefined && (engine === "memory" || engine === "file") ? firstForms(topic) : 3
})
const changedTopic = kind<TopicLike>(5, (topic) => {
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
const acl = kind<AclLike>(5, (rule) => {
  const { action, keys, names, operation, prefix, validity, who } = rule
  if (validity !== undefined || who?.role !== undefined) return 5
  if (operation !== undefined || prefix !== undefined) return 4
  if (keys !== undefined) return 3
  return names === undefined && action !== "configure" ? 1 : 2
})
const tenant = kind<{ readonly defaultQueueType?: unknown }>(2, ({ defaultQueueType }) =>
  defaultQueueType === undefined ? 1 : 2
)
const deletedTenant = kind<{ readonly withContents?: unknown }>(2, ({ withContents }) => (withContents === undefined ? 1 : 2))
interface UserLike {
  readonly scram512?: unknown
  readonly role?: string | undefined
}
const user = kind<UserLike>(2, ({ role, scram512 }) => (role === undefined && scram512 === undefined ? 1 : 2))
interface AmqpLike {
  readonly kind: string
  readonly binders?: unknown
  readonly placement?: unknown
  readonly id?: unknown
}
const amqpForm = ({ binders, id, kind, placement }: AmqpLike): number =>
  id !== undefined ? 4 : (binders ?? placement) !== undefined ? 3 : kind === "operator-policy" ? 2 : 1
const amqpPut = kind<{ readonly definition: AmqpLike }>(4, ({ definition }) => amqpForm(definition))
const amqpChange = kind<{ readonly put: ReadonlyArray<AmqpLike> }>(4, ({ put }) => Math.max(1, ...put.map(amqpForm)))

const node = kind<Pick<Node, "storeId" | "rpcAddress" | "isStoreless">>(3, (one) =>
  one.isStoreless === undefined ? nodeVersion(one) : 3
)

/** Every other kind has only form 1. */
const kindByTag: { readonly [tag: string]: Kind | undefined } = {
  NodeRegistered: node,
  RegisterNode: node,
  TenantCreated: tenant,
  TenantConfigured: tenant,
  TenantDeleted: deletedTenant,
  CreateTenant: tenant,
  ConfigureTenant: tenant,
  UserPut: user,
  PutUser: user,
  AclPut: acl,
  PutAcl: acl,
  AmqpPut: amqpPut,
  ChangeAmqp: amqpChange,
  TopicCreated: newTopic,
  TopicConfigured: changedTopic,
  CreateTopic: newTopic,
  ConfigureTopic: changedTopic
}

const kindOf = (tag: string): Kind | undefined => (Object.hasOwn(kindByTag, tag) ? kindByTag[tag] : undefined)

export const formOf = (value: { readonly _tag: string }): number => kindOf(value._tag)?.formOf(value as never) ?? 1

export const isKnownForm = (tag: string, form: unknown): boolean =>
  Number.isInteger(form) && (form as number) >= 1 && (form as number) <= (kindOf(tag)?.formMax ?? 1)
