/**
 * One node's work in several processes (`effectmq start --processes N`): to each other they are nodes of a cluster, to everybody else they are
 * one broker behind one set of ports.
 *
 * | | the first process | the others |
 * | --- | --- | --- |
 * | metadata | votes, as the node alone would | follow, without a vote or a log |
 * | MQTT, AMQP, RocketMQ | share the ports | share the ports |
 * | Kafka | the configured ports | ports of their own (`ProcessProtocols`) |
 * | MQTT over QUIC | serves | - |
 * | admin API and its views, metrics | serves | are asked by it |
 * | data | `data.dir` | `data.dir/process-K` |
 */
import { join } from "node:path"
import { processesIn, processFolder, processStep } from "@effectmq/admin/ProcessLayout"
import { hasSomeRoles, memberOfText } from "@effectmq/schemas/config/ClusterNodes"
import type { Resolved, Settings } from "@effectmq/schemas/config/Settings"

export { processesIn, processFolder, processStep }

export const processesMax = 64

/** The name that the folder of a retired process has while it is deleted. */
export const retiredFolder = "process-retired"

export interface ProcessPart {
  /** From 1 on. */
  readonly index: number
  /** The number of processes that stay. One with a higher `index` retires. */
  readonly lastingCount: number
  /** Where the process hears the others; the first one's is `cluster.rpc.port`. */
  readonly rpcPort: number
  /** The `rpcPort` of every process. They are free until those processes listen, so this one must not take them. */
  readonly reservedPorts?: ReadonlyArray<number>
  /** Generated at each start. It keeps other programs of this machine out where no cluster and no `cluster.secret` is configured. */
  readonly secret?: string
}

export const isRetiring = ({ index, lastingCount }: ProcessPart): boolean => index > lastingCount

/** Why a node with these settings cannot run several processes; undefined if it can. */
export const misfit = (settings: Settings): string | undefined => {
  if (settings["node.id"] >= processStep) return `node.id must be below ${processStep} where --processes is more than 1`
  if (settings["cluster.join"] || settings["cluster.observer"])
    return "a node that joins or observes a cluster runs in one process"
  if (hasSomeRoles(settings)) return "a node with only some of the roles runs in one process: start more brokers instead"
  return undefined
}

export interface MachineSize {
  readonly cores: number
  readonly memoryBytes: number
}

/** An empty process takes about a third of this. */
const memoryBytesPerProcess = 512 * 1024 * 1024

/** For `--processes auto`: one process for each core that the memory allows, and never fewer than have data. */
export const automaticProcesses = (settings: Settings, machine: MachineSize, inDataDir: ReadonlyArray<string>): number => {
  const wanted = Math.min(machine.cores, Math.floor(machine.memoryBytes / memoryBytesPerProcess), processesMax)
  const mayRunSeveral = misfit(settings) === undefined
  return Math.max(mayRunSeveral ? wanted : 1, processesIn(inDataDir))
}

const first = (settings: Settings, secret: string | undefined): Settings => {
  if (settings["cluster.nodes"].length > 0) return settings
  const port = settings["cluster.rpc.port"]
  return {
    ...settings,
    "cluster.nodes": [`${settings["node.id"]}@127.0.0.1:${port}`],
    "cluster.rpc.host": "127.0.0.1",
    "cluster.secret": settings["cluster.secret"] ?? secret
  }
}

/** Settings of one of the processes. */
export const settingsOfPart = ({ settings, sources }: Resolved, { index, rpcPort, secret }: ProcessPart): Resolved => {
  const own = first(settings, secret)
  if (index === 1) return { sources, settings: own }
  const nodeId = own["node.id"]
  const address = own["cluster.nodes"].map(memberOfText).find((member) => member?.nodeId === nodeId)?.address
  const host = address?.slice(0, address.lastIndexOf(":")) ?? own["cluster.rpc.host"]
  return {
    sources,
    settings: {
      ...own,
      "node.id": nodeId + (index - 1) * processStep,
      "node.name": `${own["node.name"]}-${index}`,
      "data.dir": join(own["data.dir"], processFolder(index)),
      "cluster.observer": true,
      "cluster.rpc.port": rpcPort,
      "cluster.rpc.advertised": `${host}:${rpcPort}`,
      "mqtt.quic.enabled": false,
      "amqp.http.enabled": false,
      "registry.http.enabled": false,
      "admin.tls.certFile": undefined,
      "admin.tls.keyFile": undefined,
      "admin.http.host": "127.0.0.1",
      "admin.http.port": 0
    }
  }
}
