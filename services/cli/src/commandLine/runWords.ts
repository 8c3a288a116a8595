/**
 * Answers a command line: prints help, the version or completions, explains wrong usage, or runs the command.
 */
import { version } from "@effectmq/schemas/Version"
import * as CliConfig from "effect/cli/CliConfig"
import * as CliError from "effect/cli/CliError"
import * as CliOutput from "effect/cli/CliOutput"
import * as Command from "effect/cli/Command"
import * as GlobalFlag from "effect/cli/GlobalFlag"
import * as Effect from "effect/Effect"
import type { LogLevel } from "effect/LogLevel"
import * as References from "effect/References"
import { type CliFailure, usage } from "../CliFailure.js"
import { type CommandInfo, commandTree, findCommand, type Parameter } from "./CommandTree.js"
import * as Help from "./Help.js"
import { fromMosquittoOptions, takesText } from "./MosquittoOptions.js"
import { line } from "../output/Output.js"
import { unknownCommand, usageError } from "./UsageErrors.js"
import { type ReadWords, readWords } from "./readWords.js"

type Root = Command.Command<"effectmq", object, object, CliFailure, Command.Environment>

const logLevelsByWord: ReadonlyMap<string, LogLevel> = new Map([
  ["all", "All"],
  ["trace", "Trace"],
  ["debug", "Debug"],
  ["info", "Info"],
  ["warning", "Warn"],
  ["error", "Error"],
  ["fatal", "Fatal"],
  ["none", "None"]
])

const completion = Effect.promise(() => import("./Completion.js"))

const printScript = (shell: string) =>
  Effect.flatMap(completion, ({ script }) => {
    const text = script(shell)
    return text === undefined ? Effect.fail(usage("--completions: expected bash, zsh or fish")) : line(text)
  })

/** A whole number may be written in any way that JavaScript reads, such as `1e6` or `0x10`. */
const plainValue = (parameter: Parameter | undefined, text: string): string =>
  parameter?.value === "integer" && text.trim() !== "" ? String(Number(text)) : text

const wordsForParser = ({ parameters, path }: CommandInfo, { operands, options }: ReadWords): ReadonlyArray<string> => [
  ...path,
  ...options.map(([option, value]) => `${option.name}=${plainValue(option, value)}`),
  "--",
  ...operands.map((operand, at) => plainValue(parameters[at], operand))
]

/** Undefined if the command has a place for each operand, and a value for each argument and repeatable option that needs one. */
const countProblem = (command: CommandInfo, { operands, options }: ReadWords): string | undefined => {
  const { parameters } = command
  const empty = command.options.find((one) => one.isRepeatable && one.isRequired && !options.some(([given]) => given === one))
  if (empty !== undefined) return `Expected at least 1 value(s) for option: '${empty.name}'`
  const missing = parameters[operands.length]
  if (missing?.isRequired) return `Missing argument ${missing.name}`
  const surplus = parameters.some(({ isRepeatable }) => isRepeatable) ? undefined : operands[parameters.length]
  return surplus === undefined ? undefined : `Received unknown argument: '${surplus}'`
}

const runCommand = (
  root: Root,
  tree: CommandInfo,
  words: ReadonlyArray<string>
): Effect.Effect<void, CliFailure, Command.Environment> =>
  Effect.suspend(() => {
    const found = findCommand(tree, words)
    const refuse = (problem: string) => Effect.fail(usage(usageError(found, words, problem)))
    const parse = (given: ReadonlyArray<string>, builtIns: ReadonlyArray<GlobalFlag.BuiltIn> = []) =>
      Command.runWith(root, { version, renderErrors: false })(given).pipe(
        Effect.provideService(CliConfig.CliConfig, { builtIns }),
        Effect.provideService(CliOutput.Presenter, { present: () => Effect.void }),
        Effect.catchIf(CliError.isCliError, (error) =>
          refuse((error._tag === "ShowHelp" ? (error.errors[0] ?? error) : error).message)
        )
      )
    if (found.subcommands.length > 0 && words[found.path.length] === "--")
      return runCommand(root, tree, words.toSpliced(found.path.length, 1))
    const unknown = unknownCommand(found, words)
    if (unknown !== undefined) return Effect.fail(usage(unknown))
    const read = readWords(found, words)
    const shell = read.builtIns.get("--completions")
    if (shell !== undefined) return printScript(shell)
    const levelWord = read.builtIns.get("--log-level")
    if (levelWord !== undefined) {
      const level = logLevelsByWord.get(levelWord)
      if (level === undefined) return refuse(`--log-level: expected one of ${[...logLevelsByWord.keys()].join(", ")}`)
      // The option may stand before a subcommand, so the command is looked up again.
      const others = words.filter((word, at) => !/^--log-level(=|$)/.test(word) && words[at - 1] !== "--log-level")
      return Effect.provideService(runCommand(root, tree, others), References.MinimumLogLevel, level)
    }
    if (read.builtIns.has("--wizard")) return parse([...found.path, "--wizard"], [GlobalFlag.Wizard])
    if (read.builtIns.has("--version")) return line(`${version}\n`)
    const problem = countProblem(found, read)
    if (problem !== undefined) return refuse(problem)
    if (found.subcommands.length > 0) return line(Help.page(found))
    return parse(wordsForParser(found, read))
  })

export interface Invocation {
  readonly effect: Effect.Effect<void, CliFailure, Command.Environment>
  /** Whether the words start a broker. */
  readonly isBroker: boolean
}

export const runWords = (root: Root, given: ReadonlyArray<string>): Invocation => {
  const tree = commandTree(root)
  const found = findCommand(tree, given)
  const [commandName] = found.path
  const words = commandName === "pub" || commandName === "sub" ? fromMosquittoOptions(given) : given
  const beforeOperands = words.includes("--") ? words.slice(0, words.indexOf("--")) : words
  const isHelpWanted = beforeOperands.some((word, at) => (word === "--help" || word === "-h") && !takesText(words[at - 1]))

  const effect = Effect.gen(function* () {
    if (words[0] === "__complete") {
      const candidates = yield* (yield* completion).candidates(tree, words.slice(words[1] === "--" ? 2 : 1))
      return candidates.length === 0 ? undefined : yield* line(candidates.join("\n"))
    }
    if (words[0] === "--completions") return yield* printScript(words[1] ?? "")
    return yield* isHelpWanted ? line(Help.page(found)) : runCommand(root, tree, words)
  })
  return { effect, isBroker: commandName === "start" && !isHelpWanted }
}
