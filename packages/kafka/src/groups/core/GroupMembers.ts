/**
 * Who is in a classic group: its members, who of them leads, and which protocols all of them know.
 */
import { LazyMap } from "../../LazyCollections.js"
import { type Answer, type JoinResult, type MemberProtocol, noBytes, type SyncResult } from "./GroupMessages.js"

export interface Member {
  memberId: string
  readonly instanceId: string | undefined
  clientId: string
  clientHost: string
  sessionTimeoutMs: number
  rebalanceTimeoutMs: number
  /** The ones it likes most first. */
  protocols: ReadonlyArray<MemberProtocol>
  assignment: Buffer
  /** Has joined and waits for the others. */
  joining: Answer<JoinResult> | undefined
  /** Waits for what the leader assigns it. */
  syncing: Answer<SyncResult> | undefined
  /** Has not been in a generation yet: nobody hears whether it is still there. */
  isNew: boolean
  /** When it is taken for gone. */
  expiresMs: number
}

const sameProtocols = (a: ReadonlyArray<MemberProtocol>, b: ReadonlyArray<MemberProtocol>): boolean =>
  a.length === b.length && a.every(({ name, metadata }, at) => b[at]?.name === name && b[at]?.metadata.equals(metadata))

export const offersTheSame = (member: Member, protocols: ReadonlyArray<MemberProtocol>): boolean =>
  sameProtocols(member.protocols, protocols)

export const metadataOf = (member: Member, protocolName: string | undefined): Buffer =>
  member.protocols.find(({ name }) => name === protocolName)?.metadata ?? noBytes

export class GroupMembers {
  private readonly membersById = new LazyMap<string, Member>()
  private readonly idsByInstance = new LazyMap<string, string>()
  /** How many members know a protocol. */
  private readonly countsByProtocol = new LazyMap<string, number>()
  /** Members that have joined and wait. */
  joiningCount = 0
  leaderId: string | undefined

  get size(): number {
    return this.membersById.size
  }

  all(): IterableIterator<Member> {
    return this.membersById.values()
  }

  get(memberId: string): Member | undefined {
    return this.membersById.get(memberId)
  }

  /** The member that a static member's name stands for now. */
  ofInstance(instanceId: string): Member | undefined {
    const memberId = this.idsByInstance.get(instanceId)
    return memberId === undefined ? undefined : this.membersById.get(memberId)
  }

  add(member: Member): void {
    this.membersById.set(member.memberId, member)
    if (member.instanceId !== undefined) this.idsByInstance.set(member.instanceId, member.memberId)
    this.count(member.protocols, 1)
    if (member.joining !== undefined) this.joiningCount++
    this.leaderId ??= member.memberId
  }

  remove(member: Member): void {
    if (!this.membersById.delete(member.memberId)) return
    if (member.instanceId !== undefined && this.idsByInstance.get(member.instanceId) === member.memberId) {
      this.idsByInstance.delete(member.instanceId)
    }
    this.count(member.protocols, -1)
    if (member.joining !== undefined) this.joiningCount--
    if (this.leaderId === member.memberId) this.leaderId = this.membersById.keys().next().value
  }

  /** A static member came back under another id: it keeps its place, its assignment and its part as leader. */
  rename(member: Member, memberId: string): void {
    const leads = this.leaderId === member.memberId
    this.membersById.delete(member.memberId)
    member.memberId = memberId
    this.membersById.set(memberId, member)
    if (member.instanceId !== undefined) this.idsByInstance.set(member.instanceId, memberId)
    if (leads) this.leaderId = memberId
  }

  offer(member: Member, protocols: ReadonlyArray<MemberProtocol>): void {
    this.count(member.protocols, -1)
    member.protocols = protocols
    this.count(protocols, 1)
  }

  /** Who waits as joining; undefined: nobody any more. The answer is who waited before. */
  setJoining(member: Member, answer: Answer<JoinResult> | undefined): Answer<JoinResult> | undefined {
    const before = member.joining
    this.joiningCount += Number(answer !== undefined) - Number(before !== undefined)
    member.joining = answer
    return before
  }

  /** Whether one of the protocols is known to all members. */
  shareOneOf(protocols: ReadonlyArray<MemberProtocol>): boolean {
    return this.size === 0 || protocols.some(({ name }) => this.countsByProtocol.get(name) === this.size)
  }

  /** The protocol that most members like best, of those that all know. */
  selectProtocol(): string | undefined {
    const votes = new Map<string, number>()
    for (const { protocols } of this.membersById.values()) {
      const choice = protocols.find(({ name }) => this.countsByProtocol.get(name) === this.size)?.name
      if (choice !== undefined) votes.set(choice, (votes.get(choice) ?? 0) + 1)
    }
    let selected: string | undefined
    for (const [name, count] of votes) if (selected === undefined || count > (votes.get(selected) ?? 0)) selected = name
    return selected
  }

  /** Somebody who has joined leads; false where nobody has. */
  electJoined(): boolean {
    const leader = this.leaderId === undefined ? undefined : this.membersById.get(this.leaderId)
    if (leader?.joining !== undefined) return true
    for (const member of this.membersById.values()) {
      if (member.joining === undefined) continue
      this.leaderId = member.memberId
      return true
    }
    return false
  }

  rebalanceTimeoutMs(): number {
    let longest = 0
    for (const member of this.membersById.values()) longest = Math.max(longest, member.rebalanceTimeoutMs)
    return longest
  }

  private count(protocols: ReadonlyArray<MemberProtocol>, by: number): void {
    for (const name of new Set(protocols.map((protocol) => protocol.name))) {
      const count = (this.countsByProtocol.get(name) ?? 0) + by
      if (count === 0) this.countsByProtocol.delete(name)
      else this.countsByProtocol.set(name, count)
    }
  }
}
