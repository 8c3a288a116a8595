/**
 * A shrunk scenario in a few characters: its seed, and which of the seed's faults it keeps.
 *
 * The text `7:n0.2:p3:single` is seed 7 with the node faults 0 and 2 and the process fault 3, on a single node.
 */
import { relative } from "node:path"
import process from "node:process"
import { type ApplicationScenario, processFaultsOf } from "../ProcessFault.js"

export interface Replay {
  readonly seed: number
  readonly nodeFaults: ReadonlyArray<number>
  readonly processFaults: ReadonlyArray<number>
  readonly isSingleNode: boolean
}

const processFaultsIn = ({ processFaults, seed }: ApplicationScenario) => processFaults ?? processFaultsOf(seed)

/** The whole scenario. */
export const replayOf = (seed: number, scenario: ApplicationScenario): Replay => ({
  seed,
  nodeFaults: [...scenario.faults.keys()],
  processFaults: [...processFaultsIn(scenario).keys()],
  isSingleNode: false
})

const kept = <A>(faults: ReadonlyArray<A>, indexes: ReadonlyArray<number>): ReadonlyArray<A> =>
  indexes.map((index) => {
    const fault = faults[index]
    if (fault === undefined) throw new RangeError(`the replay names fault ${index}, but the scenario has only ${faults.length}`)
    return fault
  })

export const scenarioIn = (whole: ApplicationScenario, replay: Replay): ApplicationScenario => ({
  ...whole,
  nodes: replay.isSingleNode ? [["meta", "journal", "broker"]] : whole.nodes,
  faults: kept(whole.faults, replay.nodeFaults),
  processFaults: kept(processFaultsIn(whole), replay.processFaults)
})

export const formatReplay = ({ isSingleNode, nodeFaults, processFaults, seed }: Replay): string =>
  `${seed}:n${nodeFaults.join(".")}:p${processFaults.join(".")}${isSingleNode ? ":single" : ""}`

export const parseReplay = (text: string): Replay => {
  const [, seed, nodes = "", processes = "", single] = /^(\d+):n([\d.]*):p([\d.]*)(:single)?$/.exec(text) ?? []
  if (seed === undefined) throw new RangeError(`"${text}" is not a replay; a failed check prints one, such as 7:n0.2:p3`)
  const indexes = (list: string) => (list === "" ? [] : list.split(".").map(Number))
  return { seed: Number(seed), nodeFaults: indexes(nodes), processFaults: indexes(processes), isSingleNode: single !== undefined }
}

const isWindows = process.platform === "win32"

const quoted = (word: string): string =>
  /^[\w./:=-]+$/.test(word) ? word : `'${word.replaceAll("'", isWindows ? "''" : `'\\''`)}'`

interface RunnerExpect {
  getState(): { readonly testPath?: string; readonly currentTestName?: string }
}

/** The command that runs the current test of vitest or jest, or else the current program, which may be a file of `node:test`. */
const ownCommand = (): ReadonlyArray<string> => {
  const isJest = process.env["JEST_WORKER_ID"] !== undefined
  const jestState: ReturnType<RunnerExpect["getState"]> | undefined = Reflect.get(
    globalThis,
    Symbol.for("$$jest-matchers-object")
  )?.state
  const expect: RunnerExpect | undefined = Reflect.get(globalThis, Symbol.for("expect-global"))
  const { currentTestName, testPath } = (isJest ? jestState : expect?.getState()) ?? {}
  const [, script, ...rest] = process.argv
  if (testPath === undefined) return ["node", ...process.execArgv, ...(script ? [relative(".", script)] : []), ...rest]
  // Vitest reports the names of suites joined by " > ", and matches a regular expression against them joined by spaces.
  const pattern = currentTestName?.replace(/[.*+?^${}()|[\]\\]/g, "\\$&").replaceAll(" > ", " (> )?")
  const runner = isJest ? ["node", "--experimental-vm-modules", "node_modules/jest/bin/jest.js"] : ["npx", "vitest", "run"]
  return [...runner, relative(".", testPath), ...(pattern === undefined ? [] : ["-t", `${pattern}$`])]
}

/** For PowerShell on Windows, where a variable would outlast the command, and for a POSIX shell elsewhere. */
export const replayCommand = (replay: Replay): string => {
  const [value, command] = [formatReplay(replay), ownCommand().map(quoted).join(" ")]
  return isWindows
    ? `$env:EFFECTMQ_REPLAY='${value}'; ${command}; $env:EFFECTMQ_REPLAY=''`
    : `EFFECTMQ_REPLAY=${value} ${command}`
}
