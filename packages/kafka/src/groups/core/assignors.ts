/**
 * The broker's assignors. Each gives every partition of a subscribed topic to a subscriber of that topic, and changes nothing when it is
 * run on its own result.
 *
 * | name    | for             | rule                                                                                             |
 * | ------- | --------------- | ------------------------------------------------------------------------------------------------ |
 * | uniform | consumer groups | no member has two more than another that could take one of them; as few as possible move          |
 * | range   | consumer groups | consecutive partitions of each topic, in the order of member names, so that topics are co-located |
 * | simple  | share groups    | every subscriber has a partition of each topic; with more members than partitions they share       |
 *
 * The work of each grows with the partitions plus the members' subscribed topics. Only `uniform`, where members subscribe differently, may
 * need more: it stops evening out when its steps are used up, and a later run on its result goes on from there.
 */
import { Pace, type Paced } from "./Pace.js"
import { type GroupTopic, type PartitionKey, partitionKey, topicIdOfKey } from "./PartitionKey.js"
import { type Assignee, Seat, type TopicKeys } from "./Seat.js"

/** A step is a look at one member. Below 0 after a run: the result is valid, but may be uneven. */
export interface AssignorBudget {
  stepsLeft: number
}

/** Sorted partitions for each member, in the order of the members. */
type Targets = ReadonlyArray<ReadonlyArray<PartitionKey>>

export interface Assignor {
  (members: ReadonlyArray<Assignee>, budget?: AssignorBudget): Targets
  /** The result does not depend on where it pauses. */
  inSteps(members: ReadonlyArray<Assignee>, budget: AssignorBudget, pace: Pace): Paced<Targets>
}

interface Subscribed {
  readonly topic: GroupTopic
  readonly seats: Array<Seat>
}

type TopicsById = ReadonlyMap<number, Subscribed>

/** Sorting a key, or looking at a member's load, costs this share of a unit. */
const lightUnits = 1 / 4

const assignor = (
  fill: (topicsById: TopicsById, pace: Pace, seats: ReadonlyArray<Seat>, budget: AssignorBudget) => Paced
): Assignor => {
  function* inSteps(members: ReadonlyArray<Assignee>, budget: AssignorBudget, pace: Pace): Paced<Targets> {
    const seats = members.map((member, index) => new Seat(member, index))
    const ordered = seats.toSorted((left, right) => (left.name < right.name ? -1 : 1))
    const topicsById = new Map<number, Subscribed>()
    for (const seat of ordered) {
      for (const topic of seat.member.topics) {
        const known = topicsById.get(topic.topicId)
        if (known === undefined) topicsById.set(topic.topicId, { topic, seats: [seat] })
        else known.seats.push(seat)
        if (pace.spend()) yield
      }
    }
    yield* fill(topicsById, pace, ordered, budget)
    const targets: Array<ReadonlyArray<PartitionKey>> = []
    for (const seat of seats) {
      targets.push(seat.target())
      if (pace.spend(seat.load * lightUnits)) yield
    }
    return targets
  }
  const atOnce = (members: ReadonlyArray<Assignee>, budget = { stepsLeft: Number.POSITIVE_INFINITY }) =>
    // A pace without a limit never pauses.
    inSteps(members, budget, new Pace()).next().value as Targets
  return Object.assign(atOnce, { inSteps })
}

/** The subscribers of a topic. Topics with the same ones share a pool. */
class Pool {
  /** Those that had the load `floor` at the last search, the first at the end. */
  private lowest: Array<Seat> = []
  private floor = 0

  constructor(
    readonly seats: ReadonlyArray<Seat>,
    private readonly budget: AssignorBudget
  ) {}

  /** Exact as long as no load has fallen since `reset`. */
  leastLoaded(): Seat {
    this.budget.stepsLeft--
    while (this.lowest.length > 0 && this.lowest[this.lowest.length - 1].load > this.floor) this.lowest.pop()
    if (this.lowest.length === 0) {
      this.budget.stepsLeft -= this.seats.length
      this.floor = this.seats.reduce((least, { load }) => Math.min(least, load), Number.POSITIVE_INFINITY)
      this.lowest = this.seats.filter(({ load }) => load === this.floor).reverse()
    }
    return this.lowest[this.lowest.length - 1]
  }

  reset(): void {
    this.lowest = []
  }
}

type PoolsByTopic = ReadonlyMap<number, Pool>

function* poolsOf(topicsById: TopicsById, budget: AssignorBudget, pace: Pace): Paced<PoolsByTopic> {
  const poolsByMembers = new Map<string, Pool>()
  const poolsByTopic = new Map<number, Pool>()
  for (const [topicId, { seats }] of topicsById) {
    const members = seats.map(({ index }) => index).join()
    const pool = poolsByMembers.get(members) ?? new Pool(seats, budget)
    poolsByMembers.set(members, pool)
    poolsByTopic.set(topicId, pool)
    if (pace.spend(1 + seats.length * lightUnits)) yield
  }
  return poolsByTopic
}

