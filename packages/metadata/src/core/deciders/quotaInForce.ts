/**
 * A command carries the default quota of each kind of definition that it writes. The leader replaces it if the kind has a setting.
 */
import type { DefinitionQuota } from "@effectmq/schemas/metadata/Definition"
import { type ConfiguredLimits, limitInForce, settingByLimit } from "../ConfiguredLimits.js"

/** The kinds are given by name, so that a node does not load the schemas of features that it does not use. */
const limitByKind = new Map<string, keyof ConfiguredLimits>([
  ["role", "rolesMax"],
  ["role-grants", "granteesMax"],
  ["rule", "sqlRulesMax"],
  ["connector", "connectorsMax"],
  ["schema", "schemasMax"],
  ["schema-guid", "schemasMax"],
  ["subject", "schemasMax"],
  ["subject-config", "schemasMax"],
  ["schema-binding", "schemaBindingsMax"],
  ["access-key", "accessKeysMax"],
  ["sealed", "sealedDestinationsMax"],
  ["cluster-mirror", "mirrorsMax"],
  ["mirrored-topic", "mirroredTopicsMax"],
  ["rocketmq-group", "rocketMqGroupsMax"],
  ["amqp-labels", "amqpUserSettingsMax"],
  ["amqp-limits", "amqpUserSettingsMax"],
  ["amqp-parameter", "amqpParametersMax"]
])

/** A higher limit on the count raises the limit on the characters in proportion. */
export const quotaInForce = (
  quota: DefinitionQuota,
  configured: ConfiguredLimits | undefined
): DefinitionQuota & { readonly setting?: string } => {
  const limit = limitByKind.get(quota.kind)
  if (limit === undefined) return quota
  const countMax = limitInForce(limit, configured)
  const lengthMax = Math.floor(quota.lengthMax * Math.max(1, countMax / quota.countMax))
  return { kind: quota.kind, countMax, lengthMax, setting: settingByLimit[limit] }
}
