/**
 * The kinds of options and arguments that most commands have. Each has a description for the help, and an option may have a short alias.
 */
import * as Args from "@effect/cli/Args"
import * as Options from "@effect/cli/Options"

const described =
  <A>(make: (name: string) => Options.Options<A>) =>
  (name: string, description: string, alias?: string): Options.Options<A> =>
    Options.withDescription(alias === undefined ? make(name) : Options.withAlias(make(name), alias), description)

type Described = Parameters<ReturnType<typeof described>>

export const flag = described(Options.boolean)
export const text = described(Options.text)
export const integer = described(Options.integer)

export const optionalText = (...given: Described) => Options.optional(text(...given))
export const optionalInteger = (...given: Described) => Options.optional(integer(...given))
export const repeatedText = (...given: Described) => Options.repeated(text(...given))

export const optionalChoice = <const A extends string>(name: string, choices: ReadonlyArray<A>, description: string) =>
  Options.optional(Options.withDescription(Options.choice(name, choices), description))

export const argument = (name: string, description: string) => Args.withDescription(Args.text({ name }), description)
