/**
 * One computation of a group's targets. It works on a snapshot of the members, so the group may change between its steps.
 */
import { limits } from "../../limits.js"
import type { Assignor } from "./assignors.js"
import type { GroupState, Subscription } from "./GroupState.js"
import { Pace, type Paced } from "./Pace.js"
import { type GroupTopic, type GroupTopics, type PartitionKey, topicIdOfKey } from "./PartitionKey.js"

export type TopicsByName = ReadonlyMap<string, GroupTopic | undefined>

interface Member {
  readonly memberId: string
  readonly subscription: Subscription
  readonly current: ReadonlyArray<PartitionKey>
  readonly topics: Array<GroupTopic>
  target: ReadonlyArray<PartitionKey>
}

export interface RunOptions {
  readonly assignor: Assignor
  /** The group epoch of the snapshot. */
  readonly epoch: number
  /** False if no member has changed since the last targets, as after a restart. */
  readonly isRebalance: boolean
  readonly partitionsMax: number
  /** If the subscribed topics are still these, the targets are up to date. */
  readonly assignedTopics: TopicsByName | undefined
}

/** `uneven`: the targets are valid, and another run would improve them. */
export type RunOutcome = "unchanged" | "tooManyPartitions" | "uneven" | "assigned"

/** Work units, as of a connection's budget, for each partition and each topic of a member. */
const entryUnits = 4
const stepsPerUnit = 16

const partitionsIn = (topics: Iterable<GroupTopic | undefined>): number => {
  let sum = 0
  for (const topic of topics) sum += topic?.partitions ?? 0
  return sum
}

export const isSameTopic = (left: GroupTopic | undefined, right: GroupTopic | undefined): boolean =>
  left?.topicId === right?.topicId && left?.partitions === right?.partitions

/** Whether `all` has each of `some`, in the same order. */
const isSubsequence = (some: ReadonlyArray<string>, all: ReadonlyArray<string>): boolean => {
  if (some === all) return true
  let found = 0
  for (const name of all) if (name === some[found]) found++
  return found === some.length
}

export class AssignmentRun {
  /** undefined until the run has ended. */
  outcome: RunOutcome | undefined = undefined
  readonly topicsByName = new Map<string, GroupTopic | undefined>()
  /** The tenant's topics when the run began. */
  readonly list: ReadonlyArray<GroupTopic>
  /** The cost of the whole run, in the units of a connection's budget. */
  workUnits = 0
  /** The members of the snapshot that are still in the group, by their present id. */
  private readonly membersById = new Map<string, Member>()
  private isWithinLimit = false
  private readonly pace = new Pace()
  private readonly job: Paced<RunOutcome>

  constructor(
    private readonly state: GroupState,
    private readonly topics: GroupTopics,
    readonly options: RunOptions
  ) {
    this.list = topics.list()
    for (const [memberId, subscription] of state.subscriptionsById) {
      const current = state.assignmentOf(memberId).target
      this.membersById.set(memberId, { memberId, subscription, current, topics: [], target: current })
    }
    this.job = this.compute([...this.membersById.values()])
  }

  /** The first step is long enough to end the run of a small group. A group that cannot be small does not spend it. */
  begin(): void {
    let names = 0
    for (const { subscription } of this.membersById.values())
      names += subscription.topicNames.length + subscription.matchedNames.length
    this.step(names > limits.assignmentFirstStepUnits ? 0 : limits.assignmentFirstStepUnits)
    // A member that takes the group over its limit must be told so in the answer to this heartbeat.
    if (this.outcome !== undefined || !this.options.isRebalance) return
    if ((this.topics.partitionCount ?? partitionsIn(this.list)) > this.options.partitionsMax)
      while (this.outcome === undefined && !this.isWithinLimit) this.step()
  }

  step(units: number = limits.assignmentStepUnits): void {
    this.pace.unitsLeft = units
    const result = this.job.next()
    if (result.done === true) this.outcome = result.value
  }

  /** A static member has returned under another id. */
  rename(formerId: string, memberId: string): void {
    const member = this.membersById.get(formerId)
    if (member !== undefined) this.membersById.set(memberId, member)
  }

