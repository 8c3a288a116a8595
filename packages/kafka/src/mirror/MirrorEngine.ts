/**
 * Runs the mirrors that the metadata define, on one node. It is loaded with the first of them.
 */
import type { Controller } from "@effectmq/metadata/Controller"
import * as Definitions from "@effectmq/metadata/Definitions"
import type { Metadata } from "@effectmq/metadata/Metadata"
import { MetadataLimits } from "@effectmq/metadata/MetadataLimits"
import { Alarms } from "@effectmq/metrics/Alarms"
import type { MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { type ClusterMirror, clusterMirrors, isMirrorPaused, type MirrorOptions } from "@effectmq/schemas/metadata/ClusterMirror"
import { MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import * as Cause from "effect/Cause"
import { defaultTenant } from "@effectmq/schemas/Ids"
import * as Effect from "effect/Effect"
import * as FiberSet from "effect/FiberSet"
import * as Schedule from "effect/Schedule"
import { optionsProblem } from "./core/options.js"
import { resume } from "./history/undecided.js"
import { MirrorContext, sourceOf } from "./MirrorContext.js"
import { type MirrorHost, messageOf } from "./MirrorHost.js"
import { type PromotionOptions, promote, waitUntil } from "./promote.js"
import { RunningMirror } from "./RunningMirror.js"
import { viewOf } from "./views.js"

type Mirror = Definitions.Defined<ClusterMirror>

const lagAlarmSecondsDefault = 60

const keyOf = ({ name, tenant }: { readonly tenant: string; readonly name: string }): string => `${tenant}/${name}`

const describe = (lines: ReadonlyArray<string>): string | undefined =>
  lines.length === 0 ? undefined : `${lines[0]}${lines.length > 1 ? ` (and ${lines.length - 1} more)` : ""}`

/** The dashboard reads this name from an alarm, for its link. */
const titleOf = ({ context: { identity } }: RunningMirror): string =>
  `mirror ${identity.name}${identity.tenant === defaultTenant ? "" : ` in tenant ${identity.tenant}`}`

const watchAlarms = (all: () => ReadonlyArray<{ readonly running: RunningMirror; readonly view: MirrorView }>) =>
  Effect.gen(function* () {
    const alarms = yield* Alarms
    const stopped = () =>
      all().flatMap(({ running, view }) =>
        view.topics
          .filter(({ state }) => state === "stopped")
          .map(({ name, problem }) => `the ${titleOf(running)} has stopped ${name}: ${problem}`)
      )
    const lagging = () =>
      all().flatMap(({ running, view }) => {
        const { lagAlarmSeconds = lagAlarmSecondsDefault } = view.options
        const failing = [...running.reportsByJob.values()].filter(
          ({ failingSinceMs }) => failingSinceMs !== undefined && performance.now() - failingSinceMs >= lagAlarmSeconds * 1000
        )
        const behind = view.topics.filter(({ lagSeconds }) => lagSeconds >= lagAlarmSeconds)
        return [
          ...behind.map(
            ({ lagSeconds, name, problem }) => `${name} is ${lagSeconds} s behind${problem === undefined ? "" : `: ${problem}`}`
          ),
          ...failing.map(({ problems }) => problems[0])
        ].map((line) => `${titleOf(running)}: ${line}`)
      })
    yield* alarms.watch({ name: "mirror-stopped", check: () => describe(stopped()) })
    yield* alarms.watch({ name: "mirror-lagging", check: () => describe(lagging()) })
  })

export const start = (parts: Omit<MirrorHost, "limits" | "run" | "log">) =>
  Effect.gen(function* () {
    const { metadata } = parts
    const budget = yield* MemoryBudget
    const fork = yield* FiberSet.makeRuntime<Metadata | Controller>()
    const host: MirrorHost = {
      ...parts,
      limits: yield* MetadataLimits,
      run: (effect) =>
        new Promise((resolve, reject) =>
          fork(Effect.exit(effect)).addObserver((outer) => {
            const exit = outer._tag === "Success" ? outer.value : outer
            if (exit._tag === "Success") resolve(exit.value)
            else reject(Cause.squash<unknown>(exit.cause))
          })
        ),
      log: (level, message, fields) =>
        void fork(Effect.annotateLogs(level === "warn" ? Effect.logWarning(message) : Effect.logInfo(message), fields))
    }
    // A node that has just started may not know yet that a mirror was promoted.
    const isCurrent = host.run(Effect.retry(metadata.sync, Schedule.spaced(500))).then(
      () => true,
      () => false
    )
    const contextOf = ({ name, tenant, value }: Mirror) =>
      Effect.map(
        Effect.orDie(host.topics.of(tenant)),
        (topics) => new MirrorContext(host, { tenant, name, id: value.id }, value.options, topics, budget.of.mirrorFetches)
      )

    const runningByKey = new Map<
      string,
      { readonly running: RunningMirror; readonly isPaused: boolean; readonly ended: Promise<unknown> }
    >()
    const runningOf = (mirror: Mirror): RunningMirror => {
      const before = runningByKey.get(keyOf(mirror))
      const { context } = before?.running ?? {}
      const isSame =
        context?.identity.id === mirror.value.id && JSON.stringify(context.options) === JSON.stringify(mirror.value.options)
      const isPaused = isMirrorPaused(mirror.value)
      if (before?.isPaused === isPaused && isSame) return before.running
      before?.running.close()
      const running = new RunningMirror(Effect.runSync(contextOf(mirror)))
      if (isPaused) {
        const problems = [`paused since the restore: run effectmq mirror resume ${mirror.name}`]
        running.reportsByJob.set("restore", { problems, warnings: [], failingSinceMs: performance.now() })
      }
      // Two runs must never append to one partition at the same time.
      const ended = Promise.all([isCurrent, before?.ended]).then(([mayRun]) => (mayRun && !isPaused ? running.run() : undefined))
      runningByKey.set(keyOf(mirror), { running, isPaused, ended })
      return running
    }
    const stopFollowing = Definitions.follow(metadata, clusterMirrors, (changes) => {
      for (const change of changes) {
        if (change.after !== undefined) runningOf(change.after).wake()
        else {
          runningByKey.get(keyOf(change))?.running.close()
          runningByKey.delete(keyOf(change))
        }
      }
    })
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        stopFollowing()
        for (const { running } of runningByKey.values()) running.close()
        runningByKey.clear()
      })
    )
    const all = () =>
      [...runningByKey.values()].flatMap(({ running }) => {
        const mirror = running.context.definitionIn()
        return mirror === undefined ? [] : [{ running, view: viewOf(running, mirror) }]
      })
    yield* watchAlarms(all)

    const attempt = <A>(work: () => Promise<A>) => Effect.tryPromise({ try: work, catch: messageOf })
    return {
      views: () => all().map(({ running, view }) => ({ tenant: running.context.identity.tenant, view })),
      viewOf: (mirror: Mirror): MirrorView => viewOf(runningOf(mirror), mirror),
      /** Checks the options by using them, and returns the id of the source cluster. */
      clusterIdOf: (name: string, options: MirrorOptions): Effect.Effect<string, string> => {
        const problem = optionsProblem(options)
        if (problem !== undefined) return Effect.fail(problem)
        return Effect.acquireUseRelease(
          Effect.sync(() => sourceOf(host, name, options)),
          (source) =>
            attempt(async () => (await source.metadata([])).clusterId).pipe(
              Effect.mapError((reason) => `the source cannot be used: ${reason}`)
            ),
          (source) => Effect.sync(() => source.close())
        )
      },
      /** It has connections of its own, because the running mirror closes its connections when the copying ends. */
      promote: (mirror: Mirror, options: PromotionOptions) =>
        Effect.acquireUseRelease(
          contextOf(mirror),
          (context) => attempt(() => promote(context, runningOf(mirror).schemas, options)),
          (context) => Effect.sync(() => context.close())
        ),
      resume: (mirror: Mirror, topic: string): Effect.Effect<void, string> =>
        attempt(() => resume(runningOf(mirror).context, topic)),
      /** Waits until the mirror is promoted or removed, or the time is over. */
      awaitEnd: ({ name, tenant }: Mirror, timeoutMs: number): Effect.Effect<void> => {
        const obstacle = () => {
          const current = Definitions.get(metadata.image(), clusterMirrors, tenant, name)?.value
          return current?.ending !== undefined && current.isPromoted !== true ? "partitions are not sealed" : undefined
        }
        return Effect.ignore(attempt(() => waitUntil(performance.now() + timeoutMs, obstacle)))
      }
    }
  })

export type MirrorEngine = Effect.Success<ReturnType<typeof start>>
