/**
 * Answers of the admin API that somebody watches: looked at again and again, and told when they have changed.
 *
 * Whoever watches the same gets it from one look, so that ten pages cost what one does. A look that takes long is taken more rarely: each has
 * a fiftieth of the time at most.
 */
import type { AdminRole } from "@effectmq/schemas/metadata/User"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import type { Scope } from "effect/Scope"
import type { AdminCallerService } from "../AdminCaller.js"
import { isSameAnswer } from "./answerBytes.js"

export interface Answer {
  readonly status: number
  readonly warning?: string | undefined
  readonly stale?: string | undefined
  /** JSON. */
  readonly text: string
  /** The same JSON as UTF-8. If it is present, `text` may be decoded at each use, which takes long for a long list. */
  readonly bytes?: Uint8Array
}

/** What the path answers whoever has the role, or that one caller. */
export type Look = (path: string, role: AdminRole, caller?: AdminCallerService) => Effect.Effect<Answer>

/** Asks the admin API of the whole cluster from within a request. */
export class ClusterLook extends Context.Service<ClusterLook, Look>()("@effectmq/admin/ClusterLook") {}

type Listener = (answer: Answer) => void

interface Watch {
  readonly tenant: string | undefined
  last: Answer | undefined
  readonly listeners: Set<Listener>
  fiber: Fiber.Fiber<never> | undefined
}

const restMs = 2000
const restMsMax = 30_000
const shareOfTime = 50

/** Roles that are limited to a tenant get only a share, so that they cannot shut out other tenants or the cluster's administrators. */
const shareOfOneTenant = 1 / 4
const shareOfAllTenants = 3 / 4

export interface WatchesService {
  /** Calls `listener` with the answer now and whenever it has changed, until the returned function is called; undefined: too many are watched. */
  watch(path: string, role: AdminRole, listener: Listener, caller?: AdminCallerService): (() => void) | undefined
  /** Calls when the node stops; what is returned takes that back. */
  onEnd(ended: () => void): () => void
}

export class Watches extends Context.Service<Watches, WatchesService>()("@effectmq/admin/Watches") {}

/** `pathsMax` counts different paths. The pages of many people show the same few. */
export const make = (look: Look, pathsMax: () => number = () => 1000): Effect.Effect<WatchesService, never, Scope> =>
  Effect.gen(function* () {
    const runFork = Effect.runForkWith(yield* Effect.context<never>())
    const byKey = new Map<string, Watch>()
    const enders = new Set<() => void>()

    const hasRoom = (tenant: string | undefined): boolean => {
      const max = pathsMax()
      if (byKey.size >= max) return false
      if (tenant === undefined) return true
      const ofTenants = [...byKey.values()].filter((watch) => watch.tenant !== undefined)
      const own = ofTenants.filter((watch) => watch.tenant === tenant)
      return ofTenants.length < shareOfAllTenants * max && own.length < shareOfOneTenant * max
    }

    const looks = (watch: Watch, ...asked: Parameters<Look>): Effect.Effect<never> =>
      Effect.gen(function* () {
        // A page begins all of its watches together.
        yield* nextTurnOf("admin.watches")
        const startMs = performance.now()
        const answer = yield* look(...asked)
        const tookMs = performance.now() - startMs
        if (watch.last === undefined || watch.last.stale !== answer.stale || !(yield* isSameAnswer(answer, watch.last))) {
          watch.last = answer
          for (const listener of watch.listeners) listener(answer)
        }
        yield* Effect.sleep(Math.min(restMsMax, Math.max(restMs, shareOfTime * tookMs)))
      }).pipe(Effect.forever)

    yield* Effect.addFinalizer(() =>
      Effect.suspend(() => {
        for (const ended of enders) ended()
        return Fiber.interruptAll([...byKey.values()].flatMap(({ fiber }) => (fiber === undefined ? [] : [fiber])))
      })
    )

    return {
      watch: (path, role, listener, caller) => {
        const key = JSON.stringify([role, path, caller])
        const known = byKey.get(key)
        if (known === undefined && !hasRoom(caller?.tenant)) return undefined
        const watch: Watch = known ?? { tenant: caller?.tenant, last: undefined, listeners: new Set(), fiber: undefined }
        watch.listeners.add(listener)
        if (watch.last !== undefined) listener(watch.last)
        if (known === undefined) {
          byKey.set(key, watch)
          watch.fiber = runFork(looks(watch, path, role, caller))
        }
        return () => {
          watch.listeners.delete(listener)
          if (watch.listeners.size > 0 || byKey.get(key) !== watch) return
          byKey.delete(key)
          if (watch.fiber !== undefined) runFork(Fiber.interrupt(watch.fiber))
        }
      },
      onEnd: (ended) => {
        enders.add(ended)
        return () => enders.delete(ended)
      }
    }
  })
