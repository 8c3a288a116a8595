/**
 * What `--help` prints: one row for each subcommand, argument and option, then examples, all within the width of a terminal.
 */
import { type CommandInfo, fullNameOf, nameOf, type Parameter } from "./CommandTree.js"
import { examplesByCommand } from "./Examples.js"
import { wrap } from "../output/Output.js"

type Row = readonly [name: string, about: string]

const widthMax = 110
const nameWidthMax = 34
/** A group of commands shows one example for each of its first subcommands. */
const groupExamplesMax = 3

const columns = (rows: ReadonlyArray<Row>): ReadonlyArray<string> => {
  const width = Math.min(nameWidthMax, Math.max(...rows.map(([name]) => name.length)))
  return rows.flatMap(([name, about]) => {
    const lines = wrap(about, widthMax - width - 4)
    const isOnOwnLine = name.length > width
    const indented = lines.map((line, at) => `  ${(at === 0 && !isOnOwnLine ? name : "").padEnd(width)}  ${line}`.trimEnd())
    return isOnOwnLine ? [`  ${name}`, ...indented] : indented
  })
}

const aboutOf = ({ description, fallback }: Parameter, notes: ReadonlyArray<string> = []): string => {
  const all = fallback === undefined ? notes : [...notes, `default: ${fallback}`]
  return all.length === 0 ? description : `${description} (${all.join(", ")})`
}

const optionRow = (option: Parameter): Row => {
  const { aliases, isRepeatable, isRequired, name, value } = option
  const names = aliases.length === 0 ? `    ${name}` : [...aliases, name].join(", ")
  const notes = [...(isRequired ? ["required"] : []), ...(isRepeatable ? ["repeatable"] : [])]
  return [value === undefined ? names : `${names} ${value}${isRepeatable ? "..." : ""}`, aboutOf(option, notes)]
}

const usageOf = ({ isRepeatable, isRequired, name }: Parameter): string => {
  const word = isRepeatable ? `${name}...` : name
  return isRequired ? word : `[${word}]`
}

/** Each is a command line for a POSIX shell. */
export const examplesOf = ({ path, subcommands }: CommandInfo): ReadonlyArray<string> =>
  examplesByCommand[path.join(" ")]?.map((words) => ["effectmq", ...path, words].join(" ").trimEnd()) ??
  subcommands.slice(0, groupExamplesMax).flatMap((subcommand) => examplesOf(subcommand).slice(0, 1))

const unitNotes: Readonly<Record<string, string>> = {
  duration: "A duration has the unit ms, s, m, h, d or w, as in 90s, 1h30m or 7d.",
  size: "A size has the unit B, KiB, MiB, GiB or TiB (powers of 1024), or kB, MB, GB or TB (powers of 1000).",
  time: "A time is a date such as 2026-01-31T09:00Z, or a duration such as 2h, which means that long ago."
}

export const page = (command: CommandInfo): string => {
  const { description, options, parameters, path, subcommands } = command
  const name = fullNameOf(command)
  const section = (title: string, lines: ReadonlyArray<string>) => (lines.length === 0 ? [] : [[`${title}:`, ...lines]])
  const usage = [
    name,
    ...(subcommands.length > 0 ? ["COMMAND"] : []),
    ...parameters.map(usageOf),
    ...(options.length > 0 ? ["[options]"] : [])
  ]
  const notes = [
    ...Object.entries(unitNotes).flatMap(([word, note]) => (options.some(({ value }) => value === word) ? [note] : [])),
    ...(subcommands.length > 0 ? [`Run ${name} COMMAND --help for details.`] : []),
    ...(path.length === 0
      ? ["effectmq --version prints the version. effectmq --completions bash|zsh|fish prints a completion script."]
      : [])
  ]
  return [
    wrap(`${name}: ${description}`, widthMax),
    [`Usage: ${usage.join(" ")}`],
    ...section("Commands", columns(subcommands.map((one) => [nameOf(one), one.description]))),
    ...section("Arguments", columns(parameters.map((one) => [one.name, aboutOf(one)]))),
    ...section("Options", columns(options.map(optionRow))),
    ...section(
      "Examples",
      examplesOf(command).map((example) => `  ${example}`)
    ),
    ...(notes.length === 0 ? [] : [notes])
  ]
    .map((lines) => lines.join("\n"))
    .join("\n\n")
}
