/**
 * A password from an option, from standard input, or asked for.
 */
import process from "node:process"
import { buffer } from "node:stream/consumers"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import { failed, usage } from "../CliFailure.js"
import * as Flags from "./Flags.js"

export const passwordOptions = {
  password: Flag.Redacted("password").pipe(
    Flag.withDescription("the password, which other users of this machine can then see; default: ask for it"),
    Flag.optional
  ),
  passwordStdin: Flags.flag("password-stdin", "read the password from standard input")
}

interface PasswordChoice {
  readonly password: Option.Option<Redacted.Redacted>
  readonly passwordStdin: boolean
}

const readStdin = Effect.tryPromise({
  try: async () => (await buffer(process.stdin)).toString("utf8").replace(/\r?\n$/, ""),
  catch: (error) => failed(`standard input cannot be read: ${String(error)}`)
})

const askedFor = (asked: "once" | "twice") =>
  Effect.gen(function* () {
    const Prompt = yield* Effect.promise(() => import("effect/cli/Prompt"))
    const first = Redacted.value(yield* Prompt.Password({ message: "Password" }))
    if (asked === "once") return first
    const second = Redacted.value(yield* Prompt.Password({ message: "Again" }))
    return first === second ? first : yield* Effect.fail(usage("the passwords do not match"))
  }).pipe(Effect.catchTag("QuitError", () => Effect.fail(failed("cancelled at the password prompt"))))

/** Before the broker is asked for anything. */
export const oneAtMost = ({ password, passwordStdin }: PasswordChoice) =>
  Option.isSome(password) && passwordStdin
    ? Effect.fail(usage("use either --password or --password-stdin, not both"))
    : Effect.void

export const passwordOf = (choice: PasswordChoice, asked: "once" | "twice" = "twice") =>
  Effect.gen(function* () {
    if (Option.isSome(choice.password)) return Redacted.value(choice.password.value)
    if (choice.passwordStdin) return yield* readStdin
    if (process.stdin.isTTY === true) return yield* askedFor(asked)
    return yield* Effect.fail(usage("a password is required: use --password-stdin or --password"))
  })
