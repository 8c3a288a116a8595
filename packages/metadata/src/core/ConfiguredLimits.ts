/**
 * The limits of the metadata that an operator can change. Only the leader checks a limit, and the other nodes apply its events, so nodes
 * with different settings cannot diverge.
 */
import type { KeyName } from "@effectmq/schemas/config/Settings"
import { limits } from "./limits.js"

export interface ConfiguredLimits {
  readonly usersMax?: number
  readonly aclRulesPerTenantMax: number
  readonly amqpDefinitionsMax: number
  readonly tenantsMax?: number
  readonly topicsMax?: number
  readonly bansMax?: number
  readonly configsMax?: number
  /** This limit is for the whole cluster. One tenant may have half as many. */
  readonly definitionsMax?: number
  /** This limit is for the whole cluster too. */
  readonly definitionsLengthMax?: number
  readonly granteesMax?: number
  readonly rolesMax?: number
  readonly sqlRulesMax?: number
  readonly connectorsMax?: number
  readonly schemasMax?: number
  readonly schemaBindingsMax?: number
  readonly accessKeysMax?: number
  readonly sealedDestinationsMax?: number
  readonly mirrorsMax?: number
  readonly mirroredTopicsMax?: number
  readonly rocketMqGroupsMax?: number
  readonly amqpUserSettingsMax?: number
  readonly amqpParametersMax?: number
  readonly deletedTopicsMax?: number
  readonly partitionsPerTopicMax?: number
  readonly groupsMax?: number
  readonly dedicatedGroupsPerNodeMax?: number
}

/** A refusal names the setting of its limit. */
export const settingByLimit: Readonly<Record<keyof ConfiguredLimits, KeyName>> = {
  tenantsMax: "limits.tenantsMax",
  usersMax: "limits.tenant.usersMax",
  aclRulesPerTenantMax: "limits.tenant.aclRulesMax",
  amqpDefinitionsMax: "limits.tenant.amqpDefinitionsMax",
  topicsMax: "limits.tenant.topicsMax",
  bansMax: "limits.tenant.bansMax",
  configsMax: "limits.tenant.kafkaConfigsMax",
  definitionsMax: "limits.tenant.definitionsMax",
  definitionsLengthMax: "limits.tenant.definitionsLengthMax",
  granteesMax: "limits.tenant.granteesMax",
  rolesMax: "limits.tenant.rolesMax",
  sqlRulesMax: "limits.tenant.sqlRulesMax",
  connectorsMax: "limits.tenant.connectorsMax",
  schemasMax: "limits.tenant.schemasMax",
  schemaBindingsMax: "limits.tenant.schemaBindingsMax",
  accessKeysMax: "limits.tenant.accessKeysMax",
  sealedDestinationsMax: "limits.tenant.sealedDestinationsMax",
  mirrorsMax: "limits.tenant.mirrorsMax",
  mirroredTopicsMax: "limits.tenant.mirroredTopicsMax",
  rocketMqGroupsMax: "limits.tenant.rocketMqGroupsMax",
  amqpUserSettingsMax: "limits.amqpUserSettingsMax",
  amqpParametersMax: "limits.amqpParametersMax",
  deletedTopicsMax: "limits.deletedTopicsMax",
  partitionsPerTopicMax: "limits.partitionsPerTopicMax",
  groupsMax: "limits.shardGroupsMax",
  dedicatedGroupsPerNodeMax: "limits.dedicatedGroupsPerNodeMax"
}

export const limitInForce = (name: keyof ConfiguredLimits, configured: ConfiguredLimits = limits): number =>
  configured[name] ?? limits[name]
