/**
 * A classic group as others see it: a member that has joined, and the log.
 */
import type { JoinResult } from "./GroupMessages.js"
import { type Member, metadataOf, type GroupMembers } from "./GroupMembers.js"
import type { StoredGroup } from "./GroupRecords.js"

interface Seen {
  readonly generation: number
  readonly members: GroupMembers
  readonly protocolName: string | undefined
  readonly protocolType: string | undefined
}

/** Only the leader is told who else is there. */
export const joinResultFor = ({ generation, members, protocolName, protocolType }: Seen, { memberId }: Member): JoinResult => {
  const all = members.leaderId === memberId ? [...members.all()] : []
  return {
    error: undefined,
    memberId,
    generation,
    protocolType,
    protocolName,
    leaderId: members.leaderId ?? "",
    skipAssignment: false,
    members: all.map((member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      metadata: metadataOf(member, protocolName)
    }))
  }
}

/** `assignments`: those that count when this is stored; else those of now. */
export const storedGroupOf = (
  { generation, members, protocolName, protocolType }: Seen,
  assignments?: ReadonlyMap<string, Buffer>
): StoredGroup => ({
  protocolType: protocolType ?? "",
  generation,
  protocolName,
  leaderId: members.size === 0 ? undefined : members.leaderId,
  members: [...members.all()].map((member) => ({
    memberId: member.memberId,
    instanceId: member.instanceId,
    clientId: member.clientId,
    clientHost: member.clientHost,
    rebalanceTimeoutMs: member.rebalanceTimeoutMs,
    sessionTimeoutMs: member.sessionTimeoutMs,
    metadata: metadataOf(member, protocolName),
    assignment: assignments?.get(member.memberId) ?? member.assignment
  }))
})
