/**
 * Finds the object of an audited change in the metadata before and after it. A kind of object that is not listed here shows no values, unless
 * the code that changes it gives them. That keeps the secrets of a new kind out of the record.
 */
import { aclOf, banKey, configsKey, type Image, topicOf, userOf } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { amqpLabels } from "@effectmq/schemas/metadata/AmqpLabels"
import { amqpLimits } from "@effectmq/schemas/metadata/AmqpLimits"
import type { BanKind } from "@effectmq/schemas/metadata/Ban"
import { clusterMirrors } from "@effectmq/schemas/metadata/ClusterMirror"
import type { Configs } from "@effectmq/schemas/metadata/Configs"
import type { DefinitionKind } from "@effectmq/schemas/metadata/Definition"
import { passwordPolicies, passwordPolicyName } from "@effectmq/schemas/metadata/PasswordPolicy"
import { schemaBindings, subjectConfigs } from "@effectmq/schemas/metadata/Registry"
import { rocketMqGroups } from "@effectmq/schemas/metadata/RocketMqGroup"
import { roles } from "@effectmq/schemas/metadata/Role"
import { rules } from "@effectmq/schemas/metadata/Rule"
import * as Struct from "effect/Struct"
import { type ChangedStates, hidden } from "./changedValues.js"

type Find = (image: Image, tenant: string, target: string) => unknown

const defined = <A>(image: Image, kind: DefinitionKind<A>, tenant: string, name: string): A | undefined =>
  Definitions.get(image, kind, tenant, name)?.value

const byKey = (pairs: Configs["values"] = []) => Object.fromEntries(pairs.map(({ key, value }) => [key, value]))

const configs =
  (kind: Configs["kind"]): Find =>
  (image, tenant, name) =>
    byKey(image.configsByKey.get(configsKey({ tenant, kind, name }))?.values)

/** By the start of the change's name. The first match counts. */
const finders: ReadonlyArray<readonly [RegExp, Find]> = [
  [
    /^user-(put|delete)/,
    (image, tenant, name) => {
      const user = userOf(image, tenant, name)
      const password = hidden(user?.passwordHash ?? (user?.scram ?? user?.scram512)?.salt)
      return user && { superuser: user.superuser, role: user.role, scram: (user.scram ?? user.scram512) !== undefined, password }
    }
  ],
  [/^acl-default/, (image, tenant) => image.tenantsById.get(tenant)?.aclDefault],
  [
    /^acl-(put|delete)/,
    (image, tenant, id) => {
      const rule = aclOf(image, tenant).get(id)
      return rule && Struct.omit(rule, ["tenant", "id"])
    }
  ],
  [
    /^ban-/,
    (image, tenant, target) => {
      const [kind, ...words] = target.split(" ")
      const ban = image.bansByKey.get(banKey({ tenant, kind: kind as BanKind, value: words.join(" ") }))
      return (
        ban && { reason: ban.reason || undefined, until: ban.untilMs === undefined ? "for ever" : new Date(ban.untilMs).toJSON() }
      )
    }
  ],
  [/^role-(put|delete)/, (image, tenant, name) => defined(image, roles, tenant, name)],
  [
    /^tenant-/,
    (image, _, name) => {
      const tenant = image.tenantsById.get(name)
      return tenant && Struct.omit(tenant, ["tenant", "createdAtMs"])
    }
  ],
  [/^config-/, (image, _, key) => image.configByKey.get(key)],
  [
    /^topic-(create|configure|delete)/,
    (image, tenant, name) => {
      const topic = topicOf(image, tenant, name)
      const fields = [
        "engine",
        "partitions",
        "retentionMs",
        "retentionBytes",
        "cleanup",
        "durability",
        "mqttFilter",
        "replicas"
      ] as const
      return topic && { ...Struct.pick(topic, fields), settings: byKey(topic.settings) }
    }
  ],
  [/^password-policy/, (image, tenant) => defined(image, passwordPolicies, tenant, passwordPolicyName)],
  [
    /^rule-/,
    (image, tenant, name) => {
      const rule = defined(image, rules, tenant, name)
      if (rule === undefined) return undefined
      // The SQL and the templates may contain secrets.
      const actions = rule.actions.map((action) => ({
        ...action,
        payload: hidden(action.payload),
        headers: hidden(action.headers)
      }))
      return { ...Struct.omit(rule, ["run", "startOffsets"]), sql: hidden(rule.sql), actions: { ...actions } }
    }
  ],
  [
    /^mirror-(put|delete)/,
    (image, tenant, name) => {
      const options = defined(image, clusterMirrors, tenant, name)?.options
      // `changedValues` masks the passwords by their names.
      return options && { ...options, tls: hidden(options.tls) }
    }
  ],
  [
    /^schema-configure/,
    (image, tenant, name) => defined(image, subjectConfigs, tenant, name === "the defaults" ? "tenant" : `subject/${name}`)
  ],
  [
    /^schema-(bind|unbind)/,
    (image, tenant, target) => {
      const binding = defined(image, schemaBindings, tenant, target.replace(" ", "/"))
      return binding && Struct.omit(binding, ["target", "name", "owner"])
    }
  ],
  [/^rocketmq-group-(put|delete)/, (image, tenant, name) => defined(image, rocketMqGroups, tenant, name)],
  [/^amqp-labels-/, (image, tenant) => defined(image, amqpLabels, tenant, "host")],
  [/^amqp-user-limits-/, (image, _, name) => defined(image, amqpLimits, defaultTenant, `user/${name}`)],
  [
    /^amqp-limits-/,
    (image, tenant) => ({
      ...defined(image, amqpLimits, tenant, "host"),
      connectionsMax: image.tenantsById.get(tenant)?.quota.connectionsMax
    })
  ],
  [/^group-configure/, configs("group")],
  [/^quota-set/, configs("quota")]
]

export const statesInMetadata = (
  images: { readonly before: Image; readonly after: Image },
  { change, target, tenant }: { readonly tenant: string; readonly change: string; readonly target: string }
): ChangedStates | undefined => {
  const find = finders.find(([pattern]) => pattern.test(change))?.[1]
  return find && { before: find(images.before, tenant, target), after: find(images.after, tenant, target) }
}
