/**
 * The broker's assignors. Each gives every partition of a subscribed topic to a subscriber of that topic, and changes nothing when it is
 * run on its own result.
 *
 * | name    | for             | rule                                                                                             |
 * | ------- | --------------- | ------------------------------------------------------------------------------------------------ |
 * | uniform | consumer groups | no member has two more than another that could take one of them; as few as possible move          |
 * | range   | consumer groups | consecutive partitions of each topic, in the order of member names, so that topics are co-located |
 * | simple  | share groups    | every subscriber has a partition of each topic; with more members than partitions they share       |
 */
import { type GroupTopic, type PartitionKey, partitionKey, sortedKeys, topicIdOfKey } from "./PartitionKey.js"

export interface Assignee {
  readonly memberId: string
  readonly instanceId: string | undefined
  readonly topics: ReadonlyArray<GroupTopic>
  /** Its last target. */
  readonly current: ReadonlyArray<PartitionKey>
}

/** Sorted partitions for each member, in the order of the members. */
export type Assignor = (members: ReadonlyArray<Assignee>) => ReadonlyArray<ReadonlyArray<PartitionKey>>

interface Seat {
  readonly member: Assignee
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
  (fill: (topicsById: ReadonlyMap<number, Subscribed>, seats: ReadonlyArray<Seat>) => void): Assignor =>
  (members) => {
    const seats = members.map((member): Seat => ({ member, load: 0, keysByTopic: new Map() }))
    const ordered = seats.toSorted((left, right) => (nameOf(left) < nameOf(right) ? -1 : 1))
    const topicsById = new Map<number, Subscribed>()
    for (const seat of ordered) {
      for (const topic of seat.member.topics) {
        const known = topicsById.get(topic.topicId)
        if (known === undefined) topicsById.set(topic.topicId, { topic, seats: [seat] })
        else known.seats.push(seat)
      }
    }
    fill(topicsById, ordered)
    return seats.map(({ keysByTopic }) => sortedKeys([...keysByTopic.values()].flat()))
  }

const give = (seat: Seat, key: PartitionKey): void => {
  const keys = seat.keysByTopic.get(topicIdOfKey(key))
  if (keys === undefined) seat.keysByTopic.set(topicIdOfKey(key), [key])
  else keys.push(key)
  seat.load++
}

const leastLoaded = (seats: ReadonlyArray<Seat>): Seat => seats.reduce((least, seat) => (seat.load < least.load ? seat : least))

/** Moves one partition to the least loaded member that can take it, if that evens them out. No member has less than `floor`. */
const unload = (giver: Seat, topicsById: ReadonlyMap<number, Subscribed>, floor: number): boolean => {
  let best: { readonly taker: Seat; readonly topicId: number; readonly keys: Array<PartitionKey> } | undefined
  for (const [topicId, keys] of giver.keysByTopic) {
    const taker = leastLoaded((topicsById.get(topicId) as Subscribed).seats)
    if (taker.load < (best?.taker.load ?? giver.load - 1)) best = { taker, topicId, keys }
    if (taker.load === floor) break
  }
  if (best === undefined) return false
  give(best.taker, best.keys.pop() as PartitionKey)
  giver.load--
  // The topic goes to the back, so that the next move takes from another.
  giver.keysByTopic.delete(best.topicId)
  if (best.keys.length > 0) giver.keysByTopic.set(best.topicId, best.keys)
  return true
}

const balance = (topicsById: ReadonlyMap<number, Subscribed>, seats: ReadonlyArray<Seat>): void => {
  for (let hasMoved = seats.length > 0; hasMoved; ) {
    hasMoved = false
    const givers = new Set(seats)
    let floor = leastLoaded(seats).load
    let atFloor = 0
    for (;;) {
      let giver: Seat | undefined
      for (const seat of givers) if (giver === undefined || seat.load > giver.load) giver = seat
      if (giver === undefined || giver.load - floor < 2) break
      if (!unload(giver, topicsById, floor)) givers.delete(giver)
      else {
        hasMoved = true
        if (--atFloor > 0) continue
        floor = leastLoaded(seats).load
        atFloor = seats.filter(({ load }) => load === floor).length
      }
    }
  }
}

export const uniform = assignor((topicsById, seats) => {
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
    for (let index = 0; index < topic.partitions; index++) {
      const key = partitionKey(topic.topicId, index)
      if (!taken.has(key)) give(leastLoaded(subscribers), key)
    }
  }
  balance(topicsById, seats)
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
