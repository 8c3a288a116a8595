/**
 * The question before a command loses data. A script is not asked about a loss that the command's name states, and needs `--yes` for any other.
 */
import process from "node:process"
import { createInterface } from "node:readline"
import { consentAdvice } from "@effectmq/schemas/admin/AdminError"
import type { Consent } from "@effectmq/schemas/admin/Queries"
import * as Effect from "effect/Effect"
import { type CliFailure, ConsentNeeded, failed } from "../CliFailure.js"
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

/** Sends a request. If the broker wants consent to a loss, gets that as `requireConsent` does, and sends the request again with it. */
export const withConsent = <A>(
  options: { readonly yes: boolean },
  send: (consent: Consent) => Effect.Effect<A, CliFailure>
): Effect.Effect<A, CliFailure> =>
  Effect.catch(send({}), (failure) =>
    failure instanceof ConsentNeeded
      ? Effect.andThen(requireConsent(options, failure.message.replace(consentAdvice, "")), send({ loss: "accept" }))
      : Effect.fail(failure)
  )
