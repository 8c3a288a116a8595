/**
 * The consumer groups of one tenant on this node. Each is in the coordinator of the shard group that has its slot.
 */
import { type Answer, joinRefused, syncRefused } from "../groups/core/GroupMessages.js"
import type { Group, GroupCoordinator } from "../groups/GroupCoordinator.js"

/** The part of one shard group. */
export interface HostedCoordinator {
  readonly coordinator: GroupCoordinator
  /** Refusals for the members that wait in a rebalance, to be sent if the shard group leaves. */
  readonly waiting: Set<() => void>
}

const gone = "coordinatorNotAvailable"

const awaited = <Result>({ waiting }: HostedCoordinator, answer: Answer<Result>, refusal: NoInfer<Result>): Answer<Result> => {
  const once: Answer<Result> = (result) => {
    if (waiting.delete(refuse)) answer(result)
  }
  const refuse = () => once(refusal)
  waiting.add(refuse)
  return once
}

export class Coordinators {
  constructor(
    private readonly hostOf: (groupId: string) => HostedCoordinator | undefined,
    private readonly hosts: () => ReadonlyArray<HostedCoordinator>
  ) {}

  get size(): number {
    return this.hosts().reduce((sum, { coordinator }) => sum + coordinator.size, 0)
  }

  has(groupId: string): boolean {
    return this.hostOf(groupId) !== undefined
  }

  *groups(): IterableIterator<Group> {
    for (const { coordinator } of this.hosts()) yield* coordinator.groups()
  }

  readonly group: GroupCoordinator["group"] = (id) => this.of(id)?.group(id)

  readonly join: GroupCoordinator["join"] = (id, request, answer) => {
    const host = this.hostOf(id)
    const refusal = joinRefused(gone, request.memberId)
    return host === undefined ? answer(refusal) : host.coordinator.join(id, request, awaited(host, answer, refusal))
  }

  readonly sync: GroupCoordinator["sync"] = (id, request, answer) => {
    const host = this.hostOf(id)
    return host === undefined
      ? answer(syncRefused(gone))
      : host.coordinator.sync(id, request, awaited(host, answer, syncRefused(gone)))
  }

  readonly heartbeat: GroupCoordinator["heartbeat"] = (id, request) => (this.has(id) ? this.of(id)?.heartbeat(id, request) : gone)

  readonly modernHeartbeat: GroupCoordinator["modernHeartbeat"] = (id, request, answer) => {
    const host = this.hostOf(id)
    const refusal = { error: gone, message: "the group has moved to another node" } as const
    return host === undefined ? answer(refusal) : host.coordinator.modernHeartbeat(id, request, awaited(host, answer, refusal))
  }

  readonly leave: GroupCoordinator["leave"] = (id, members) => this.of(id)?.leave(id, members) ?? members.map(() => gone)

  readonly abandon: GroupCoordinator["abandon"] = (id, memberId) => this.of(id)?.abandon(id, memberId)

  readonly whenWritten: GroupCoordinator["whenWritten"] = (id, callback) =>
    this.has(id) ? this.of(id)?.whenWritten(id, callback) : callback()

  readonly commit: GroupCoordinator["commit"] = (id, ...rest) => (this.has(id) ? this.of(id)?.commit(id, ...rest) : gone)

  readonly commitProblem: GroupCoordinator["commitProblem"] = (id, ...rest) =>
    this.has(id) ? this.of(id)?.commitProblem(id, ...rest) : gone

  /** Of a group that was looked up in this turn. */
  readonly storeOffsets: GroupCoordinator["storeOffsets"] = (id, ...rest) => this.of(id)?.storeOffsets(id, ...rest)

  readonly hasRoomFor: GroupCoordinator["hasRoomFor"] = (group, commits) =>
    this.of(group.classic.groupId)?.hasRoomFor(group, commits) === true

  readonly beginShareGroup: GroupCoordinator["beginShareGroup"] = (id) => this.of(id)?.beginShareGroup(id)

  readonly remove: GroupCoordinator["remove"] = (id, done) => (this.has(id) ? this.of(id)?.remove(id, done) : "groupIdNotFound")

  /** Of a group that was looked up in this turn. */
  readonly removeOffsets: GroupCoordinator["removeOffsets"] = (group, places, done) =>
    this.of(group.classic.groupId)?.removeOffsets(group, places, done)

  private of(groupId: string): GroupCoordinator | undefined {
    return this.hostOf(groupId)?.coordinator
  }
}