  forget(memberId: string): void {
    this.membersById.delete(memberId)
  }

  /** The member that reads the most partitions. undefined if the group has changed so that it may no longer be the cause. */
  largestReader(): string | undefined {
    let [largestId, most] = [undefined as string | undefined, 0]
    for (const [memberId, { topics }] of this.membersById) {
      const partitions = partitionsIn(topics)
      if (partitions >= most) [largestId, most] = [memberId, partitions]
    }
    return this.state.epochs?.epoch === this.options.epoch ? largestId : undefined
  }

  /** The targets of the members that remain. A member gets no topic that has left its subscription since the snapshot. */
  *targets(): Generator<readonly [memberId: string, target: ReadonlyArray<PartitionKey>]> {
    for (const [memberId, { subscription, target }] of this.membersById) {
      const { matchedNames, topicNames } = this.state.subscriptionsById.get(memberId) as Subscription
      if (isSubsequence(subscription.topicNames, topicNames) && isSubsequence(subscription.matchedNames, matchedNames)) {
        yield [memberId, target]
        continue
      }
      const topicIds = new Set([...topicNames, ...matchedNames].map((name) => this.topicsByName.get(name)?.topicId))
      yield [memberId, target.filter((key) => topicIds.has(topicIdOfKey(key)))]
    }
  }

  private *compute(members: ReadonlyArray<Member>): Paced<RunOutcome> {
    const { assignor, isRebalance, partitionsMax } = this.options
    if (yield* this.areTopicsAsAssigned()) return "unchanged"
    for (const member of members) yield* this.findTopics(member)
    const partitions = partitionsIn(this.topicsByName.values())
    const entries = members.reduce((sum, { topics }) => sum + topics.length, this.topicsByName.size)
    this.workUnits = entryUnits * entries
    // A restart is no rebalance: the group keeps the partitions that it has, even if the limit has been lowered since.
    if (partitions > partitionsMax && (isRebalance || partitions > (yield* this.countTargeted(members))))
      return "tooManyPartitions"
    this.isWithinLimit = true
    // A run makes progress only with more steps than the members have topics.
    const stepsMax = Math.max(limits.assignorStepsMax, 4 * entries)
    const budget = { stepsLeft: stepsMax }
    const assignees = members.map(({ current, memberId, subscription: { instanceId }, topics }) => {
      return { memberId, instanceId, topics, current }
    })
    const targets = yield* assignor.inSteps(assignees, budget, this.pace)
    for (const [at, member] of members.entries()) member.target = targets[at]
    this.workUnits += entryUnits * partitions + Math.ceil((stepsMax - budget.stepsLeft) / stepsPerUnit)
    return budget.stepsLeft < 0 ? "uneven" : "assigned"
  }

  /** The members of a share group can have the same partition, which counts once. */
  private *countTargeted(members: ReadonlyArray<Member>): Paced<number> {
    const keys = new Set<PartitionKey>()
    for (const { current } of members) {
      for (const key of current) {
        keys.add(key)
        if (this.pace.spend()) yield
      }
    }
    return keys.size
  }

  private *areTopicsAsAssigned(): Paced<boolean> {
    const { assignedTopics } = this.options
    for (const [name, before] of assignedTopics ?? []) {
      if (!isSameTopic(before, this.topics.get(name))) return false
      if (this.pace.spend()) yield
    }
    return assignedTopics !== undefined
  }

  /** Each name is looked up once in a run, so all members see the same topic even if it changes between steps. */
  private *findTopics({ subscription: { matchedNames, topicNames }, topics }: Member): Paced {
    const hasBoth = topicNames.length > 0 && matchedNames.length > 0
    const names = hasBoth ? new Set([...topicNames, ...matchedNames]) : topicNames.length > 0 ? topicNames : matchedNames
    for (const name of names) {
      let topic = this.topicsByName.get(name)
      if (topic === undefined && !this.topicsByName.has(name)) {
        topic = this.topics.get(name)
        this.topicsByName.set(name, topic)
      }
      if (topic !== undefined) topics.push(topic)
      if (this.pace.spend()) yield
    }
  }
}
