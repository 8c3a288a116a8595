/**
 * `--sync-ms` and `--link-ms` make every broker of a benchmark run as on a cloud volume, and on machines of its own. They need gcc.
 */
import { execFileSync } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { fileURLToPath } from "node:url"
import { freePort, start, stop, untilAccepts } from "../processes.mjs"

let relay

/** Applies to all processes that are started afterwards. `linkMs` is the delay in each direction. */
export const setDelays = ({ linkMs, syncMs }) => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-delays-"))
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }))
  const compile = (name, ...flags) => {
    const source = fileURLToPath(new URL(`${name}.c`, import.meta.url))
    execFileSync("gcc", ["-O2", ...flags, "-o", join(folder, name), source])
    return join(folder, name)
  }
  process.env.LD_PRELOAD = compile("syncs", "-shared", "-fPIC")
  process.env.BENCH_SYNC_US = String(Math.round(syncMs * 1000))
  if (linkMs > 0) relay = { program: compile("links"), microseconds: Math.round(linkMs * 1000) }
}

/** Starts relays for the ports on which nodes accept each other. Only a process with the returned `env` uses them, so clients are not delayed. */
export const delayLinks = async (ports) => {
  const [children, pairs] = [[], []]
  for (const port of relay === undefined ? [] : ports) {
    const relayPort = await freePort()
    const child = start(undefined, relay.program, [relay.microseconds, port, relayPort].map(String))
    await untilAccepts(child, relayPort)
    children.push(child)
    pairs.push(`${port}:${relayPort}`)
  }
  return { env: { BENCH_LINKS: pairs.join(" ") }, stop: () => Promise.all(children.map((child) => stop(child, "SIGKILL"))) }
}
