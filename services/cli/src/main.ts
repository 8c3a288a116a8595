/**
 * Entry of the command line: runs the command and turns its failure into a line on standard error and an exit code.
 */
import process from "node:process"
import { version } from "@effectmq/server/Version"
import * as Command from "@effect/cli/Command"
import * as ValidationError from "@effect/cli/ValidationError"
import * as NodeContext from "@effect/platform-node/NodeContext"
import * as Cause from "effect/Cause"
import * as Console from "effect/Console"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Fiber from "effect/Fiber"
import * as Option from "effect/Option"
import * as Completion from "./Completion.js"
import { CliFailure, exitCodes, usage } from "./CliFailure.js"
import { commandTree, findCommand } from "./CommandTree.js"
import { effectmq } from "./Effectmq.js"
import * as Help from "./Help.js"
import { fromMosquittoOptions, takesText } from "./MosquittoOptions.js"
import { line, printable } from "./Output.js"
import { unknownCommand, usageError } from "./UsageErrors.js"

const exitCodeOf = (exit: Exit.Exit<unknown, unknown>): number => {
  if (Exit.isSuccess(exit) || Cause.isInterruptedOnly(exit.cause)) return 0
  const failure = Cause.failureOption(exit.cause)
  if (Option.isSome(failure)) {
    // The command's own parser has said already what is wrong.
    if (ValidationError.isValidationError(failure.value)) return exitCodes.usage
    if (failure.value instanceof CliFailure) {
      process.stderr.write(`effectmq: ${printable(failure.value.message)}\n`)
      return exitCodes[failure.value.kind]
    }
  }
  process.stderr.write(`effectmq: ${Cause.pretty(exit.cause, { renderErrorCause: true })}\n`)
  return exitCodes.failed
}

const given = process.argv.slice(2)
const tree = commandTree(effectmq)
const found = findCommand(tree, given)
const [commandName] = found.path
// The parser itself would take `-h HOST` for a question.
const words = commandName === "pub" || commandName === "sub" ? fromMosquittoOptions(given) : given
const beforeOperands = words.includes("--") ? words.slice(0, words.indexOf("--")) : words

/** A group of commands alone is a question too. */
const helpWanted =
  beforeOperands.some((word, at) => (word === "--help" || word === "-h") && !takesText(words[at - 1])) ||
  (words.length === found.path.length && found.subcommands.length > 0)

const command = Effect.gen(function* () {
  if (words[0] === "__complete") {
    const found = yield* Completion.candidates(tree, words.slice(words[1] === "--" ? 2 : 1))
    return found.length === 0 ? undefined : yield* line(found.join("\n"))
  }
  if (words[0] === "--completions") {
    const script = Completion.script(words[1] ?? "")
    return yield* script === undefined ? Effect.fail(usage("--completions: expected bash, zsh or fish")) : line(script)
  }
  if (helpWanted) return yield* line(Help.page(found))
  const unknown = unknownCommand(found, words)
  if (unknown !== undefined) return yield* Effect.fail(usage(unknown))
  const console = { ...(yield* Console.consoleWith(Effect.succeed)) }
  console.error = (text: unknown) =>
    Effect.sync(() => process.stderr.write(`effectmq: ${usageError(found, words, String(text))}\n`))
  return yield* Console.withConsole(
    Command.run(effectmq, { name: "effectmq", version })([...process.argv.slice(0, 2), ...words]),
    console
  )
})

const fiber = Effect.runFork(Effect.provide(command, NodeContext.layer))

// Whoever reads our output may have had enough, as `head` does.
process.stdout.on("error", (error: Error & { readonly code?: string }) => {
  if (error.code === "EPIPE") process.exit(0)
  throw error
})

// One Ctrl-C can arrive twice: from the terminal, and from npm, which passes it on.
const sameSignalMs = 500

let stoppingSinceMs: number | undefined
const stop = () => {
  const nowMs = performance.now()
  if (stoppingSinceMs === undefined) {
    stoppingSinceMs = nowMs
    Effect.runFork(Fiber.interruptAsFork(fiber, fiber.id()))
  } else if (nowMs - stoppingSinceMs > sameSignalMs) {
    // The first signal asked, the second one does not wait.
    process.exit(exitCodes.failed)
  }
}
process.on("SIGINT", stop)
process.on("SIGTERM", stop)
// A broker reads its configuration again.
if (commandName !== "start") process.on("SIGHUP", stop)

fiber.addObserver((exit) => {
  const code = exitCodeOf(exit)
  if (stoppingSinceMs !== undefined || commandName === "start" || process.stdout.writableLength === 0) process.exit(code)
  // A pipe takes 64 KiB at once, and `exit` would drop the rest. A signal ends the wait for its reader.
  stoppingSinceMs = Number.NEGATIVE_INFINITY
  process.stdout.write("", () => process.exit(code))
})
