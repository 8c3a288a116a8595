/**
 * The packed package in a project of its own, and the programs that a runtime starts there.
 */
import { execFileSync, spawn } from "node:child_process"
import * as fs from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, onTestFinished } from "vitest"
import { root } from "../../install/Project.js"
import { until } from "../../support/Until.js"
import { installed } from "../installs.mjs"

interface Runtime {
  readonly command: ReadonlyArray<string>
  readonly env?: Readonly<Record<string, string>>
  /** The peer with the native packages for this runtime. Without it, those of the clone are used. */
  readonly binaries?: string
}

export interface Program {
  readonly pid: number
  readonly exited: Promise<number | null>
  output(): string
  says(pattern: RegExp): Promise<void>
}

const entry = "node_modules/effectmq/dist/effectmq.js"

const patienceMs = 200_000

export class Installation {
  private readonly parent = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), "effectmq-platform-")))
  /** Its name has characters that a URL escapes. */
  readonly folder = join(this.parent, "my projéct")
  private programCount = 0

  /** It is removed when the test ends. */
  constructor(
    tarball: string,
    private readonly runtime: Runtime
  ) {
    onTestFinished(async () => {
      this.signalAll("SIGKILL")
      await this.untilIdle()
      fs.rmSync(this.parent, { recursive: true })
    })
    const modules = join(this.folder, "node_modules")
    fs.mkdirSync(join(modules, "effectmq"), { recursive: true })
    execFileSync("tar", ["xzf", tarball, "--strip-components=1", "-C", join(modules, "effectmq")])
    if (runtime.binaries !== undefined) fs.cpSync(join(installed(runtime.binaries), "node_modules"), modules, { recursive: true })
    // Effect and the clients come from the clone, so that the tests need no network.
    fs.symlinkSync(join(root, "node_modules"), join(this.parent, "node_modules"))
  }

  run(...args: ReadonlyArray<string>): Program {
    const [command, ...words] = [...this.runtime.command, ...args]
    const path = join(this.parent, `${++this.programCount}.log`)
    const file = fs.openSync(path, "a")
    const inherited = Object.entries(process.env).filter(([name]) => !/^(EFFECTMQ_|npm_)/.test(name))
    const env = { ...Object.fromEntries(inherited), LC_ALL: "C.UTF-8", ...this.runtime.env }
    const child = spawn(command, words, { cwd: this.folder, env, stdio: ["ignore", file, file] })
    fs.closeSync(file)
    const output = () => fs.readFileSync(path, "utf8")
    return {
      pid: child.pid as number,
      exited: new Promise((resolve, reject) => child.on("exit", resolve).on("error", reject)),
      output,
      says: async (pattern) => {
        await until(() => pattern.test(output()) || (child.exitCode ?? child.signalCode) !== null, output, patienceMs)
        expect(output()).toMatch(pattern)
      }
    }
  }

  effectmq(...args: ReadonlyArray<string>): Program {
    return this.run(entry, ...args)
  }

  /** The processes of the project are recognized by their working directory. */
  private pids(): ReadonlyArray<number> {
    const runsHere = (pid: number) => {
      try {
        return fs.readlinkSync(`/proc/${pid}/cwd`) === this.folder
      } catch {
        return false
      }
    }
    return fs.readdirSync("/proc").map(Number).filter(runsHere)
  }

  /** Signals every process of the project, as a console does. */
  signalAll(signal: NodeJS.Signals): void {
    for (const pid of this.pids()) {
      try {
        process.kill(pid, signal)
      } catch {
        // It has ended meanwhile.
      }
    }
  }

  untilIdle(): Promise<void> {
    return until(() => this.pids().length === 0, "all processes have ended")
  }
}
