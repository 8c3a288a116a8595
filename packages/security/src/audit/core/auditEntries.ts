/**
 * Events of security and commands of the metadata as audit entries. Values are named only where they cannot be secret, so a command or a
 * definition that is added later shows its name and nothing else.
 */
import { savedUsage } from "@effectmq/schemas/metadata/TenantUsage"
import type { AuditChainName } from "@effectmq/schemas/admin/Audit"
import { changedValueText } from "@effectmq/schemas/admin/changedValueText"
import { storedSignIns } from "@effectmq/schemas/metadata/StoredSignIn"
import { amqpDefinitionKey } from "@effectmq/schemas/metadata/AmqpDefinition"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import type { AuditEvent } from "../../Audit.js"
import type { TrailEntry } from "../AuditTrail.js"
import { stoppedNodes } from "@effectmq/schemas/metadata/NodeAdmission"

type Change = Pick<TrailEntry, "action" | "detail" | "target">

export const entryOfEvent = (event: AuditEvent): readonly [AuditChainName, TrailEntry] => {
  const { kind } = event
  if (kind === "admin-change") {
    const { by, change: action, target, tenant, values = [] } = event
    const detail = [event.detail ?? [], values.map(changedValueText)].flat().join("; ") || undefined
    return ["changes", { kind, tenant, by, action, target, detail }]
  }
  // Clients cause these.
  if (kind === "ban-made") return ["access", { kind, tenant: event.tenant, target: event.ban, detail: event.reason }]
  const { address, clientId, tenant, user: by } = event.subject
  const who = { kind, tenant, by, clientId, address }
  if (kind !== "denied") return ["access", { ...who, target: "ban" in event ? event.ban : undefined, detail: event.reason }]
  return ["access", { ...who, action: event.action, target: event.target, detail: event.ruleId && `rule ${event.ruleId}` }]
}

/** What nodes do among themselves all the time. */
const housekeeping: ReadonlySet<string> = new Set([
  "CreateCluster",
  "RegisterNode",
  "FenceNode",
  "UnfenceNode",
  "ChangeGroups",
  "PlaceTopic"
])

const withPlainValues: ReadonlySet<string> = new Set([
  "CreateTenant",
  "ConfigureTenant",
  "CreateTopic",
  "ConfigureTopic",
  "MovePartition",
  "PutAcl",
  "SetAclDefault",
  "PutBan",
  "DeleteBan",
  "SetConfig",
  "ChangeConfigs"
])

export const changesOf = (command: MetadataCommand): ReadonlyArray<Change> => {
  if (housekeeping.has(command._tag)) return []
  if (command._tag === "ChangeAmqp") {
    return [
      ...command.put.map((one) => ({ action: "PutAmqp", target: amqpDefinitionKey(one) })),
      ...command.deleted.map((target) => ({ action: "DeleteAmqp", target }))
    ]
  }
  if (command._tag === "ChangeDefinitions") {
    return command.writes
      .filter(({ kind }) => kind !== stoppedNodes.kind && kind !== savedUsage.kind && kind !== storedSignIns.kind)
      .map(({ kind, name, value }) => ({
        action: value === null ? "DeleteDefinition" : "PutDefinition",
        target: `${kind}/${name}`
      }))
  }
  const fields = command as Record<string, unknown>
  const { _tag, atMs, commandId, expected, preconditions, placement, id, key, name, tenant, ...rest } = fields
  if (command._tag.endsWith("Topic") && isReservedTopic(String(name))) return []
  // The id only guards the change, and is not one of the changed values.
  if (command._tag === "ConfigureTopic") rest["topicId"] = undefined
  const values =
    command._tag === "PutUser" ? { superuser: command.superuser, role: command.role } : withPlainValues.has(command._tag) && rest
  const target = name ?? id ?? key ?? rest["nodeId"] ?? tenant
  return [
    {
      action: command._tag,
      target: target === undefined ? undefined : String(target),
      detail: values ? JSON.stringify(values) : undefined
    }
  ]
}
