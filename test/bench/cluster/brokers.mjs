/**
 * Brokers that pass messages on to each other: clients publish on the first and subscribe on the second. All processes share a core.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { mosquittoConf, peers, remove, startEffectmq, temporaryFolder } from "../peers.mjs"
import { freePort, sleep, start, stop, untilAccepts } from "../processes.mjs"

const brokerCore = 0

/** Three nodes, so that one may be lost. */
const effectmq = async () => {
  const rpcPorts = [await freePort(), await freePort(), await freePort()]
  const nodes = rpcPorts.map((port, index) => `${index + 1}@127.0.0.1:${port}`).join(",")
  const started = await Promise.all(
    rpcPorts.map((port, index) =>
      startEffectmq({ settings: { "node.id": index + 1, "cluster.rpc.port": port, "cluster.nodes": nodes } })
    )
  )
  return {
    publisherPort: started[0].port,
    port: started[1].port,
    pids: started.map(({ pid }) => pid),
    stop: () => Promise.all(started.map((node) => node.stop()))
  }
}

const bridge = (port) => `connection bridge
address 127.0.0.1:${port}
topic # out 1
cleansession true
try_private false
notifications false
restart_timeout 1
`

const mosquitto = async () => {
  const folder = temporaryFolder()
  const ports = [await freePort(), await freePort()]
  const run = async (port, more) => {
    const file = join(folder, `${port}.conf`)
    writeFileSync(file, mosquittoConf(port, true) + more, { mode: 0o644 })
    const child = start(brokerCore, "mosquitto", ["-c", file], { env: { PATH: `${process.env.PATH}:/usr/sbin` } })
    await untilAccepts(child, port)
    return child
  }
  const second = await run(ports[1], "")
  const first = await run(ports[0], bridge(ports[1]))
  // The bridge connects.
  await sleep(1000)
  return {
    publisherPort: ports[0],
    port: ports[1],
    pids: [first.pid, second.pid],
    stop: async () => {
      await Promise.all([stop(first), stop(second)])
      remove(folder)
    }
  }
}

/** One node of `peers`, with all clients at its port. */
const oneNode = (name, peer) => ({
  name,
  version: peer.version,
  start: async () => {
    const node = await peer.start()
    return { ...node, pids: [node.pid] }
  }
})

export const brokers = {
  "effectmq-1": oneNode("one process", peers.effectmq),
  "effectmq-2": oneNode("two processes", peers["effectmq-2"]),
  effectmq: { name: "EffectMQ", version: peers.effectmq.version, start: effectmq },
  mosquitto: { name: "Mosquitto", version: peers["mosquitto-nodelay"].version, start: mosquitto }
}
