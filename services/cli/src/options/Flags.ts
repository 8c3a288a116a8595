/**
 * The kinds of options and arguments that most commands have. Each has a description for the help, and an option may have a short alias.
 */
import * as Argument from "effect/cli/Argument"
import * as CliError from "effect/cli/CliError"
import * as Flag from "effect/cli/Flag"
import * as Effect from "effect/Effect"
import * as FileSystem from "effect/FileSystem"

const described =
  <A>(make: (name: string) => Flag.Flag<A>) =>
  (name: string, description: string, alias?: string): Flag.Flag<A> =>
    Flag.withDescription(alias === undefined ? make(name) : Flag.withAlias(make(name), alias), description)

type Described = Parameters<ReturnType<typeof described>>

export const flag = described((name) => Flag.withDefault(Flag.Boolean(name), false))
export const text = described(Flag.String)
export const integer = described(Flag.Int)

export const optionalText = (...given: Described) => Flag.optional(text(...given))
export const optionalInteger = (...given: Described) => Flag.optional(integer(...given))
export const repeatedText = (...given: Described) => Flag.atLeast(text(...given), 0)

export const optionalChoice = <const A extends string>(name: string, choices: ReadonlyArray<A>, description: string) =>
  Flag.optional(Flag.withDescription(Flag.Literals(name, choices), description))

export const argument = (name: string, description: string) => Argument.withDescription(Argument.String(name), description)

/** Refuses a value with exactly this text. */
export const refuse = (problem: string): Effect.Effect<never, CliError.UserError> =>
  Effect.fail(new CliError.UserError({ cause: problem, userMessage: problem }))

/** For an option or an argument that names a file. The path stays as it was given, for later messages. */
export const readFile = (path: string) =>
  Effect.gen(function* () {
    const files = yield* FileSystem.FileSystem
    if (!(yield* files.exists(path))) return yield* refuse(`the file ${path} does not exist`)
    if ((yield* files.stat(path)).type !== "File") return yield* refuse(`Expected path '${path}' to be a regular file`)
    return [path, yield* files.readFile(path)] as const
  }).pipe(Effect.catchTag("PlatformError", ({ message }) => refuse(`Could not read file (${path}): ${message}`)))
