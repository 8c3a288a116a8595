/**
 * Reads configuration and certificates again while the node runs.
 *
 * What can change while it runs holds at once. What only a start reads stays as it was, and the log names it. A configuration that a start
 * would refuse changes nothing.
 */
import { configEntries } from "@effectmq/schemas/admin/ConfigEntries"
import { problemToString } from "@effectmq/schemas/config/ConfigError"
import { atStartReason } from "@effectmq/schemas/config/AtStart"
import { sameData } from "@effectmq/schemas/config/Live"
import { type KeyName, keyNames, type Resolved } from "@effectmq/schemas/config/Settings"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import { changedValues } from "@effectmq/security/audit/core/changedValues"
import { RecentChanges } from "@effectmq/security/RecentChanges"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Queue from "effect/Queue"
import type { Scope } from "effect/Scope"
import process from "node:process"
import type { NodeStateService } from "@effectmq/admin/NodeState"
import { clashes, configuredNow, type ServerSettingsService } from "@effectmq/admin/ServerSettings"

/** The configuration as it is written now. */
export type ReadAgain = Effect.Effect<Resolved, { readonly message: string }>

export interface Changes {
  readonly resolved: Resolved
  readonly changed: ReadonlyArray<KeyName>
  /** They differ too, and need a restart. */
  readonly needRestart: ReadonlyArray<KeyName>
}

/** What becomes of `now` where `read` is what file, environment and flags say. */
export const changesOf = (now: Resolved, read: Resolved): Changes => {
  const settings: Record<string, unknown> = { ...now.settings }
  const sources = { ...now.sources }
  const changed: Array<KeyName> = []
  const needRestart: Array<KeyName> = []
  for (const name of keyNames) {
    const isSame = sameData(now.settings[name], read.settings[name])
    if (atStartReason(name) !== undefined) {
      if (!isSame) needRestart.push(name)
      continue
    }
    if (!isSame) changed.push(name)
    settings[name] = read.settings[name]
    sources[name] = read.sources[name]
  }
  return { resolved: { settings, sources } as Resolved, changed, needRestart }
}

/** By key, with secrets masked. */
const shownValues = (resolved: Resolved) => Object.fromEntries(configEntries(resolved).map(({ key, value }) => [key, value]))

const reloadConfiguration = (serverSettings: ServerSettingsService, readAgain: ReadAgain) =>
  Effect.gen(function* () {
    const read = yield* Effect.result(readAgain)
    const stays = (why: string) =>
      Effect.logError("the configuration was not reloaded").pipe(Effect.annotateLogs({ problem: why }))
    if (Result.isFailure(read)) return yield* stays(read.failure.message)
    const before = configuredNow(serverSettings)
    const { changed, needRestart, resolved } = changesOf(before, read.success)
    const problems = clashes(resolved)
    if (problems.length > 0) return yield* stays(`it needs a restart: ${problems.map(problemToString).join("; ")}`)
    serverSettings.configured?.set(resolved)
    if (changed.length > 0) {
      const values = changedValues({ before: shownValues(before), after: shownValues(resolved) })
      const target = `node ${resolved.settings["node.id"]}`
      ;(yield* RecentChanges).note({
        tenant: "",
        by: "SIGHUP",
        change: "config-reload",
        target,
        detail: changed.join(", "),
        values
      })
    }
    const entry = { kind: "admin-change", tenant: "", by: "SIGHUP", action: "config-reload" } as const
    ;(yield* AuditTrail)?.record("changes", { ...entry, detail: changed.join(", ") || undefined })
    yield* Effect.logInfo("configuration read again").pipe(Effect.annotateLogs({ changed: changed.join(", ") || "nothing" }))
    if (needRestart.length === 0) return
    yield* Effect.logWarning("some settings need a restart").pipe(Effect.annotateLogs({ settings: needRestart.join(", ") }))
  })

const reloadCertificates = ({ certificates = [] }: NodeStateService) =>
  Effect.forEach(
    certificates,
    (reload) => Effect.catch(reload, (error) => Effect.logError("certificates not reloaded", error.message)),
    { discard: true }
  )

export const reload = (
  state: NodeStateService,
  serverSettings: ServerSettingsService,
  readAgain: ReadAgain
): Effect.Effect<void, never, RecentChanges> =>
  Effect.andThen(reloadConfiguration(serverSettings, readAgain), reloadCertificates(state))

/** Whether the terminal that this process was started in is still open. */
const hasTerminal = Effect.flatMap(FileSystem.FileSystem, (files) =>
  Effect.isSuccess(Effect.scoped(files.open("/dev/tty", { flag: "r" })))
).pipe(Effect.provide(NodeFileSystem.layer))

/**
 * Does the task at each SIGHUP, one after the other, until the scope ends. Whoever closes the terminal that the process runs in sends that
 * signal too, and means the end.
 */
export const onHangup = (task: Effect.Effect<void>): Effect.Effect<void, never, Scope> =>
  Effect.gen(function* () {
    const signals = yield* Queue.sliding<"SIGHUP">(1)
    yield* Effect.acquireRelease(
      Effect.sync(() => {
        const take = () => void Queue.offerUnsafe(signals, "SIGHUP")
        process.on("SIGHUP", take)
        return take
      }),
      (take) => Effect.sync(() => process.off("SIGHUP", take))
    )
    // Under `setsid` or `su -c` a process may use a terminal that was never its own.
    const isInTerminal = (process.stdout.isTTY || process.stdin.isTTY) && (yield* hasTerminal)
    const next = Effect.gen(function* () {
      yield* Queue.take(signals)
      if (isInTerminal && !(yield* hasTerminal)) process.kill(process.pid, "SIGTERM")
      else yield* task
    })
    yield* Effect.forkScoped(Effect.forever(next))
  })
