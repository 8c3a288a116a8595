/**
 * Who may use a group: who may subscribe to `$groups/<group>`. Rules for topics do not speak of it, since `#` does not match what begins
 * with `$`: where everything is denied that no rule allows, a rule has to name the groups too.
 */
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Client } from "../sessions/Session.js"
import { describeRuling, quietly, mayManage } from "./rights.js"

export const mayUseGroup = ({ permissions }: Client, groupId: string): boolean => permissions.subscribe(`$groups/${groupId}`)

type GroupOperation = "describe" | "delete" | "describe-configs"

/** A rule for that operation decides; without one, a client may that has the group by another rule than an ACL. */
export const mayDoWithGroup = (client: Client, operation: GroupOperation, groupId: string): boolean => {
  const name = `$groups/${groupId}`
  const { permissions } = client
  const ruling = operation === "describe" ? describeRuling(client, name) : permissions.operation?.(operation, name)
  if (ruling !== undefined) return ruling
  if (operation === "describe-configs" && permissions.operation?.("alter-configs", name) === true) return true
  return mayUseGroup(client, groupId) && permissions.grantsByAction?.("subscribe", name) !== false
}

/** Why a request about a group is refused here; undefined: it is answered. */
export const groupProblem = (client: Client, groupId: string, operation?: GroupOperation): number | undefined => {
  const isAllowed = operation === undefined ? mayUseGroup(client, groupId) : mayDoWithGroup(client, operation, groupId)
  if (!isAllowed) return ErrorCode.groupAuthorizationFailed
  return client.coordinates(groupId) ? undefined : ErrorCode.notCoordinator
}

/** The bits of what this client may do with the group. */
export const groupOperationsOf = (client: Client, groupId: string): number => {
  const looking = quietly(client)
  const may = (operation: GroupOperation, bit: number) => (mayDoWithGroup(looking, operation, groupId) ? 1 << bit : 0)
  const mayAlter = mayManage(client, "alter-configs", `$groups/${groupId}`)
  return (
    (mayUseGroup(looking, groupId) ? 1 << 3 : 0) |
    may("delete", 6) |
    may("describe", 8) |
    may("describe-configs", 10) |
    (mayAlter ? 1 << 11 : 0)
  )
}
