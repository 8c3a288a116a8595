/**
 * Decides where a connection of an application's process goes.
 *
 * | host | reaches |
 * | --- | --- |
 * | `node-N` | the listeners of that node |
 * | the name of a process | its servers |
 * | a key of the application's `hosts` | the host that it stands for, where `cluster` is any broker |
 * | `postgres` | the database |
 * | `localhost` | the first that has the port: the caller itself, any broker, the database, any other process |
 */
import type { Server, Socket } from "node:net"
import type { MemoryClient } from "@effectmq/network/MemoryNetwork"
import type { SeededRandom } from "../world/SeededRandom.js"
import type { Listening } from "../network/ClientSocket.js"
import type { ProtocolName } from "./describeTraffic.js"
import { type ServerOwner, SimulatedServer } from "./SimulatedServer.js"
import { type Destination, finished, SimulatedSocket } from "./SimulatedSocket.js"

export const hostOf = (nodeId: number): string => `node-${nodeId}`
export const isLoopback = (host: string): boolean => /^(localhost|127\.0\.0\.1|::1|0\.0\.0\.0|::)$/.test(host)
const isNodeHost = (host: string): boolean => /^node-\d+$/.test(host)

const protocolsByPort: Readonly<Record<number, ProtocolName>> = { 1883: "mqtt", 9092: "kafka", 5672: "amqp", 8081: "registry" }

export interface AddressedNode extends Listening {
  readonly roles: ReadonlyArray<string>
  /** Why it does not serve. */
  readonly problem: string | undefined
}

const nodeDestination = (node: Listening, port: number): Destination => ({
  name: `node ${node.nodeId}`,
  host: hostOf(node.nodeId),
  port,
  protocol: protocolsByPort[port],
  process: node.process,
  accept: (_, toClient) => {
    const onChange = () => {
      const frame = remote?.take()
      if (frame !== undefined && frame.length > 0) toClient.send({ frame })
      if (remote?.closed()) toClient.send(finished)
    }
    let remote: MemoryClient | undefined
    remote = node.listenerOf(port)?.connect(port, { onChange, localAddress: hostOf(node.nodeId) })
    return remote && ((segment) => ("end" in segment ? remote?.end() : remote?.write(segment.frame)))
  }
})

export class Addresses {
  database: Destination | undefined
  private readonly targetsByAlias = new Map<string, string>()
  private readonly servedPorts = new Set<number>()
  /** The ports of `localhost` that refused a connection, each with the first process that tried it. */
  private readonly callersByPort = new Map<number, string>()

  constructor(
    private readonly nodes: ReadonlyArray<AddressedNode>,
    private readonly processes: ReadonlyArray<ServerOwner>,
    private readonly random: SeededRandom
  ) {}

  /** A connection to a port on which no process has ever listened was meant for something that is not simulated. */
  get unservedCall(): string | undefined {
    const [port, caller] = [...this.callersByPort].find(([one]) => !this.servedPorts.has(one)) ?? []
    const hint = port === 5432 ? " Call postgres(PGlite) in the application to get a database." : ""
    return port === undefined ? undefined : `${caller} connected to localhost:${port}, on which no process has listened.${hint}`
  }

  /** Returns what is wrong with the names, if anything. */
  mapHosts(hosts: Readonly<Record<string, string>>, processNames: ReadonlyArray<string>): string | undefined {
    const known = ["cluster", ...(this.database ? [this.database.host] : []), ...processNames]
    for (const [alias, target] of Object.entries(hosts)) {
      if (!known.includes(String(target).replace(/:\d+$/, "")))
        return `hosts maps "${alias}" to "${target}", which is none of ${known.join(", ")}`
      this.targetsByAlias.set(alias.toLowerCase(), target)
    }
    return undefined
  }

  listen(owner: ServerOwner, server: Server, port: number, address: string): void {
    if (!owner.process.alive) return
    SimulatedServer.listen(owner, server, port, address)
    for (const served of owner.serversByPort.keys()) this.servedPorts.add(served)
  }

  /** Returns false if the address is not in the simulation. */
  connect(owner: ServerOwner, socket: Socket, host: string, port: number): boolean {
    const candidates = this.behind(owner, host, port)
    if (candidates === undefined) return false
    if (!owner.process.alive) return true
    if (candidates.length > 0) {
      SimulatedSocket.connect(owner, socket, this.random.pick(candidates))
      return true
    }
    // No process listens on the port at present, or the node was replaced.
    const [syscall, code] = isLoopback(host) ? ["connect", "ECONNREFUSED"] : ["getaddrinfo", "ENOTFOUND"]
    if (isLoopback(host) && !this.callersByPort.has(port)) this.callersByPort.set(port, owner.name)
    owner.observe("received", `${host}:${port}`, { text: code, isMessage: false })
    Object.assign(socket, { connecting: true })
    owner.process.post(() => socket.destroy(Object.assign(new Error(`${syscall} ${code} ${host}:${port}`), { code, syscall })), 1)
    return true
  }

  private behind(owner: ServerOwner, host: string, port: number): ReadonlyArray<Destination> | undefined {
    const alias = host.toLowerCase()
    const target = this.targetsByAlias.get(`${alias}:${port}`) ?? this.targetsByAlias.get(alias)
    if (target === undefined) return isLoopback(host) ? this.behindLocalhost(owner, port) : this.behindName(host, port)
    const [name, targetPort = port] = target.split(":")
    if (name !== "cluster") return this.behindName(name, Number(targetPort))
    return targetPort in protocolsByPort ? this.brokersOn(Number(targetPort)) : undefined
  }

  private brokersOn(port: number): ReadonlyArray<Destination> {
    const brokers = this.nodes.filter(({ roles }) => roles.includes("broker"))
    const serving = brokers.filter(({ problem }) => problem === undefined)
    return (serving.length > 0 ? serving : brokers).map((node) => nodeDestination(node, port))
  }

  private behindLocalhost(owner: ServerOwner, port: number): ReadonlyArray<Destination> | undefined {
    if (!Number.isInteger(port)) return undefined
    if (owner.serversByPort.has(port)) return [SimulatedServer.destination(owner, port)]
    if (port in protocolsByPort) return this.brokersOn(port)
    if (this.database?.port === port) return [this.database]
    return this.processes.filter((one) => one.serversByPort.has(port)).map((one) => SimulatedServer.destination(one, port))
  }

  private behindName(host: string, port: number): ReadonlyArray<Destination> | undefined {
    if (isNodeHost(host) && port in protocolsByPort)
      return this.nodes.filter(({ nodeId }) => hostOf(nodeId) === host).map((node) => nodeDestination(node, port))
    if (this.database?.host === host && this.database.port === port) return [this.database]
    // A URL turns its host into lower case.
    const named = this.processes.find(({ name }) => name.toLowerCase() === host.toLowerCase())
    return named && [SimulatedServer.destination(named, port)]
  }
}
