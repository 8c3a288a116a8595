/**
 * Decides the claims for the client ids that this shard group owns. Of several connections that want one id, each gets it when the previous
 * one is in, or has gone.
 *
 * Invariants
 * - A claim is granted once every online group that may have the id has said what it has, and has ended what must not go on. A group that
 *   neither answers nor goes offline within `silentMsMax` is passed over, and its sessions are compared when it is back.
 * - A grant is uncertain if no group has the wanted session while a group is offline. The claimant's metadata may not show that outage.
 * - A clean start goes to the group that could not store the end of the old session in time. That group admits the client only once it has.
 * - So does a client whose old will has not reached its subscribers in time, because messages from one group keep their order.
 * - A claim that is not settled ends after `claimMsMax`.
 */
import { groupIdOf } from "@effectmq/messaging/cluster/BrokerNodes"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import type { ClaimWord, Find, Found, Look } from "@effectmq/schemas/rpc/ClientClaims"

/** The request for a client id, from the group to which the client has connected. */
export interface Claim {
  readonly tenant: string
  readonly clientId: string
  /** The client wants a clean start. */
  readonly isClean: boolean
}

export interface Granted {
  /** Identifies the claim when it is settled. */
  readonly number: number
  /** The group that has the client's session, or shall have it. */
  readonly home: number
  /** A group that may have a session did not answer, so no new session may take its place, and sessions are compared later. */
  readonly isUncertain: boolean
}

export interface KeeperParts {
  alive(): ReadonlyArray<NodeTarget>
  /** Whether a group that may have sessions is offline, and therefore missing from `alive`. */
  isAnyOffline(): boolean
  ask(target: NodeTarget, word: ClaimWord, done: (answer: unknown) => void): void
  uptimeMs(): number
  /** Returns how to stop it. */
  after(delayMs: number, task: () => void): () => void
  /** A group that counts does not answer. */
  silent(groupId: number, clientId: string): void
}

export const silentMsMax = 3_000
const againMs = 50
/** From the grant on. Shorter than the next client waits for its turn. */
export const claimMsMax = 2_000
/** For one id. */
const waitingMax = 1_000

interface Held {
  readonly key: string
  readonly waiting: Array<() => void>
  stopWaiting: () => void
}

type MayHave = (groupId: number) => boolean

const keyOf = ({ clientId, tenant }: Pick<Claim, "clientId" | "tenant">): string => `${tenant}\0${clientId}`

export class ClientIdKeeper {
  private number = 0
  private readonly heldByKey = new Map<string, Held>()
  private readonly heldByNumber = new Map<number, Held>()

  constructor(private readonly parts: KeeperParts) {}

  /** Claims that are not settled. */
  get size(): number {
    return this.heldByKey.size
  }

  /** The key is the tenant, a null character and the client id. */
  isClaimed(key: string): boolean {
    return this.heldByKey.has(key)
  }

  /** `mayHave` says which groups are asked, once it is the claim's turn. */
  claim(from: number, claim: Claim, answer: (granted: Granted) => void, mayHave: MayHave = () => true): void {
    const key = keyOf(claim)
    const held = this.heldByKey.get(key)
    if (held === undefined) {
      this.begin({ key, waiting: [], stopWaiting: () => {} }, from, claim, answer, mayHave)
      return
    }
    // Of so many the oldest have given up.
    if (held.waiting.length >= waitingMax) held.waiting.shift()
    held.waiting.push(() => this.begin(held, from, claim, answer, mayHave))
  }

  settled(number: number): void {
    const held = this.heldByNumber.get(number)
    if (held === undefined) return
    this.heldByNumber.delete(number)
    held.stopWaiting()
    const next = held.waiting.shift()
    if (next === undefined) this.heldByKey.delete(held.key)
    else next()
  }

  private begin(held: Held, from: number, claim: Claim, answer: (granted: Granted) => void, mayHave: MayHave): void {
    const number = ++this.number
    this.heldByKey.set(held.key, held)
    this.heldByNumber.set(number, held)
    const { clientId, isClean, tenant } = claim
    const seen = new Map<number, number>()
    const groups = this.parts.alive().filter((target) => mayHave(groupIdOf(target)))
    const wasAnyOffline = this.parts.isAnyOffline()
    let left = groups.length
    let endingGroupId: number | undefined
    const decide = () => {
      let home = endingGroupId ?? from
      for (const [groupId, seenAtMs] of seen) if (!isClean && seenAtMs > (seen.get(home) ?? 0)) home = groupId
      for (const target of groups) {
        const isOlder = !isClean && groupIdOf(target) !== home && (seen.get(groupIdOf(target)) ?? 0) > 0
        // The claimant's group was only asked to look, because the new connection would have taken over there.
        const isPassedOver = isClean && groupIdOf(target) === from && home !== from
        if (isOlder || isPassedOver) this.parts.ask(target, { is: "drop", tenant, clientId }, () => {})
      }
      held.stopWaiting = this.parts.after(claimMsMax, () => this.settled(number))
      const mayBeOffline = wasAnyOffline && !isClean && (seen.get(home) ?? 0) === 0
      answer({ number, home, isUncertain: seen.size < groups.length || mayBeOffline })
    }
    const untilMs = this.parts.uptimeMs() + silentMsMax
    for (const target of groups) {
      // There the new connection takes over from the one before by itself.
      const word =
        groupIdOf(target) === from
          ? ({ is: "look", tenant, clientId } as const)
          : ({ is: "find", tenant, clientId, isClean } as const)
      this.find(target, word, untilMs, (found) => {
        if (found !== undefined) seen.set(groupIdOf(target), found.seenAtMs)
        if (found?.isEnding === true) endingGroupId = groupIdOf(target)
        if (--left === 0) decide()
      })
    }
  }

  private find(target: NodeTarget, word: Find | Look, untilMs: number, done: (found: Found | undefined) => void): void {
    const { parts } = this
    parts.ask(target, word, (answer) => {
      if (answer !== undefined) return done(answer as Found)
      if (!parts.alive().some((other) => groupIdOf(other) === groupIdOf(target))) return done(undefined)
      if (parts.uptimeMs() < untilMs) {
        parts.after(againMs, () => this.find(target, word, untilMs, done))
        return
      }
      parts.silent(groupIdOf(target), word.clientId)
      done(undefined)
    })
  }
}
