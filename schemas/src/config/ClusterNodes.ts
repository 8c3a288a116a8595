/**
 * The texts of `cluster.nodes`: `id@host:port`, and the `host:port` in them. And the roles that a node has among them.
 */
import { NodeRole } from "../metadata/Node.js"
import type { Member } from "../raft/Membership.js"

const form = /^([1-9]\d{0,9})@([^@\s]+):(\d{1,5})$/
const addressForm = /^(?:\[[^\]\s]+\]|[^:@\s[\]]+):(\d{1,5})$/

/** Whether a node can be called there. */
export const isNodeAddress = (text: string): boolean => {
  const port = Number(addressForm.exec(text)?.[1] ?? 0)
  return port >= 1 && port <= 65535
}

/** undefined where the text is none. */
export const memberOfText = (text: string): Member | undefined => {
  const [, id, host, port] = form.exec(text) ?? []
  if (id === undefined || host === undefined || port === undefined) return undefined
  const nodeId = Number(id)
  return nodeId <= 2147483647 && Number(port) >= 1 && Number(port) <= 65535 ? { nodeId, address: `${host}:${port}` } : undefined
}

interface RoleSettings {
  readonly "node.roles": ReadonlyArray<NodeRole>
  readonly "cluster.observer": boolean
}

/** Each once. An observer has no role `meta`. */
export const rolesOf = (settings: RoleSettings): ReadonlyArray<NodeRole> =>
  NodeRole.literals.filter((role) => settings["node.roles"].includes(role) && !(role === "meta" && settings["cluster.observer"]))

export const isObserver = (settings: RoleSettings): boolean => !rolesOf(settings).includes("meta")

/** Whether `node.roles` leaves some to other nodes. */
export const hasSomeRoles = (settings: RoleSettings): boolean =>
  NodeRole.literals.some((role) => !settings["node.roles"].includes(role))

/** Of settings that were checked. */
export const membersOf = (texts: ReadonlyArray<string>): ReadonlyArray<Member> =>
  texts.flatMap((text) => memberOfText(text) ?? []).sort((left, right) => left.nodeId - right.nodeId)
