/**
 * An entry script like that of the installed package, on a machine with 64 GiB. `PROGRAM` replaces the broker.
 * Unless `HAS_EXECVE` is set, the runtime has no `execve`, as on Windows.
 */
import { fstatSync, readFileSync, writeSync } from "node:fs"
import process from "node:process"
import { launch } from "../dist/launcher/launcher.js"

const say = (text) => writeSync(1, `${text}\n`)
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const stayAlive = () => setInterval(() => {}, 60_000)

const programs = {
  report: () => {
    say(JSON.stringify({ pid: process.pid, flags: process.execArgv, words: process.argv.slice(2) }))
    process.exitCode = 7
  },
  read: () => say(readFileSync(process.argv[4], "utf8")),
  echo: () => process.stdin.pipe(process.stderr),
  signals: () => {
    for (const signal of process.argv.slice(3)) process.on(signal, () => say(signal))
    stayAlive()
    say(`ready ${process.pid}`)
  },
  blocked: () => {
    process.on("exit", () => say("orderly"))
    say(`ready ${process.pid}`)
    block(Number.POSITIVE_INFINITY)
  },
  /** Its stop receives the duplicates of two signals, and then blocks the event loop for longer than duplicates are expected. */
  slowStop: async () => {
    const Effect = await import("effect/Effect")
    const { runProcess } = await import("../dist/processes/runProcess.js")
    const duplicates = Effect.sync(() => {
      for (const signal of ["SIGINT", "SIGHUP"]) process.kill(process.pid, signal)
      block(700)
    })
    const stop = Effect.all([duplicates, Effect.sleep(1), Effect.sleep(1), Effect.sync(() => say("stopping"))])
    runProcess(Effect.ensuring(Effect.never, process.argv[3] === "endless" ? Effect.andThen(stop, Effect.never) : stop), {
      isBroker: true
    })
    stayAlive()
    say(`ready ${process.pid}`)
  }
}

if (process.env.HAS_EXECVE === undefined) process.execve = undefined
if (launch(fstatSync, Number(process.env.GIBIBYTES ?? 64) * 1024 ** 3) === "broker") {
  await programs[process.env.PROGRAM]()
} else if (process.env.KILL_AT_ONCE !== undefined) process.kill(process.pid, "SIGKILL")
