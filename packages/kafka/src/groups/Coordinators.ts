/**
 * The consumer groups of one tenant on this node. Each is in the coordinator of the shard group that has its slot.
 */
import type { Ownership } from "@effectmq/cluster/ownership/Ownership"
import type { Shard } from "@effectmq/storage/Shard"
import { StorageError } from "@effectmq/storage/StorageError"
import { ErrorCode } from "../codec/ErrorCode.js"
import { type Answer, joinRefused, syncRefused } from "./core/GroupMessages.js"
import type { GroupCoordinator } from "./GroupCoordinator.js"
import type { Group } from "./Group.js"
import type { Written } from "./CoordinatorLog.js"

/** The part of one shard group. */
export interface HostedCoordinator {
  readonly coordinator: GroupCoordinator
  readonly ownership: Ownership
  readonly log?: Shard
  /**
   * Each function refuses one request that is waiting for a rebalance or a write. The functions are called when the shard group leaves this
   * node, because a closed coordinator would never answer those requests.
   */
  readonly waiting: Set<() => void>
}

const gone = "coordinatorNotAvailable"
const moved = new StorageError({ reason: "not-owner", message: "the group has moved to another node", isOutcomeUnknown: true })

const awaited = <Result>({ waiting }: HostedCoordinator, answer: Answer<Result>, refusal: NoInfer<Result>): Answer<Result> => {
  const once: Answer<Result> = (result) => {
    if (waiting.delete(refuse)) answer(result)
  }
  const refuse = () => once(refusal)
  waiting.add(refuse)
  return once
}

/** Begins a write that may be refused at once. In that case `done` is not called. */
const writing = <Problem>(
  host: HostedCoordinator,
  done: Written,
  write: (done: Written) => Problem | undefined
): Problem | undefined => {
  let problem: Problem | undefined
  const written = awaited<StorageError | undefined>(host, (error) => problem === undefined && done(error), moved)
  problem = write(written)
  if (problem !== undefined) written(undefined)
  return problem
}

export class Coordinators {
  constructor(
    private readonly hostOf: (groupId: string) => HostedCoordinator | undefined,
    private readonly hosts: () => ReadonlyArray<HostedCoordinator>,
    /** The log behind a partition of `offsetsView`, or an error code. */
    readonly logAt: (partition: number) => Shard | number = () => ErrorCode.unknownTopicOrPartition
  ) {}

  get size(): number {
    return this.hosts().reduce((sum, { coordinator }) => sum + coordinator.size, 0)
  }

  has(groupId: string): boolean {
    return this.hostOf(groupId) !== undefined
  }

  /** The ownership of each shard group that coordinates groups here. */
  ownerships(): ReadonlyArray<Ownership> {
    return this.hosts().map(({ ownership }) => ownership)
  }

  ownershipOf(groupId: string): Ownership | undefined {
    return this.hostOf(groupId)?.ownership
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

  readonly whenWritten: GroupCoordinator["whenWritten"] = (id, callback) => {
    const host = this.hostOf(id)
    return host === undefined ? callback() : host.coordinator.whenWritten(id, awaited<void>(host, callback, undefined))
  }

  readonly commit: GroupCoordinator["commit"] = (id, request, commits, done) => {
    const host = this.hostOf(id)
    return host === undefined ? gone : writing(host, done, (written) => host.coordinator.commit(id, request, commits, written))
  }

  readonly commitProblem: GroupCoordinator["commitProblem"] = (id, ...rest) =>
    this.has(id) ? this.of(id)?.commitProblem(id, ...rest) : gone

  /** Of a group that was looked up in this turn. */
  readonly storeOffsets: GroupCoordinator["storeOffsets"] = (id, commits, done) => {
    const host = this.hostOf(id)
    return host === undefined ? done(moved) : host.coordinator.storeOffsets(id, commits, awaited(host, done, moved))
  }

  readonly hasRoomFor: GroupCoordinator["hasRoomFor"] = (group, commits) =>
    this.of(group.classic.groupId)?.hasRoomFor(group, commits) === true

  readonly beginShareGroup: GroupCoordinator["beginShareGroup"] = (id) => this.of(id)?.beginShareGroup(id)

  readonly remove: GroupCoordinator["remove"] = (id, done) => {
    const host = this.hostOf(id)
    return host === undefined ? "groupIdNotFound" : writing(host, done, (written) => host.coordinator.remove(id, written))
  }

  /** Of a group that was looked up in this turn. */
  readonly removeOffsets: GroupCoordinator["removeOffsets"] = (group, places, done) => {
    const host = this.hostOf(group.classic.groupId)
    return host === undefined ? done(moved) : host.coordinator.removeOffsets(group, places, awaited(host, done, moved))
  }

  private of(groupId: string): GroupCoordinator | undefined {
    return this.hostOf(groupId)?.coordinator
  }
}
