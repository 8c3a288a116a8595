/**
 * One run of one case on one broker: starts it afresh, lets the generator work, ends both.
 */
import { fileURLToPath } from "node:url"
import { remove, temporaryFolder } from "../peers.mjs"
import { cpuSeconds, residentBytes, sleep, start, stop } from "../processes.mjs"
import { peers } from "./peers.mjs"

const generatorCore = 1
const load = fileURLToPath(new URL("load.mjs", import.meta.url))

/** Runs the generator; answers its result with the processor time that the broker took meanwhile. */
export const generate = async (broker, options, program = load) => {
  let from
  let brokerCpu
  const onLine = (line) => {
    if (line === "measuring") from = { at: performance.now(), cpu: cpuSeconds(broker.pid) }
    else if (line === "measured") brokerCpu = (cpuSeconds(broker.pid) - from.cpu) / ((performance.now() - from.at) / 1000)
  }
  const child = start(generatorCore, process.execPath, [program, JSON.stringify({ ...options, port: broker.port })], { onLine })
  const timer = setTimeout(() => stop(child, "SIGKILL"), 280_000)
  const how = await child.ended
  clearTimeout(timer)
  if (how !== 0) throw new Error(`the generator failed (${how}): ${child.errors}`)
  const result = JSON.parse(child.output)
  if (options.unit !== "msg/s") return { ...result, brokerCpu }
  // A busy machine gives the broker less than its core: what counts is how far the time that it got takes it.
  return { ...result, value: result.value / brokerCpu, arrived: result.value, brokerCpu }
}

const memory = async (broker, options) => {
  await sleep(1000)
  const before = residentBytes(broker.pid)
  const result = await generate(broker, options)
  const grown = () => (residentBytes(broker.pid) - before) / 1024 / 1024
  const atOnce = grown()
  // The garbage collector gives memory back once the process is quiet.
  await sleep(30_000)
  return { ...result, atOnce, value: grown() }
}

const recovery = async (options) => {
  const dataDir = temporaryFolder()
  try {
    const before = await peers.effectmq.start({ ...options, dataDir })
    await generate(before, { ...options, kind: "idle", count: 10_000 })
    await generate(before, { ...options, kind: "backlog" })
    await before.stop("SIGKILL")
    const from = performance.now()
    const after = await peers.effectmq.start({ ...options, dataDir })
    await generate(after, { ...options, kind: "recovered" })
    const seconds = (performance.now() - from) / 1000
    await after.stop()
    return { value: seconds }
  } finally {
    remove(dataDir)
  }
}

export const measure = async (peer, options) => {
  if (options.kind === "recovery") return recovery(options)
  const broker = await peers[peer].start(options)
  try {
    return await (options.unit === "MiB" ? memory : generate)(broker, options)
  } finally {
    await broker.stop()
  }
}
