/**
 * The state that Node keeps once for each process, for one incarnation of a simulated process.
 */
import { EventEmitter } from "node:events"
import http from "node:http"
import process from "node:process"
import { StringDecoder } from "node:string_decoder"
import { stripVTControlCharacters } from "node:util"
import type { Variables } from "../Application.js"
import type { EntryProgram } from "./modules/EntryProgram.js"

const outputCharactersMax = 4_000

export class ProcessState {
  /** The listeners that were added with `process.on`. */
  readonly handlers = new EventEmitter()
  private env: NodeJS.ProcessEnv
  private exitCode: typeof process.exitCode
  /** It has the options of Node's global agent. A shared agent would lend one process the connections of another. */
  private agent = new http.Agent({ keepAlive: true, scheduling: "lifo", timeout: 5_000 })
  private readonly streams = [1, 2].map(() => ({ decoder: new StringDecoder(), unfinished: "" }))

  constructor(
    variables: Variables,
    private readonly print: (text: string) => void,
    readonly program?: EntryProgram
  ) {
    const set = (env: NodeJS.ProcessEnv, name: string | symbol, value: unknown) => Reflect.set(env, name, String(value))
    this.env = new Proxy(variables as NodeJS.ProcessEnv, { set })
  }

  /** Exchanges this state with the one that Node has. It is called before and after each task of the process. */
  swap(): void {
    const { agent, env, exitCode } = this
    this.agent = http.globalAgent
    this.env = process.env
    this.exitCode = process.exitCode
    http.globalAgent = agent
    process.env = env
    process.exitCode = exitCode
    this.program?.swap()
  }

  /** It is valid between the tasks of the process. */
  get lastExitCode(): number {
    return Number(this.exitCode ?? 0)
  }

  /** Prints the lines that are complete. */
  write(descriptor: 1 | 2, bytes: Buffer): void {
    const stream = this.streams[descriptor - 1]
    const text = stream.unfinished + stream.decoder.write(bytes)
    const end = text.lastIndexOf("\n")
    stream.unfinished = text.slice(end + 1, end + 2 + outputCharactersMax)
    if (end >= 0) this.printLimited(text.slice(0, end))
  }

  /** Prints the lines that the process has left without a line break. */
  flush(): void {
    for (const stream of this.streams) {
      if (stream.unfinished !== "") this.printLimited(stream.unfinished)
      stream.unfinished = ""
    }
  }

  private printLimited(text: string): void {
    const ellipsis = text.length > outputCharactersMax ? "…" : ""
    this.print(stripVTControlCharacters(text.slice(0, outputCharactersMax)) + ellipsis)
  }
}
