/**
 * The commands with their arguments and options as plain data, for help, completion and usage errors.
 *
 * It is read from the parser's own description, so it cannot disagree with the parser.
 */
import type * as Command from "effect/cli/Command"
import * as CommandSpec from "effect/cli/CommandSpec"
import * as Option from "effect/Option"

export interface Parameter {
  /** `--topic` for an option, `<name>` for an argument. */
  readonly name: string
  readonly aliases: ReadonlyArray<string>
  /** A word for its value, such as `text` or `duration`. Undefined for a flag. */
  readonly value: string | undefined
  readonly choices: ReadonlyArray<string> | undefined
  readonly description: string
  /** The default in words: the end of a description that has `; default: `, or else the parser's default. */
  readonly fallback: string | undefined
  readonly isRequired: boolean
  readonly isRepeatable: boolean
}

export interface CommandInfo {
  /** The words after `effectmq`. */
  readonly path: ReadonlyArray<string>
  readonly description: string
  readonly parameters: ReadonlyArray<Parameter>
  readonly options: ReadonlyArray<Parameter>
  readonly subcommands: ReadonlyArray<CommandInfo>
}

const valueByType: Readonly<Record<string, string>> = { Int: "integer", Finite: "number" }

const parameterOf = (one: CommandSpec.Flag | CommandSpec.Argument): Parameter => {
  const [description = "", said] = (one.description ?? "").split("; default: ")
  const choices = one.type._tag === "Choice" ? one.type.values : undefined
  const given = one.fallbacks.find((fallback) => fallback._tag === "Default")?.value
  return {
    name: "aliases" in one ? `--${one.name}` : `<${one.name}>`,
    aliases: "aliases" in one ? one.aliases.map((alias) => (alias.length === 1 ? `-${alias}` : `--${alias}`)) : [],
    value: one.type._tag === "Boolean" ? undefined : (one.metavar ?? choices?.join("|") ?? valueByType[one.type._tag] ?? "text"),
    choices,
    description,
    fallback: said ?? (given === undefined || given === false ? undefined : String(given)),
    isRequired: one.variadic === undefined ? one.required : (one.variadic.min ?? 0) > 0,
    isRepeatable: one.variadic !== undefined
  }
}

export const commandTree = (root: Command.Command.Any, path: ReadonlyArray<string> = []): CommandInfo => {
  const spec = Option.getOrThrow(CommandSpec.resolve(root, [root.name, ...path], { builtIns: [] }))
  return {
    path,
    description: spec.description ?? "",
    parameters: spec.arguments.map(parameterOf),
    options: spec.flags.map(parameterOf),
    subcommands: spec.subcommands.map(({ name }) => commandTree(root, [...path, name]))
  }
}

export const nameOf = ({ path }: CommandInfo): string => path.at(-1) ?? "effectmq"

export const fullNameOf = ({ path }: CommandInfo): string => ["effectmq", ...path].join(" ")

/** The deepest command that the leading words name. */
export const findCommand = (command: CommandInfo, [word, ...rest]: ReadonlyArray<string>): CommandInfo => {
  const subcommand = command.subcommands.find((one) => nameOf(one) === word)
  return subcommand === undefined ? command : findCommand(subcommand, rest)
}

export const findOption = ({ options }: CommandInfo, word: string): Parameter | undefined =>
  options.find(({ aliases, name }) => name === word || aliases.includes(word))
