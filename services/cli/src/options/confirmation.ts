/**
 * The question before a command loses data. Without a terminal nothing is asked, so scripts run as they are.
 */
import process from "node:process"
import { createInterface } from "node:readline"
import * as Effect from "effect/Effect"
import { type CliFailure, failed } from "../CliFailure.js"
import * as Flags from "./Flags.js"

export const yes = Flags.flag("yes", "do not ask for confirmation", "y")

/** Reads one line. The question goes to standard error, so that `--json` stays readable. The end of the input is an empty answer. */
export const answerTo = (question: string): Effect.Effect<string> =>
  Effect.callback<string>((resume) => {
    process.stderr.write(question)
    const input = createInterface({ input: process.stdin })
    let answer = ""
    input.once("line", (text) => {
      answer = text.trim()
      input.close()
    })
    input.once("close", () => resume(Effect.succeed(answer)))
    return Effect.sync(() => input.close())
  })

type Loss = string | Effect.Effect<string | undefined, CliFailure>

const isInteractive = (): boolean => process.stdin.isTTY === true && process.stderr.isTTY === true

/** As `confirmLoss`, for a command whose name does not say that it loses data. A script is not asked, but gets the sentence as a warning. */
export const confirmSideEffect = (options: { readonly yes: boolean }, loss: Loss): Effect.Effect<void, CliFailure> =>
  Effect.gen(function* () {
    if (options.yes || isInteractive()) return yield* confirmLoss(options, loss)
    const sentence = typeof loss === "string" ? loss : yield* loss
    if (sentence !== undefined) process.stderr.write(`Warning: ${sentence}\n`)
  })

/** `loss` is a sentence that says what the command loses, or undefined if it loses nothing. It is computed only if there is a user to ask. */
export const confirmLoss = (options: { readonly yes: boolean }, loss: Loss): Effect.Effect<void, CliFailure> =>
  Effect.gen(function* () {
    if (options.yes || !isInteractive()) return
    const sentence = typeof loss === "string" ? loss : yield* loss
    if (sentence === undefined) return
    const answer = yield* answerTo(`${sentence}\nThis cannot be undone. Continue? [y/N] `)
    if (!/^y(es)?$/i.test(answer)) return yield* failed("the command was not confirmed, and nothing was changed")
  })

/** As `confirmLoss`, for a loss that a script cannot have expected. The script fails unless it has given `--yes`. */
export const requireConsent = (options: { readonly yes: boolean }, loss: string): Effect.Effect<void, CliFailure> =>
  options.yes || isInteractive() ? confirmLoss(options, loss) : failed(`nothing was changed, because this needs --yes.\n${loss}`)
