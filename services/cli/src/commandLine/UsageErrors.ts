/**
 * Explains wrong usage. The parser's own messages often omit the option that is wrong, so the words are checked again here.
 */
import { nearest } from "@effectmq/schemas/config/Nearest"
import { type CommandInfo, findOption, fullNameOf, nameOf, type Parameter } from "./CommandTree.js"

const suggestion = (word: string, known: ReadonlyArray<string>): string => {
  const meant = nearest(word, known)
  return meant === undefined ? "" : `. Did you mean ${meant}?`
}

/** Undefined unless a word is in the place of a subcommand and names none. */
export const unknownCommand = (command: CommandInfo, words: ReadonlyArray<string>): string | undefined => {
  const word = words[command.path.length]
  if (command.subcommands.length === 0 || word === undefined || word.startsWith("-")) return undefined
  const names = command.subcommands.map(nameOf)
  return `unknown command "${word}"${suggestion(word, names)}\nThe commands of ${fullNameOf(command)} are: ${names.join(", ")}`
}

const valueProblem = ({ choices, name, value }: Parameter, given: string): string | undefined => {
  if (choices !== undefined && !choices.includes(given)) return `${name} ${given}: expected one of ${choices.join(", ")}`
  const isWholeNumber = given.trim() !== "" && Number.isSafeInteger(Number(given))
  return value === "integer" && !isWholeNumber ? `${name} ${given}: expected a whole number` : undefined
}

const firstProblem = (command: CommandInfo, words: ReadonlyArray<string>): string | undefined => {
  const rest = words.slice(command.path.length)
  const seen = new Set<Parameter>()
  const operands: Array<string> = []
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === "--") operands.push(...rest.splice(0))
    else if (!/^--?[A-Za-z]/.test(word)) operands.push(word)
    else {
      const [name = "", attached] = word.split(/=(.*)/s)
      const option = findOption(command, name)
      // The parser also reads `-rl` as two flags.
      if (option === undefined && /^-[A-Za-z]{2}/.test(name) && findOption(command, name.slice(0, 2))) return undefined
      if (option === undefined)
        return `unknown option ${name}${suggestion(
          name,
          command.options.map((one) => one.name)
        )}`
      if (seen.has(option) && !option.isRepeatable) return `${option.name} can be given only once`
      seen.add(option)
      if (option.value === undefined) continue
      const given = attached ?? rest.shift()
      const problem = given === undefined ? `${option.name} needs a value` : valueProblem(option, given)
      if (problem !== undefined) return problem
    }
  }
  for (const parameter of command.parameters) {
    const [given] = operands.splice(0, parameter.isRepeatable ? operands.length : 1)
    if (given === undefined && parameter.isRequired) return `the argument ${parameter.name} is required`
    const problem = given === undefined ? undefined : valueProblem({ ...parameter, name: "invalid argument" }, given)
    if (problem !== undefined) return problem
  }
  const missing = command.options.find((option) => option.isRequired && !seen.has(option))
  if (missing !== undefined) return `the option ${missing.name} is required`
  return operands.length === 0 ? undefined : `unexpected argument "${operands[0]}"`
}

/** For words that the parser has refused with `parserMessage`. */
export const usageError = (command: CommandInfo, words: ReadonlyArray<string>, parserMessage: string): string => {
  return `${firstProblem(command, words) ?? parserMessage.trim()}\nSee ${fullNameOf(command)} --help`
}
