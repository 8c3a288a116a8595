/**
 * Decides which words of a command line are options, values and operands. Effect's parser then gets them in a form that has only one reading.
 *
 * Scripts depend on these rules, which differ from Effect's own:
 * - The word after an option is its value, even if it begins with a dash.
 * - Any other word that names no option is an operand, even if it begins with a dash. So is the repetition of a single option.
 * - Single options after a first operand that begins with a dash are operands too. A misspelled option is thus rarely taken for a name.
 * - The values of a repeatable option are trimmed, and empty ones are left out.
 */
import { type CommandInfo, findOption, type Parameter } from "./CommandTree.js"

export interface ReadWords {
  /** A flag has the value `true` or `false`. */
  readonly options: ReadonlyArray<readonly [option: Parameter, value: string]>
  readonly operands: ReadonlyArray<string>
  /** The values of the options that every command has without declaring them. */
  readonly builtIns: ReadonlyMap<string, string>
}

const truthByWord: ReadonlyMap<string | undefined, string> = new Map([
  ...["true", "1", "y", "yes", "on"].map((word) => [word, "true"] as const),
  ...["false", "0", "n", "no", "off"].map((word) => [word, "false"] as const)
])

const builtInFlags = ["--version", "--wizard"]
const builtInOptions = ["--completions", "--log-level"]

/** The flags of a word such as `-rl`, or undefined for any other word. */
const clusterOf = (command: CommandInfo, word: string): ReadonlyArray<Parameter> | undefined => {
  if (!/^-[^-]{2,}$/.test(word)) return undefined
  const letters = Array.from(word.slice(1))
  const flags = new Set(letters.flatMap((letter) => findOption(command, `-${letter}`) ?? []))
  return flags.size === letters.length && flags.values().every(({ value }) => value === undefined) ? [...flags] : undefined
}

/** `words` begin with the path of the command. */
export const readWords = (command: CommandInfo, words: ReadonlyArray<string>): ReadWords => {
  const end = words.includes("--") ? words.indexOf("--") : words.length
  const rest = words.slice(command.path.length, end)
  const options: Array<readonly [Parameter, string]> = []
  const operands: Array<string> = []
  const builtIns = new Map<string, string>()
  const seen = new Set<Parameter>()
  // Built-in options count only before the command's own options, or after a leading operand.
  let takesBuiltIns = true
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [, name = word, attached] = /^(--[^=]+)=(.+)$/s.exec(word) ?? []
    if (takesBuiltIns && builtInFlags.includes(name)) {
      builtIns.set(name, "true")
      continue
    }
    if (takesBuiltIns && builtInOptions.includes(name) && (attached ?? rest[0]) !== undefined) {
      builtIns.set(name, attached ?? rest.shift() ?? "")
      continue
    }
    if (word.startsWith("-") && operands.length === 0) takesBuiltIns = false
    const cluster = clusterOf(command, word)
    if (cluster?.every((flag) => !seen.has(flag))) {
      for (const flag of cluster) {
        seen.add(flag)
        options.push([flag, "true"])
      }
      continue
    }
    const option = findOption(command, name)
    const isClosed = option === undefined || seen.has(option) || (!option.isRepeatable && operands[0]?.startsWith("-"))
    const value = isClosed ? undefined : takeValue(option, attached, rest)
    if (option === undefined || value === undefined) {
      operands.push(word)
      continue
    }
    if (!option.isRepeatable) {
      seen.add(option)
      options.push([option, value])
    } else if (value !== "") options.push([option, value.trim()])
  }
  return { options, operands: [...operands, ...words.slice(end + 1)], builtIns }
}

/** Removes the value from `rest` if it is there. Undefined if the option has no valid value. */
const takeValue = (option: Parameter, attached: string | undefined, rest: Array<string>): string | undefined => {
  if (option.value !== undefined) return attached ?? rest.shift() ?? (option.isRepeatable ? "" : undefined)
  if (attached !== undefined) return truthByWord.get(attached)
  return truthByWord.has(rest[0]) ? truthByWord.get(rest.shift()) : "true"
}
