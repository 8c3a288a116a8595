/**
 * The commands with their arguments and options as plain data, for help, completion and usage errors.
 *
 * It is read from the parser's own descriptors, so it cannot disagree with the parser. `@effect/cli` has no public way to get at
 * nested subcommands or at default values, so the node types below mirror its pinned version. Help.test.ts walks every command.
 */
import type { HelpDoc } from "@effect/cli/HelpDoc"
import type { Span } from "@effect/cli/HelpDoc/Span"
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

interface SingleNode {
  readonly _tag: "Single"
  readonly name: string
  /** Only options have these two. */
  readonly fullName?: string
  readonly aliases?: ReadonlyArray<string>
  readonly pseudoName: Option.Option<string>
  readonly description: HelpDoc
  readonly primitiveType: { readonly _tag: string; readonly alternatives?: ReadonlyArray<readonly [string, unknown]> }
}

type Wrapper = { readonly options: ParameterNode } | { readonly args: ParameterNode } | { readonly argumentOption: ParameterNode }

type ParameterNode =
  | SingleNode
  | { readonly _tag: "Empty" }
  | { readonly _tag: "Both"; readonly left: ParameterNode; readonly right: ParameterNode }
  | ({ readonly _tag: "Map" } & Wrapper)
  | ({ readonly _tag: "Variadic"; readonly min: Option.Option<number> } & Wrapper)
  | ({ readonly _tag: "WithDefault"; readonly fallback: unknown } & Wrapper)

type CommandNode =
  | {
      readonly _tag: "Standard"
      readonly name: string
      readonly description: HelpDoc
      readonly options: ParameterNode
      readonly args: ParameterNode
    }
  | { readonly _tag: "Map"; readonly command: CommandNode }
  | { readonly _tag: "Subcommands"; readonly parent: CommandNode; readonly children: ReadonlyArray<CommandNode> }

const spanText = (span: Span): string =>
  span._tag === "Sequence"
    ? spanText(span.left) + spanText(span.right)
    : typeof span.value === "string"
      ? span.value
      : spanText(span.value)

const textOf = (doc: HelpDoc): string =>
  doc._tag === "Sequence" ? `${textOf(doc.left)} ${textOf(doc.right)}` : doc._tag === "Paragraph" ? spanText(doc.value) : ""

const valueByType: Readonly<Record<string, string>> = { Integer: "integer", Float: "number", Path: "file" }

const singleOf = ({ aliases = [], description, fullName, name, primitiveType, pseudoName }: SingleNode): Parameter => {
  const [text = "", fallback] = textOf(description).split("; default: ")
  const choices = primitiveType.alternatives?.map(([word]) => word)
  const isFlag = primitiveType._tag === "Bool"
  const ownWord = fullName === undefined ? undefined : Option.getOrUndefined(pseudoName)
  return {
    name: fullName ?? name,
    aliases: aliases.map((alias) => (alias.length === 1 ? `-${alias}` : `--${alias}`)),
    value: isFlag ? undefined : (ownWord ?? choices?.join("|") ?? valueByType[primitiveType._tag] ?? "text"),
    choices,
    description: text,
    fallback,
    isRequired: !isFlag,
    isRepeatable: false
  }
}

const parametersOf = (node: ParameterNode): ReadonlyArray<Parameter> => {
  if (node._tag === "Empty") return []
  if (node._tag === "Single") return [singleOf(node)]
  if (node._tag === "Both") return [...parametersOf(node.left), ...parametersOf(node.right)]
  const inner = parametersOf("options" in node ? node.options : "args" in node ? node.args : node.argumentOption)
  if (node._tag === "Map") return inner
  if (node._tag === "Variadic") {
    return inner.map((one) => ({ ...one, isRepeatable: true, isRequired: Option.getOrElse(node.min, () => 0) > 0 }))
  }
  // A flag is off unless it is given.
  const fallback = Option.isOption(node.fallback) || node.fallback === false ? undefined : String(node.fallback)
  return inner.map((one) => ({ ...one, isRequired: false, fallback: one.fallback ?? fallback }))
}

/** `parentPath` is undefined for the root. */
const infoOf = (node: CommandNode, parentPath: ReadonlyArray<string> | undefined): CommandInfo => {
  if (node._tag === "Map") return infoOf(node.command, parentPath)
  if (node._tag === "Subcommands") {
    const parent = infoOf(node.parent, parentPath)
    return { ...parent, subcommands: node.children.map((child) => infoOf(child, parent.path)) }
  }
  return {
    path: parentPath === undefined ? [] : [...parentPath, node.name],
    description: textOf(node.description),
    parameters: parametersOf(node.args),
    options: parametersOf(node.options),
    subcommands: []
  }
}

export const commandTree = (root: { readonly descriptor: unknown }): CommandInfo =>
  infoOf(root.descriptor as CommandNode, undefined)

export const nameOf = ({ path }: CommandInfo): string => path.at(-1) ?? "effectmq"

export const fullNameOf = ({ path }: CommandInfo): string => ["effectmq", ...path].join(" ")

/** The deepest command that the leading words name. */
export const findCommand = (command: CommandInfo, [word, ...rest]: ReadonlyArray<string>): CommandInfo => {
  const subcommand = command.subcommands.find((one) => nameOf(one) === word)
  return subcommand === undefined ? command : findCommand(subcommand, rest)
}

export const findOption = ({ options }: CommandInfo, word: string): Parameter | undefined =>
  options.find(({ aliases, name }) => name === word || aliases.includes(word))