/** Moves one partition to the least loaded member that can take it, if that evens them out. No subscriber has less than `floor`. */
const unload = (giver: Seat, poolsByTopic: PoolsByTopic, floor: number): boolean => {
  let best: { readonly taker: Seat; readonly topic: TopicKeys } | undefined
  for (let topic = giver.first; topic !== undefined; topic = topic.next) {
    const taker = (poolsByTopic.get(topic.topicId) as Pool).leastLoaded()
    if (taker.load < (best?.taker.load ?? giver.load - 1)) best = { taker, topic }
    if (taker.load <= floor) break
  }
  best?.taker.give(giver.take(best.topic))
  return best !== undefined
}

/** Each pass goes from the highest load down. The last moves nothing, so its pools are exact. */
function* balance(poolsByTopic: PoolsByTopic, seats: ReadonlyArray<Seat>, budget: AssignorBudget, pace: Pace): Paced {
  const subscribers = seats.filter(({ member }) => member.topics.length > 0)
  const all = new Pool(subscribers, budget)
  const pools = new Set(poolsByTopic.values()).add(all)
  for (let hasMoved = subscribers.length > 0; hasMoved;) {
    hasMoved = false
    for (const pool of pools) pool.reset()
    const waiting = subscribers
      .toReversed()
      .sort((left, right) => left.load - right.load)
      .map((seat) => ({ seat, load: seat.load }))
    for (let givers: Array<Seat> = [], level = 0; givers.length + waiting.length > 0; level--) {
      if (givers.length === 0) level = waiting[waiting.length - 1].load
      if (level - all.leastLoaded().load < 2) break
      while (waiting.at(-1)?.load === level) givers.push((waiting.pop() as { readonly seat: Seat }).seat)
      const unloaded: Array<Seat> = []
      for (const giver of givers) {
        const { stepsLeft } = budget
        if (stepsLeft >= 0 && unload(giver, poolsByTopic, all.leastLoaded().load)) unloaded.push(giver)
        if (pace.spend(1 + (stepsLeft - budget.stepsLeft) * lightUnits)) yield
      }
      givers = unloaded
      if (budget.stepsLeft < 0) return
      hasMoved ||= givers.length > 0
    }
  }
}

export const uniform = assignor(function* (topicsById, pace, seats, budget) {
  const poolsByTopic = yield* poolsOf(topicsById, budget, pace)
  const taken = new Set<PartitionKey>()
  for (const seat of seats) {
    const { current, topics } = seat.member
    const endsByTopic = new Map<number, PartitionKey>()
    for (const { partitions, topicId } of current.length > 0 ? topics : []) {
      endsByTopic.set(topicId, partitionKey(topicId, partitions))
      if (pace.spend()) yield
    }
    for (const key of current) {
      if (pace.spend()) yield
      if (key >= (endsByTopic.get(topicIdOfKey(key)) ?? 0) || taken.has(key)) continue
      taken.add(key)
      seat.give(key)
    }
  }
  // Topics with few subscribers leave the least choice.
  const scarceFirst = [...topicsById.values()].sort((left, right) => left.seats.length - right.seats.length)
  for (const { seats: subscribers, topic } of scarceFirst) {
    const pool = poolsByTopic.get(topic.topicId) as Pool
    for (let index = 0; index < topic.partitions; index++) {
      const key = partitionKey(topic.topicId, index)
      const { stepsLeft } = budget
      if (!taken.has(key)) (stepsLeft < 0 ? subscribers[key % subscribers.length] : pool.leastLoaded()).give(key)
      if (pace.spend(1 + (stepsLeft - budget.stepsLeft) * lightUnits)) yield
    }
  }
  yield* balance(poolsByTopic, seats, budget, pace)
})

export const range = assignor(function* (topicsById, pace) {
  for (const { seats, topic } of topicsById.values()) {
    let index = 0
    seats.forEach((seat, at) => {
      const count = Math.floor(topic.partitions / seats.length) + Number(at < topic.partitions % seats.length)
      for (const end = index + count; index < end; index++) seat.give(partitionKey(topic.topicId, index))
    })
    if (pace.spend(topic.partitions + seats.length * lightUnits)) yield
  }
})

export const simple = assignor(function* (topicsById, pace) {
  for (const { seats, topic } of topicsById.values()) {
    for (let turn = 0; turn < Math.max(seats.length, topic.partitions); turn++) {
      // Each topic begins with another member, so that the remainders spread.
      seats[(turn + topic.topicId) % seats.length].give(partitionKey(topic.topicId, turn % topic.partitions))
      if (pace.spend()) yield
    }
  }
})

/** Those that a consumer may ask for. The first is the default. */
export const consumerAssignors: ReadonlyMap<string, Assignor> = new Map([
  ["uniform", uniform],
  ["range", range]
])
