/**
 * Certificates of a TLS server, read again when their files change. `Listener` uses it for its own; a server of HTTPS takes `follow`.
 */
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { SecureContextOptions } from "node:tls"
import { certificatesVersion, readCertificates, readExpiry, readListsReport, readsFiles } from "./Certificates.js"
import type { RevocationListsReport } from "./checkRevocationLists.js"
import type { PemSource, TlsOptions } from "./TlsOptions.js"

interface Failure {
  readonly message: string
}

/** Calls `reload` when one of the files has changed, until the scope ends; what cannot be used is told and the old ones stay. */
export const whenChanged = (options: TlsOptions, reload: Effect.Effect<void, Failure>): Effect.Effect<void, never, Scope> => {
  const intervalMs = options.reloadCheckIntervalMs ?? 30_000
  if (intervalMs === 0 || !readsFiles(options)) return Effect.void
  const version = Effect.orElseSucceed(
    Effect.tryPromise(() => certificatesVersion(options)),
    () => ""
  )
  return Effect.gen(function* () {
    let seen = yield* version
    const check = Effect.gen(function* () {
      const current = yield* version
      // A file that is away is being replaced.
      if (current === seen || current === "") return
      seen = current
      yield* reload
      yield* Effect.logInfo("certificates reloaded")
    })
    const look = Effect.catch(check, (error) => Effect.logError("certificates not reloaded", error.message))
    yield* Effect.forkScoped(look.pipe(repeatEvery(intervalMs)))
  })
}

/** When the first certificate of a PEM file expires, in wall-clock ms; undefined if the file cannot be read. */
export const expiryOf = (file: string): Effect.Effect<number | undefined> =>
  Effect.promise(() => readExpiry({ file }).catch(() => undefined))

export const listsReportOf = (authorities: PemSource, lists: PemSource): Effect.Effect<RevocationListsReport> =>
  Effect.promise(() =>
    readListsReport(authorities, lists, Date.now()).catch((error: Error) => ({
      problems: [`the revocation lists cannot be checked: ${error.message}`],
      expiresAtMs: undefined
    }))
  )

export const logListProblems = ({ clientAuthorities, clientRevocations }: TlsOptions): Effect.Effect<void> =>
  Effect.gen(function* () {
    if (clientAuthorities === undefined || clientRevocations === undefined) return
    for (const problem of (yield* listsReportOf(clientAuthorities, clientRevocations)).problems)
      yield* Effect.logError("good client certificates are refused", problem)
  })

/** The certificates now; `use` gets them again whenever they have changed, and by `reload`. */
export const follow = (options: TlsOptions, use: (context: SecureContextOptions) => void) =>
  Effect.gen(function* () {
    const read = Effect.tryPromise({
      try: () => readCertificates(options),
      catch: (error): Failure => ({ message: error instanceof Error ? error.message : String(error) })
    })
    const reload = Effect.map(read, use)
    const first = yield* read
    yield* whenChanged(options, reload)
    return { first, reload }
  })
