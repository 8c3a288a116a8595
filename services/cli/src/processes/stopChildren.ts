/**
 * Stops the broker processes that a command has started.
 */
import type { ChildProcess } from "node:child_process"
import * as Effect from "effect/Effect"
import { failed } from "../CliFailure.js"
import { isWindows, stopMessage } from "../launcher/lifeline.js"

/** Answers how the process ended, if that was not in order. A process that is still starting has no handler yet, and dies of the signal. */
const stop = (child: ChildProcess, waitMsMax: number) =>
  Effect.callback<string | undefined>((resume) => {
    if (child.exitCode !== null || child.signalCode !== null) return resume(Effect.succeed(undefined))
    const timer = setTimeout(() => child.kill("SIGKILL"), waitMsMax)
    child.once("exit", (code, signal) => {
      clearTimeout(timer)
      if (code === 0 || signal === "SIGTERM" || signal === "SIGINT") return resume(Effect.succeed(undefined))
      resume(Effect.succeed(signal === null ? `ended with exit code ${code}` : `was killed (${signal})`))
    })
    // Sending fails if the process is just ending.
    if (isWindows) child.send(stopMessage, () => {})
    else child.kill("SIGTERM")
  })

/** For a finalizer. If a process does not stop in order, a `CliFailure` is the defect, so that the command does not report success. */
export const stopChildren = (children: ReadonlyArray<readonly [name: string, child: ChildProcess]>, waitMsMax: number) =>
  Effect.gen(function* () {
    const ends = yield* Effect.forEach(children, ([, child]) => stop(child, waitMsMax), { concurrency: "unbounded" })
    const problems = children.flatMap(([name], at) => (ends[at] === undefined ? [] : [`${name} ${ends[at]}`]))
    if (problems.length > 0) yield* Effect.die(failed(`the stop was not orderly: ${problems.join(", ")}`))
  })
