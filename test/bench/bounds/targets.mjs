/**
 * The servers that `bounds` compares. A target has the `pids` of its processes, its `port`, and `stop`. EffectMQ also has its `cluster`.
 */
import { readdirSync, readFileSync } from "node:fs"
import { fileURLToPath } from "node:url"
import { folderUntilExit } from "../kafka/brokers.mjs"
import { certFile, fixtureFile, keyFile, peers, programIn, remove } from "../peers.mjs"
import { freePort, start, stop, untilAccepts } from "../processes.mjs"
import { Cluster } from "../scale/Cluster.mjs"
import { range, sum } from "../scale/tasks.mjs"

const bareProgram = fileURLToPath(new URL("bare.mjs", import.meta.url))
const caFile = fixtureFile("authority.pem")

/** `root` is another clone, or undefined for this one. */
export const startBroker = async ({ protocol, nodes = 1, isTls, asksCertificate }, { root, settings }) => {
  const trust = asksCertificate && { "mqtt.tls.caFile": caFile, "mqtt.tls.clientCertificate": "required" }
  const cluster = await Cluster.start({
    size: nodes,
    settings: { "cluster.heartbeatMs": 300, "limits.connectionsPerSecond": 0, ...trust, ...settings },
    broker: { isTls, ...(root && { program: programIn(root) }) }
  })
  process.on("exit", () => remove(cluster.folder))
  return { cluster, pids: cluster.pids, port: cluster.port(0, protocol), stop: () => cluster.stop() }
}

export const startBare = async ({ protocol, nodes = 1, isTls, asksCertificate }) => {
  const [folder, children] = [folderUntilExit(), []]
  const run = async (role, ...words) => {
    const port = await freePort()
    children.push(start(undefined, process.execPath, [bareProgram, role, port, ...words].map(String)))
    await untilAccepts(children.at(-1), port)
    return port
  }
  const replicaPorts = await Promise.all(range(nodes - 1).map(() => run("replica", folder)))
  const tlsFiles = isTls ? [certFile, keyFile, ...(asksCertificate ? [caFile] : [])] : []
  const port = await (protocol === "mqtt" ? run("mqtt", ...tlsFiles) : run("log", folder, ...replicaPorts))
  const end = () => Promise.all(children.map((child) => stop(child, "SIGKILL"))).then(() => remove(folder))
  return { pids: children.map(({ pid }) => pid), port, stop: end }
}

export const startPeer = async (name, { isTls }) => {
  const peer = await peers[name].start({ isTls })
  return { ...peer, pids: [peer.pid] }
}

const countersOf = (pid) => {
  const microsOf = (task) => {
    try {
      return Number.parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, "latin1"), 10) / 1000
    } catch {
      // The thread has ended since it was listed.
      return 0
    }
  }
  const faults = Number(readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1).split(" ")[7])
  return { main: microsOf(pid), all: sum(readdirSync(`/proc/${pid}/task`).map(microsOf)), faults }
}

/** Totals of all its processes: µs of the main threads and of all threads, and page faults. */
export const usageOf = ({ pids }) => {
  const all = pids.map(countersOf)
  return Object.fromEntries(Object.keys(all[0]).map((key) => [key, sum(all.map((one) => one[key]))]))
}
