/**
 * Runs a command as the whole process, and chooses the exit code. The code is 0 only if the command has finished its work.
 */
import { constants } from "node:os"
import process from "node:process"
import { redactText } from "@effectmq/schemas/config/Redaction"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import { CliFailure, exitCodes } from "../CliFailure.js"
import { printable } from "../output/Output.js"
import { isWindows, stopMessage } from "../launcher/lifeline.js"

/** How the running command may end. */
export interface Ending {
  /** The command runs until it is stopped, so a stop by a signal is a success. */
  readonly isStopSuccess: boolean
  /** What happens if the reader of standard output goes away, as `head` does. `continue`: the work is finished without its output. */
  readonly withoutReader: "continue" | "succeed" | "fail"
}

export const endings = {
  /** The default: a command whose work has an end. */
  finite: { isStopSuccess: false, withoutReader: "continue" },
  /** Its output is the result of its work, and cannot be printed again. */
  producing: { isStopSuccess: false, withoutReader: "fail" },
  /** It shows events until it is stopped or its reader goes away. */
  watching: { isStopSuccess: true, withoutReader: "succeed" },
  serving: { isStopSuccess: true, withoutReader: "fail" },
  /** It waits for its next run. */
  scheduled: { isStopSuccess: true, withoutReader: "continue" }
} as const satisfies Record<string, Ending>

let ending: Ending = endings.finite

/** Applies from now on. */
export const setEnding = (next: Ending): Effect.Effect<void> =>
  Effect.sync(() => {
    ending = next
  })

const complain = (message: string): void => void process.stderr.write(`effectmq: ${redactText(message)}\n`)

/** As shells report a process that a signal has ended. */
const codeOfSignal = (signal: NodeJS.Signals): number => 128 + constants.signals[signal]

const codeOfFailure = (cause: Cause.Cause<unknown>): number => {
  // A finalizer cannot fail, so it reports its failure as a defect.
  const first = Cause.squash(cause)
  complain(first instanceof CliFailure ? printable(first.message) : Cause.pretty(cause))
  return first instanceof CliFailure ? exitCodes[first.kind] : exitCodes.failed
}

/** One Ctrl-C can arrive twice: from the terminal, and from npm or the launcher, which pass it on. */
const sameSignalMs = 500
/** It is longer than a local cluster waits for its nodes. A broker has a deadline of its own. */
const stopMsMax = 90_000

/** A broker reads its configuration again on SIGHUP, and can be stopped successfully from the very beginning. */
export const runProcess = (command: Effect.Effect<unknown, unknown>, { isBroker }: { readonly isBroker: boolean }): void => {
  // This is the code if the event loop runs empty while the command still waits for something.
  process.exitCode = exitCodes.failed
  if (isBroker) ending = endings.serving
  let stopped: { readonly code: number; readonly message: string | undefined } | undefined
  /** The code that the command has ended with. Its output may still be on its way. */
  let finalCode: number | undefined
  /** Not 0 if output that matters was lost. */
  let outputCode = 0
  /** Whether a further signal is a new request, and not a duplicate of the one that began the stop. */
  let isSignalNew = false

  const fiber = Effect.runFork(command)
  const giveUp = () => {
    complain(`the command has not stopped within ${stopMsMax / 1000} s`)
    process.exit(stopped?.code || exitCodes.failed)
  }
  const stop = (code: number, message?: string) => {
    if (stopped !== undefined) return
    stopped = { code, message }
    // The stop may block the event loop for longer than this. A duplicate that has waited meanwhile is delivered before the immediate.
    setTimeout(() => setImmediate(() => (isSignalNew = true)), sameSignalMs).unref()
    // A hang-up can arrive twice too, and must not kill a broker that has already removed its handler.
    if (isBroker) process.on("SIGHUP", () => {})
    else setTimeout(giveUp, stopMsMax).unref()
    fiber.interruptUnsafe()
  }

  process.stdout.on("error", ({ code, message }: NodeJS.ErrnoException) => {
    if (code === "EPIPE" && ending.withoutReader === "continue") return
    if (code === "EPIPE" && ending.withoutReader === "succeed") return stop(0)
    if (outputCode === 0) complain(`standard output cannot be written: ${message}`)
    outputCode = code === "EPIPE" ? codeOfSignal("SIGPIPE") : exitCodes.failed
    if (ending.withoutReader !== "continue") stop(outputCode)
  })
  // Nothing can be reported about standard error, and the command's work does not depend on it.
  if (!isBroker) process.stderr.on("error", () => {})

  const onSignal = (signal: NodeJS.Signals) => {
    const code = codeOfSignal(signal)
    if (finalCode !== undefined) process.exit(finalCode || code)
    if (stopped === undefined)
      return ending.isStopSuccess ? stop(0) : stop(code, `stopped by ${signal} before the command had finished`)
    // The first signal asks for an orderly stop, and the second one does not wait for it.
    if (isSignalNew) process.exit(stopped.code || exitCodes.failed)
  }
  for (const signal of ["SIGINT", isWindows ? "SIGBREAK" : "SIGTERM"]) process.on(signal, onSignal)
  // On Windows, SIGHUP means only that the console is closing.
  if (!isBroker || isWindows) process.on("SIGHUP", onSignal)
  if (isBroker && isWindows) process.on("message", (message) => message === stopMessage && stop(0))

  const codeOf = (exit: Exit.Exit<unknown, unknown>): number => {
    if (Exit.isSuccess(exit)) return 0
    if (stopped === undefined || !Cause.hasInterruptsOnly(exit.cause)) return codeOfFailure(exit.cause)
    if (stopped.message !== undefined) complain(stopped.message)
    return stopped.code
  }

  fiber.addObserver((exit) => {
    const code = codeOf(exit)
    const isPending = process.stdout.writableLength > 0
    if (isBroker || (stopped !== undefined && (code !== 0 || ending.isStopSuccess))) process.exit(code || outputCode)
    finalCode = code
    // The error of the last write is reported in a later turn of the event loop.
    const exitSoon = () => setImmediate(() => process.exit(code || outputCode))
    // A pipe takes 64 KiB at once, and `exit` would drop the rest.
    if (isPending) process.stdout.write("", exitSoon)
    else exitSoon()
  })
}
