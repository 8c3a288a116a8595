/**
 * Answers command lines in this process. Each command only reports the values that it was given.
 */
import process from "node:process"
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as Command from "effect/cli/Command"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Redacted from "effect/Redacted"
import * as References from "effect/References"
import { vi } from "vitest"
import { exitCodes } from "../src/CliFailure.js"
import { commands } from "../src/Effectmq.js"
import { rootCommand } from "../src/commandLine/rootCommand.js"
import { runWords } from "../src/commandLine/runWords.js"

export const wordsOf = (line: string) => Array.from(line.matchAll(/'([^']*)'|\S+/g), ([word, quoted]) => quoted ?? word)

const plain = (value: unknown): unknown => {
  if (Option.isOption(value)) return plain(Option.getOrUndefined(value))
  if (Redacted.isRedacted(value)) return Redacted.value(value)
  if (Array.isArray(value)) return value.length === 0 ? undefined : value.map(plain)
  return value instanceof Uint8Array ? Buffer.from(value).toString() : value
}

/** Leaves out options that are absent or off. */
const valuesOf = (given: object): string =>
  Object.entries(given)
    .map(([name, value]) => [name, plain(value)])
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => ` ${name}=${JSON.stringify(value).replaceAll('"', "'")}`)
    .sort()
    .join("")

let report: string | undefined

type Reporting = Command.Command<string, object, object>

const reporting = (command: Command.Command.Any, path: ReadonlyArray<string> = [command.name]): Reporting => {
  const subcommands = command.subcommands.flatMap((group) => group.commands).map((one) => reporting(one, [...path, one.name]))
  // The type of a subcommand has lost its input, which the new handler takes as any object.
  const typed = command as Reporting
  if (subcommands.length > 0) return Command.withSubcommands(typed, subcommands)
  return Command.withHandler(typed, (given) =>
    Effect.map(References.MinimumLogLevel, (level) => {
      report = `runs ${path.join(" ")}${valuesOf(given)}${level === "Info" ? "" : ` logging ${level.toUpperCase()}`}`
    })
  )
}

const root = rootCommand(commands.map((command) => reporting(command)))

/** One line that begins with `runs`, `prints` or `exits`. Of printed text and of the list of commands, it has only the first line. */
export const outcomeOf = async (line: string, provide = NodeServices.layer): Promise<string | undefined> => {
  report = undefined
  const write = vi.spyOn(process.stdout, "write").mockImplementation((text) => {
    report = `prints ${String(text).split("\n")[0]}`
    return true
  })
  return runWords(root, wordsOf(line)).effect.pipe(
    Effect.match({
      onSuccess: () => report,
      onFailure: ({ kind, message }) =>
        `exits ${exitCodes[kind]}: ${message.replace(/\nSee effectmq ?(.*?) ?--help$/, " (see $1)").replace(/\nThe commands .*/, "")}`
    }),
    Effect.provide(provide),
    Effect.ensuring(Effect.sync(() => write.mockRestore())),
    Effect.runPromise
  )
}
