/**
 * A client id exists once in the cluster. Before a client is admitted, the shard group that owns its id ends what other groups have under it,
 * or names the group that has its session. The connection is then given to that group.
 *
 * A group that was away compares its sessions with those of the others. Of two sessions of one client, the one that was used last stays.
 */
import { type BrokerNodes, groupIdOf } from "@effectmq/messaging/cluster/BrokerNodes"
import { keepLinks } from "@effectmq/messaging/cluster/links/keepLinks"
import type { Time } from "@effectmq/runtime/clock/Time"
import { ClientLines } from "@effectmq/network/clients/core/ClientLines"
import { streamed } from "@effectmq/network/nodes/NodeStream"
import type { NodeTarget } from "@effectmq/network/nodes/NodeTransport"
import { directoryChannel } from "@effectmq/schemas/rpc/ClientDirectory"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { SessionRegistry } from "../sessions/SessionRegistry.js"
import { ClientDirectory, type DirectoryParts } from "./ClientDirectory.js"
import { DirectoryCaller } from "./DirectoryCaller.js"
import { type ClaimHandler, claimCalls } from "./claimCalls.js"
import { ParkedClient } from "../handover/ParkedClient.js"
import { seenAtMs as seenAtMsOf } from "../sessions/sessionTimes.js"
import type { Compared, Found } from "@effectmq/schemas/rpc/ClientClaims"
import { type Claim, ClientIdKeeper, claimMsMax, type Granted, silentMsMax } from "./ClientIdKeeper.js"
import { OpenQuestions } from "./OpenQuestions.js"

export interface ClientClaimsParts {
  /** The shard groups that may have sessions. */
  readonly nodes: BrokerNodes
  readonly time: Time
  registries(): Iterable<readonly [tenant: string, registry: SessionRegistry]>
  registry(tenant: string): SessionRegistry | undefined
  /** Whether the other groups may have admitted clients without this one. Its directory is then out of date. */
  mayBeBehind(): boolean
  log(level: "info" | "warn", message: string, fields: Readonly<Record<string, unknown>>): void
}

const keyOf = (tenant: string, clientId: string): string => `${tenant}\0${clientId}`

const againMs = 50
/** How long a takeover waits for a moving connection. It must be answered before the owner of the id gives up. */
const parkedMsMax = silentMsMax / 2
/** How long a client waits for a keeper that cannot be reached. */
const keeperMsMax = 5_000
/** Sessions in one question. A turn may have a question and an answer for every other group. */
const comparedMax = 500
/** Between two questions of a long comparison. Without a pause, comparisons take a quarter of the processor time of a takeover. */
const comparePauseMs = 10
const compareAgainMs = 500

export interface ClientClaims {
  /** `home`: the group that has the session, or shall have it; undefined where a group that may have it did not answer. `settled` gives the next claim its turn. */
  claim(
    tenant: string,
    clientId: string,
    isClean: boolean,
    done: (home: number | undefined, settled: () => void) => void,
    isPersistent?: boolean
  ): void
  /** A session of this group has begun or ended. */
  sessionChanged(tenant: string, clientId: string, exists: boolean): void
}

