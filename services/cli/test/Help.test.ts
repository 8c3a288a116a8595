/**
 * The help of every command, and how the parser's refusals are explained. No command is run.
 */
import * as NodeServices from "@effect/platform-node/NodeServices"
import * as FileSystem from "effect/FileSystem"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { describe, expect, it } from "vitest"
import { type CommandInfo, commandTree, findCommand, fullNameOf } from "../src/commandLine/CommandTree.js"
import { effectmq } from "../src/Effectmq.js"
import { examplesByCommand } from "../src/commandLine/Examples.js"
import { examplesOf, page } from "../src/commandLine/Help.js"
import { bytes, limit, megabytes, milliseconds, period, seconds } from "../src/options/UnitOptions.js"
import { usageError } from "../src/commandLine/UsageErrors.js"
import { outcomeOf, wordsOf } from "./parseOnly.js"

const tree = commandTree(effectmq)
const below = (command: CommandInfo): ReadonlyArray<CommandInfo> => [command, ...command.subcommands.flatMap(below)]
const commands = below(tree)

/** Every path is an empty file. */
const files = FileSystem.layerNoop({
  exists: () => Effect.succeed(true),
  stat: () => Effect.succeed({ type: "File" } as FileSystem.File.Info),
  readFile: () => Effect.succeed(new Uint8Array())
})

const isAccepted = async (line: string) =>
  (await outcomeOf(line.replace("effectmq ", ""), Layer.merge(NodeServices.layer, files)))?.startsWith("runs ")

describe("the help", () => {
  it("reaches nested commands", () => {
    expect(commands.length).toBeGreaterThan(150)
    expect(page(findCommand(tree, ["rocketmq", "group", "set"]))).toMatch(/^ +--retries integer /m)
  })

  it("has an example for every command, and none for a command that does not exist", () => {
    expect(commands.filter((command) => !/^Examples:\n {2}effectmq /m.test(page(command))).map(fullNameOf)).toEqual([])
    const paths = commands.map(({ path }) => path.join(" "))
    expect(Object.keys(examplesByCommand).filter((path) => !paths.includes(path))).toEqual([])
  })

  it("has only examples that the parser accepts", async () => {
    expect(await isAccepted("effectmq topic create orders --retention-ms 7x")).toBe(false)
    expect(await isAccepted("effectmq topic list --unknown")).toBe(false)
    const refused: Array<string> = []
    for (const example of new Set(commands.flatMap(examplesOf))) if (!(await isAccepted(example))) refused.push(example)
    expect(refused).toEqual([])
  })

  it("describes every command, argument and option", () => {
    const undescribed = commands.flatMap((command) =>
      [{ name: "", description: command.description }, ...command.parameters, ...command.options]
        .filter(({ description }) => description === "")
        .map(({ name }) => `${fullNameOf(command)} ${name}`)
    )
    expect(undescribed).toEqual([])
  })

  it("states the default of every optional value, except for filters", () => {
    const unstated = commands.flatMap((command) =>
      command.options
        .filter(({ isRepeatable, isRequired, value }) => value !== undefined && !isRequired && !isRepeatable)
        .filter(({ description, fallback }) => !fallback && !description.startsWith("only "))
        .map(({ name }) => `${fullNameOf(command)} ${name}`)
    )
    expect(unstated).toEqual([])
    expect(page(findCommand(tree, ["topic", "read"]))).toMatch(/--count integer .*\(default: 100\)$/m)
  })

  it("fits a terminal", () => {
    expect(commands.flatMap((command) => page(command).split("\n")).filter((line) => line.length > 112)).toEqual([])
  })
})

describe("wrong usage", () => {
  it.each([
    ["topic create", "the argument <name> is required"],
    ["topic create a b", 'unexpected argument "b"'],
    ["topic create a --partitons 3", "unknown option --partitons. Did you mean --partitions?"],
    ["topic create a --partitions=many", "--partitions many: expected a whole number"],
    ["topic create a --partitions 1 --partitions 2", "--partitions can be given only once"],
    ["topic create a --cleanup all", "--cleanup all: expected one of delete, compact"],
    ["topic create a --partitions", "--partitions needs a value"],
    ["pub -m --help", "the option --topic is required"],
    ["user role alice king", "invalid argument king: expected one of viewer, operator, administrator, none"],
    ["cluster drain two", "invalid argument two: expected a whole number"]
  ])("%s", async (line, problem) => {
    const words = wordsOf(line)
    expect(usageError(findCommand(tree, words), words, "the parser's message")).toContain(problem)
  })
})

it("numbers without a unit keep their meaning", () => {
  expect(["60000", "1m"].map(milliseconds.parse)).toEqual([60_000, 60_000])
  expect(["60", "1m", "1500ms", "", "1GiB"].map(seconds.parse)).toEqual([60, 60, undefined, undefined, undefined])
  expect(["50", "50MB", "1MiB"].map(megabytes.parse)).toEqual([50e6, 50e6, 2 ** 20])
  expect(["0", "-1", "10KB", "9KB", "0B"].map(megabytes.parse)).toEqual([1e6, 1e6, 10_000, undefined, undefined])
  expect(["60", "0s", "1h"].map(period.parse)).toEqual([undefined, undefined, 3_600_000])
  expect(["1024", "1KiB", "none", "-1"].map(limit(bytes).parse)).toEqual([1024, 1024, null, undefined])
})
