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
import { type GroupTopic, type PartitionKey, partitionKey, sortedKeys, topicIdOfKey } from "./PartitionKey.js"

export interface Assignee {
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly topics: ReadonlyArray<GroupTopic>
  /** Its last target. */
  readonly current: ReadonlyArray<PartitionKey>
}

/** A step is a look at one member. Below 0 after a run: the result is valid, but may be uneven. */
export interface AssignorBudget {
  stepsLeft: number
}

/** Sorted partitions for each member, in the order of the members. */
export type Assignor = (members: ReadonlyArray<Assignee>, budget?: AssignorBudget) => ReadonlyArray<ReadonlyArray<PartitionKey>>

interface Seat {
  readonly member: Assignee
  readonly index: number
  load: number
  readonly keysByTopic: Map<number, Array<PartitionKey>>
}

interface Subscribed {
  readonly topic: GroupTopic
  readonly seats: Array<Seat>
}

/** Static members come first, and keep their place when they return under another id. */
const nameOf = ({ member }: Seat): string => (member.instanceId === undefined ? `1${member.memberId}` : `0${member.instanceId}`)

const assignor =
  (fill: (topicsById: ReadonlyMap<number, Subscribed>, seats: ReadonlyArray<Seat>, budget: AssignorBudget) => void): Assignor =>
  (members, budget = { stepsLeft: Number.POSITIVE_INFINITY }) => {
    const seats = members.map((member, index): Seat => ({ member, index, load: 0, keysByTopic: new Map() }))
    const ordered = seats.toSorted((left, right) => (nameOf(left) < nameOf(right) ? -1 : 1))
    const topicsById = new Map<number, Subscribed>()
    for (const seat of ordered) {
      for (const topic of seat.member.topics) {
        const known = topicsById.get(topic.topicId)
        if (known === undefined) topicsById.set(topic.topicId, { topic, seats: [seat] })
        else known.seats.push(seat)
      }
    }
    fill(topicsById, ordered, budget)
    return seats.map(({ keysByTopic }) => sortedKeys([...keysByTopic.values()].flat()))
  }

const give = (seat: Seat, key: PartitionKey): void => {
  const keys = seat.keysByTopic.get(topicIdOfKey(key))
  if (keys === undefined) seat.keysByTopic.set(topicIdOfKey(key), [key])
  else keys.push(key)
  seat.load++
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

const poolsOf = (topicsById: ReadonlyMap<number, Subscribed>, budget: AssignorBudget): PoolsByTopic => {
  const poolsByMembers = new Map<string, Pool>()
  const poolsByTopic = new Map<number, Pool>()
  for (const [topicId, { seats }] of topicsById) {
    const members = seats.map(({ index }) => index).join()
    const pool = poolsByMembers.get(members) ?? new Pool(seats, budget)
    poolsByMembers.set(members, pool)
    poolsByTopic.set(topicId, pool)
  }
  return poolsByTopic
}

/** Moves one partition to the least loaded member that can take it, if that evens them out. No subscriber has less than `floor`. */
const unload = (giver: Seat, poolsByTopic: PoolsByTopic, floor: number): boolean => {
  let best: { readonly taker: Seat; readonly topicId: number; readonly keys: Array<PartitionKey> } | undefined
  for (const [topicId, keys] of giver.keysByTopic) {
    const taker = (poolsByTopic.get(topicId) as Pool).leastLoaded()
    if (taker.load < (best?.taker.load ?? giver.load - 1)) best = { taker, topicId, keys }
    if (taker.load <= floor) break
  }
  if (best === undefined) return false
  give(best.taker, best.keys.pop() as PartitionKey)
  giver.load--
  // The topic goes to the back, so that the next move takes from another.
  giver.keysByTopic.delete(best.topicId)
  if (best.keys.length > 0) giver.keysByTopic.set(best.topicId, best.keys)
  return true
}

/** Each pass goes from the highest load down. The last moves nothing, so its pools are exact. */
const balance = (poolsByTopic: PoolsByTopic, seats: ReadonlyArray<Seat>, budget: AssignorBudget): void => {
  const subscribers = seats.filter(({ member }) => member.topics.length > 0)
  const all = new Pool(subscribers, budget)
  const pools = new Set([all, ...poolsByTopic.values()])
  for (let hasMoved = subscribers.length > 0; hasMoved; ) {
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
      givers = givers.filter((giver) => budget.stepsLeft >= 0 && unload(giver, poolsByTopic, all.leastLoaded().load))
      if (budget.stepsLeft < 0) return
      hasMoved ||= givers.length > 0
    }
  }
}

export const uniform = assignor((topicsById, seats, budget) => {
  const poolsByTopic = poolsOf(topicsById, budget)
  const taken = new Set<PartitionKey>()
  for (const seat of seats) {
    const endsByTopic = new Map(seat.member.topics.map(({ partitions, topicId }) => [topicId, partitionKey(topicId, partitions)]))
    for (const key of seat.member.current) {
      if (key >= (endsByTopic.get(topicIdOfKey(key)) ?? 0) || taken.has(key)) continue
      taken.add(key)
      give(seat, key)
    }
  }
  // Topics with few subscribers leave the least choice.
  const scarceFirst = [...topicsById.values()].sort((left, right) => left.seats.length - right.seats.length)
  for (const { seats: subscribers, topic } of scarceFirst) {
    const pool = poolsByTopic.get(topic.topicId) as Pool
    for (let index = 0; index < topic.partitions; index++) {
      const key = partitionKey(topic.topicId, index)
      if (!taken.has(key)) give(budget.stepsLeft < 0 ? subscribers[key % subscribers.length] : pool.leastLoaded(), key)
    }
  }
  balance(poolsByTopic, seats, budget)
})

export const range = assignor((topicsById) => {
  for (const { seats, topic } of topicsById.values()) {
    let index = 0
    seats.forEach((seat, at) => {
      const count = Math.floor(topic.partitions / seats.length) + Number(at < topic.partitions % seats.length)
      for (const end = index + count; index < end; index++) give(seat, partitionKey(topic.topicId, index))
    })
  }
})

export const simple = assignor((topicsById) => {
  for (const { seats, topic } of topicsById.values()) {
    for (let turn = 0; turn < Math.max(seats.length, topic.partitions); turn++) {
      // Each topic begins with another member, so that the remainders spread.
      give(seats[(turn + topic.topicId) % seats.length] as Seat, partitionKey(topic.topicId, turn % topic.partitions))
    }
  }
})

/** Those that a consumer may ask for. The first is the default. */
export const consumerAssignors: ReadonlyMap<string, Assignor> = new Map([
  ["uniform", uniform],
  ["range", range]
])
