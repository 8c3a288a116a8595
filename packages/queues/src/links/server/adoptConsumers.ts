/**
 * Gives a queue the consumers and deliveries that the users of all links had from its earlier owner.
 */
import { QueueSettlement } from "@effectmq/schemas/rpc/QueueLink"
import type { Adopted, Queue } from "../../Queue.js"
import { unsettled } from "../LinkTypes.js"
import type { ServedConsumer } from "./ServedConsumer.js"
import type { LinkClaim, ResumedQueue } from "./ServedLink.js"

const isRelease = ({ settlement }: LinkClaim): boolean =>
  settlement !== unsettled && settlement !== QueueSettlement.ack && settlement !== QueueSettlement.reject

/** A message can have several claims, because a released one is delivered again before the release is confirmed. */
const supersedes = (claim: LinkClaim, other: LinkClaim): boolean =>
  isRelease(claim) === isRelease(other) ? claim.deliveryCount >= other.deliveryCount : isRelease(other)

const latestClaims = (claims: ReadonlyArray<LinkClaim>): ReadonlyArray<LinkClaim> => {
  const claimsByPlace = new Map<string, LinkClaim>()
  for (const claim of claims) {
    const place = `${claim.lane}/${claim.offset}/${claim.arrivedAtMs}`
    const other = claimsByPlace.get(place)
    if (claim.offset >= 0 && (other === undefined || supersedes(claim, other))) claimsByPlace.set(place, claim)
  }
  return [...claimsByPlace.values()]
}

/** Subscribes the consumers in their former order. Returns the first one that has had a delivery and was resumed in time. */
const subscribe = (queue: Queue, resumed: ReadonlyArray<ResumedQueue>): ServedConsumer | undefined => {
  const consumers = resumed.flatMap(({ consumers, link }) =>
    consumers.map(({ consumer, rank, wasServed }) => {
      const served = link.consumers.get(consumer)
      return served?.lateRank === undefined ? { rank, wasServed, served } : { rank: served.lateRank, wasServed: false, served }
    })
  )
  consumers.sort((left, right) => left.rank - right.rank)
  for (const { served } of consumers) if (served?.subscribe(queue) === false) served.cancelled("deleted")
  return consumers.find(({ served, wasServed }) => wasServed && served?.subscription !== undefined)?.served
}

export const adoptConsumers = (queue: Queue, resumed: ReadonlyArray<ResumedQueue>): void => {
  const firstServed = subscribe(queue, resumed)
  const claims = latestClaims(resumed.flatMap(({ claims, link }) => claims.filter((claim) => link.isClaimed(claim))))
  const working = claims.find(({ holder, settlement }) => settlement === unsettled && holder?.subscription !== undefined)?.holder
  const done = (results: ReadonlyArray<Adopted>): void => {
    const resultsByClaim = new Map(claims.map((claim, index) => [claim, results[index]]))
    for (const { claims, link } of resumed)
      link.adopted(queue, new Map(claims.map((claim) => [claim, resultsByClaim.get(claim) ?? "settled"])))
  }
  const active = working ?? firstServed
  if (queue.adopt === undefined || (claims.length === 0 && active === undefined)) return done(claims.map(() => "lost"))
  const withConsumers = claims.map((claim) => ({ ...claim, consumer: claim.holder }))
  queue.adopt(withConsumers, active, done)
}
