/**
 * One client id lives once in the cluster. Before a client is let in, the keeper of its id (a node that all agree on) has what others have
 * under it ended, or names the node that has its session: the connection is given to that one.
 *
 * A node that was away compares what it has with the others: of two sessions of one client the one that was used last stays.
 */
import type { BrokerNodes } from "@effectmq/messaging/BrokerNodes"
import type { Time } from "@effectmq/messaging/Time"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { SessionRegistry } from "../SessionRegistry.js"
import { ClaimBatches } from "../internal/ClaimBatches.js"
import { type ClaimHandler, claimCalls } from "../internal/claimCalls.js"
import type { Compared, Found, Granted } from "./ClaimWords.js"
import { ClientIdKeeper, silentMsMax } from "./ClientIdKeeper.js"
import { OpenQuestions } from "./OpenQuestions.js"

export interface ClientClaimsParts {
  readonly nodes: BrokerNodes
  readonly time: Time
  registries(): Iterable<readonly [tenant: string, registry: SessionRegistry]>
  registry(tenant: string): SessionRegistry | undefined
  log(level: "info" | "warn", message: string, fields: Readonly<Record<string, unknown>>): void
}

const againMs = 50
/** How long a client waits for a keeper that cannot be reached. */
const keeperMsMax = 5_000
/** Sessions in one question. */
const comparedMax = 2_000
const compareAgainMs = 500

export interface ClientClaims {
  /** `home`: the group that has the session, or shall have it; undefined where a group that may have it did not answer. `settled` gives the next claim its turn. */
  claim(tenant: string, clientId: string, isClean: boolean, done: (home: number | undefined, settled: () => void) => void): void
}

export const make = (parts: ClientClaimsParts): Effect.Effect<ClientClaims, never, Scope> =>
  Effect.gen(function* () {
    const { nodes, time } = parts

    const own = nodes.transport.nodeId
    const uptimeMs = () => time.uptimeMs?.() ?? time.nowMs()

    const answerTo: ClaimHandler = (word, from, answer) => {
      switch (word.is) {
        case "claim":
          return keeper.claim(from, word, answer)
        case "settled":
          keeper.settled(word.number)
          return answer(true)
        case "find": {
          const registry = parts.registry(word.tenant)
          registry?.clientCame(word.clientId, word.isClean)
          const found: Found = { seenAtMs: registry?.leave(word.clientId, word.isClean) ?? 0 }
          return answer(found)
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
    const ask = yield* claimCalls(nodes, answerTo)
    const targetOf = (nodeId: number) => nodes.alive().find((node) => node.nodeId === nodeId)
    const open = new OpenQuestions(time)
    const keeper: ClientIdKeeper = new ClientIdKeeper({
      alive: () => (isOver ? [] : nodes.alive()),
      ask: (target, word, done) => ask(target, word, open.add(target.nodeId, silentMsMax, done)),
      uptimeMs,
      after: (delayMs, task) => time.after(delayMs, task),
      silent: (nodeId, clientId) =>
        parts.log("warn", "a shard group does not say whether it has a client", { group: nodeId, clientId })
    })

    /** Nodes with which sessions are compared in a moment. */
    const due = new Set<number>()
    let isOver = false
    const compareLater = (nodeId: number): void => {
      if (isOver || due.has(nodeId)) return
      due.add(nodeId)
      time.after(compareAgainMs, () => {
        due.delete(nodeId)
        compare(nodeId)
      })
    }
    /** Until the node has answered, or is fenced. */
    const compare = (nodeId: number): void => {
      const target = targetOf(nodeId)
      if (isOver || target === undefined || nodeId === own) return
      for (const [tenant, registry] of parts.registries()) {
        const all = registry.seen()
        for (let at = 0; at < all.length; at += comparedMax) {
          const sessions = all.slice(at, at + comparedMax)
          ask(target, { is: "compare", tenant, sessions }, (answer) => {
            if (answer === undefined) compareLater(nodeId)
            else for (const clientId of (answer as Compared).older) registry.leave(clientId, true)
          })
        }
      }
    }
    let known = new Set(nodes.alive().map(({ nodeId }) => nodeId))
    const stop = nodes.onChange(() => {
      const before = known
      known = new Set(nodes.alive().map(({ nodeId }) => nodeId))
      // One of the two was away.
      for (const nodeId of known) if (!before.has(nodeId)) compare(nodeId)
      open.keepOnly(known)
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        isOver = true
        open.keepOnly(new Set())
        stop()
      })
    )
    for (const nodeId of known) compare(nodeId)

    const claim = (
      tenant: string,
      clientId: string,
      isClean: boolean,
      untilMs: number,
      done: Parameters<ClientClaims["claim"]>[3]
    ): void => {
      const target = nodes.keeperOf(`${tenant}\0${clientId}`)
      const settle = (answer: unknown) => ask(target, { is: "settled", number: (answer as Granted).number }, () => {})
      const wasAnyLost = nodes.lost().length > 0
      const lacksSession = () => !isClean && parts.registry(tenant)?.get(clientId) === undefined
      const answered = (answer: unknown) => {
        if (isOver) return done(undefined, () => {})
        if (answer !== undefined) {
          const { home, isUncertain } = answer as Granted
          if (isUncertain) for (const nodeId of known) compareLater(nodeId)
          const mayBeElsewhere = home === own && lacksSession() && (isUncertain || wasAnyLost || nodes.lost().length > 0)
          done(mayBeElsewhere ? undefined : home, () => settle(answer))
        } else if (uptimeMs() < untilMs) {
          time.after(againMs, () => claim(tenant, clientId, isClean, untilMs, done))
        } else {
          parts.log("warn", "the shard group that owns a client id does not answer", { clientId, group: target.nodeId })
          for (const nodeId of known) compareLater(nodeId)
          done(lacksSession() ? undefined : own, () => {})
        }
      }
      ask(target, { is: "claim", tenant, clientId, isClean }, open.add(target.nodeId, keeperMsMax, answered, settle))
    }
    const batches = new ClaimBatches(time)
    return {
      claim: (tenant, clientId, isClean, done) =>
        batches.add((answered) => {
          if (isOver) return done(undefined, () => {})
          claim(tenant, clientId, isClean, uptimeMs() + keeperMsMax, (home, settled) => {
            answered()
            done(home, settled)
          })
        })
    }
  })