export const make = (parts: ClientClaimsParts): Effect.Effect<ClientClaims, never, Scope> =>
  Effect.gen(function* () {
    const { nodes: groups, time } = parts

    const own = groupIdOf(groups.transport)
    const uptimeMs = () => time.uptimeMs()
    // A group that does not answer affects every client that connects, so a line stands for all since the previous one.
    const lines = new ClientLines(uptimeMs)
    const warnOfSilence = (message: string, group: number, clientId: string): void => {
      const count = lines.take(message, String(group))
      if (count > 0) parts.log("warn", message, count === 1 ? { group, clientId } : { group, clientId, count })
    }

    const answerTo = (
      ...[word, answer, sinceMs = uptimeMs(), isFetched = false]: [...Parameters<ClaimHandler>, number?, boolean?]
    ): void => {
      switch (word.is) {
        case "find": {
          const registry = parts.registry(word.tenant)
          const client = registry?.get(word.clientId)?.client
          if (!isFetched && client?.fetchInput !== undefined)
            return client.fetchInput(() => isOver || answerTo(word, answer, sinceMs, true))
          // The input of a moving client may hold publishes and a DISCONNECT, which come before the takeover.
          if (client instanceof ParkedClient && uptimeMs() - sinceMs < parkedMsMax)
            return void time.after(againMs, () => isOver || answerTo(word, answer, sinceMs))
          client?.handleWaitingInput?.()
          registry?.clientCame(word.clientId, word.isClean)
          const found: Found = { seenAtMs: registry?.leave(word.clientId, word.isClean) ?? 0 }
          if (registry === undefined) return answer(found)
          let [openCount, isEnding] = [word.isClean ? 2 : 1, false]
          const ended = (isDone: boolean): void => {
            isEnding ||= !isDone
            if (--openCount === 0) answer(isEnding ? { ...found, isEnding } : found)
          }
          if (word.isClean) registry.ending.whenDurable(word.clientId, ended)
          return registry.wills.pending.whenPublished(word.clientId, ended)
        }
        case "look": {
          const found: Found = { seenAtMs: parts.registry(word.tenant)?.seenAtMs(word.clientId, true) ?? 0 }
          return answer(found)
        }
        case "drop":
          parts.registry(word.tenant)?.leave(word.clientId, true)
          return answer(true)
        case "compare": {
          const registry = parts.registry(word.tenant)
          const older: Array<string> = []
          for (const [clientId, seenAtMs] of word.sessions) {
            const ownSeenAtMs = registry?.seenAtMs(clientId) ?? 0
            if (ownSeenAtMs > seenAtMs) older.push(clientId)
            else if (ownSeenAtMs > 0) registry?.leave(clientId, true)
          }
          const compared: Compared = { older }
          return answer(compared)
        }
      }
    }
    const ask = yield* claimCalls(groups, answerTo)
    const targetOf = (groupId: number) => groups.alive().find((target) => groupIdOf(target) === groupId)
    const open = new OpenQuestions(time)
    const keeper: ClientIdKeeper = new ClientIdKeeper({
      alive: () => (isOver ? [] : groups.alive()),
      isAnyOffline: () => groups.lost().length > 0,
      ask: (target, word, done) => {
        if (groupIdOf(target) === own) return ask(target, word, done)
        const answered = (answer: unknown) => {
          const found = answer as Found | undefined
          const isGone = word.is === "find" && found?.seenAtMs === 0 && found.isEnding !== true
          if (isGone) directory.lacks(groupIdOf(target), keyOf(word.tenant, word.clientId))
          done(answer)
        }
        ask(target, word, open.add(groupIdOf(target), silentMsMax, answered))
      },
      uptimeMs,
      after: (delayMs, task) => time.after(delayMs, task),
      silent: (groupId, clientId) => warnOfSilence("a shard group does not say whether it has a client", groupId, clientId)
    })

    const layoutNow = () =>
      String(
        groups
          .alive()
          .map(groupIdOf)
          .sort((left, right) => left - right)
      )
    let layout = layoutNow()
    const view = { layout: () => layout, version: () => groups.version() }
    // While a group is offline, any group may keep the delayed will of one of its clients, and has to hear that the client is back.
    const decide: DirectoryParts["claim"] = (from, word, answer, mayHave) =>
      keeper.claim(from, word, answer, groups.lost().length > 0 || parts.mayBeBehind() ? undefined : mayHave)
    const directory = new ClientDirectory({
      ...view,
      afterTick: (task) => time.afterTick(task),
      claim: decide,
      settled: (number) => keeper.settled(number),
      isClaimed: (key) => keeper.isClaimed(key)
    })
    const caller = new DirectoryCaller({
      ...view,
      version: () => groups.changedAtVersion(),
      time,
      ownerOf: (key) => groupIdOf(groups.keeperOf(key)),
      *keys() {
        for (const [tenant, registry] of parts.registries())
          for (const { clientId } of registry.sessionsByClientId.owners()) yield keyOf(tenant, clientId)
      }
    })
    const want = yield* keepLinks(groups.transport)
    const callOwners = () =>
      want(
        groups.alive().flatMap(({ address, nodeId: groupId }) => {
          const link = {
            nodeId: groupId,
            address,
            channel: directoryChannel,
            open: streamed((made) => caller.connected(groupId, made))
          }
          return groupId === own ? [] : link
        })
      )
    yield* groups.transport.accept(
      directoryChannel,
      streamed((link) => directory.accept(link))
    )
    callOwners()

    /** Groups with which sessions are compared in a moment. */
    const due = new Set<number>()
    let isOver = false
    const compareLater = (groupId: number): void => {
      if (isOver || due.has(groupId)) return
      due.add(groupId)
      time.after(compareAgainMs, () => {
        due.delete(groupId)
        compare(groupId)
      })
    }
    const compareWith = (
      target: NodeTarget,
      tenant: string,
      sessions: ReadonlyArray<readonly [string, number]>,
      next?: (isAnswered: boolean) => void
    ): void =>
      ask(target, { is: "compare", tenant, sessions }, (answer) => {
        if (answer === undefined) {
          next?.(false)
          return compareLater(groupIdOf(target))
        }
        const older = new Set((answer as Compared).older)
        const registry = parts.registry(tenant)
        for (const [clientId, seenAtMs] of sessions) {
          if (!older.has(clientId)) continue
          // The answer says nothing about a session that has been used or replaced since the question.
          if (registry?.seenAtMs(clientId) === seenAtMs) registry.leave(clientId, true)
          else compareLater(groupIdOf(target))
        }
        next?.(true)
      })
    const compareOne = (tenant: string, clientId: string): void => {
      const seenAtMs = parts.registry(tenant)?.seenAtMs(clientId) ?? 0
      if (seenAtMs === 0) return
      for (const target of groups.alive()) if (groupIdOf(target) !== own) compareWith(target, tenant, [[clientId, seenAtMs]])
    }
    /** The tenants and groups whose comparison has more questions to ask. */
    const comparing = new Set<string>()
    /** Those of them that start again when they end. Retrying the whole group instead would let long comparisons restart each other for ever. */
    const toRepeat = new Set<string>()
    /** One question at a time, because there may be a million sessions. */
    const compareTenant = (target: NodeTarget, tenant: string, registry: SessionRegistry): void => {
      const key = keyOf(tenant, String(groupIdOf(target)))
      if (comparing.has(key)) return void toRepeat.add(key)
      toRepeat.delete(key)
      const sessions = registry.values()
      const askLater = (isAnswered: boolean): void => {
        if (isAnswered) time.after(comparePauseMs, askNext)
        else comparing.delete(key)
      }
      const askNext = (): void => {
        comparing.delete(key)
        if (isOver) return
        const some: Array<readonly [string, number]> = []
        while (some.length < comparedMax) {
          const { done, value } = sessions.next()
          if (done === true) break
          some.push([value.clientId, seenAtMsOf(value)])
        }
        const hasMore = some.length === comparedMax
        if (hasMore) comparing.add(key)
        if (some.length > 0) compareWith(target, tenant, some, hasMore ? askLater : undefined)
        if (hasMore || !toRepeat.delete(key)) return
        const [targetNow, registryNow] = [targetOf(groupIdOf(target)), parts.registry(tenant)]
        if (targetNow !== undefined && registryNow !== undefined) compareTenant(targetNow, tenant, registryNow)
      }
      askNext()
    }
    /** Until the group has answered, or is fenced. */
    const compare = (groupId: number): void => {
      const target = targetOf(groupId)
      if (isOver || target === undefined || groupId === own) return
      for (const [tenant, registry] of parts.registries()) compareTenant(target, tenant, registry)
    }
    let known = new Set(groups.alive().map(groupIdOf))
    const stop = groups.onChange((wasOffline) => {
      const before = known
      known = new Set(groups.alive().map(groupIdOf))
      // One of the two was away.
      for (const groupId of known) if (!before.has(groupId)) compare(groupId)
      open.keepOnly(known)
      directory.retain((groupId) => wasOffline !== true && known.has(groupId))
      callOwners()
      if (layout === layoutNow()) return
      layout = layoutNow()
      caller.layoutChanged()
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        isOver = true
        open.keepOnly(new Set())
        stop()
      })
    )
    for (const groupId of known) compare(groupId)

    /** Returns how to settle the claim. */
    const askOwner = (target: NodeTarget, word: Claim, answer: (granted: unknown) => void): ((number: number) => void) => {
      const key = keyOf(word.tenant, word.clientId)
      if (groupIdOf(target) === own) {
        decide(own, word, answer, (groupId) => directory.mayHave(groupId, key))
        return (number) => keeper.settled(number)
      }
      return caller.claim(groupIdOf(target), key, word.isClean, answer)
    }
    const claim = (word: Claim, isPersistent: boolean, untilMs: number, done: Parameters<ClientClaims["claim"]>[3]): void => {
      if (isOver) return done(undefined, () => {})
      const { clientId, isClean, tenant } = word
      const target = groups.keeperOf(keyOf(tenant, clientId))
      const wasAnyLost = groups.lost().length > 0
      const hasSession = () => parts.registry(tenant)?.get(clientId) !== undefined
      let settleNumber = (number: number) => keeper.settled(number)
      const askedAtMs = uptimeMs()
      const settle = (answer: unknown) => {
        const { home, number } = answer as Granted
        settleNumber(number)
        // The owner may have given up on this grant, and granted the id to another group meanwhile.
        if (home === own && isClean && uptimeMs() - askedAtMs >= claimMsMax) compareOne(tenant, clientId)
        // The grant has listed this group, but the client may have left or been refused.
        if (home === own && !hasSession()) caller.sessionChanged(keyOf(tenant, clientId), false)
      }
      const answered = (answer: unknown) => {
        if (isOver) return done(undefined, () => {})
        if (answer !== undefined) {
          const { home, isUncertain } = answer as Granted
          const mayBeElsewhere =
            home === own && !isClean && !hasSession() && (isUncertain || wasAnyLost || groups.lost().length > 0)
          // A client that is admitted all the same may now have two sessions.
          if (isUncertain && !mayBeElsewhere) for (const groupId of known) compareLater(groupId)
          done(mayBeElsewhere ? undefined : home, () => settle(answer))
        } else if (uptimeMs() < untilMs) {
          time.after(againMs, () => claim(word, isPersistent, untilMs, done))
        } else {
          warnOfSilence("the shard group that owns a client id does not answer", groupIdOf(target), clientId)
          for (const groupId of known) compareLater(groupId)
          // The owner would not know of a new persistent session, and could give the client an empty one elsewhere.
          done((isPersistent || !isClean) && !hasSession() ? undefined : own, () => {})
        }
      }
      // Only this group's own keeper answers at once, and `settleNumber` is right for that from the start.
      settleNumber = askOwner(target, word, open.add(groupIdOf(target), keeperMsMax, answered, settle))
    }
    return {
      claim: (tenant, clientId, isClean, done, isPersistent = false) =>
        claim({ tenant, clientId, isClean }, isPersistent, uptimeMs() + keeperMsMax, done),
      sessionChanged: (tenant, clientId, exists) => caller.sessionChanged(keyOf(tenant, clientId), exists)
    }
  })
