import { resolve } from "@effectmq/schemas/config/Settings"
import { Machine } from "@effectmq/server/Machine"
import * as Server from "@effectmq/server/Server"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import type { Composition } from "@effectmq/testing/SimulatedMachine"
import * as Layer from "effect/Layer"
import * as Result from "effect/Result"

/** The server as it ships. Parts of your own are the second argument of `Server.node`. */
export const server: Composition = (machine, { address, founders, nodeId, roles }) => {
  const flags = [`node.id=${nodeId}`, `node.host=host-${nodeId}`, "data.dir=/simulated", "cluster.rebuildAfterSeconds=4"]
  if (founders.length > 1 || roles.length < 3) {
    flags.push(`cluster.nodes=${founders.map((one) => `${one.nodeId}@${one.address}`)}`, `cluster.rpc.advertised=${address}`)
    flags.push(`node.roles=${roles}`, `cluster.join=${roles.includes("meta") && founders.every((one) => one.nodeId !== nodeId)}`)
  }
  const settings = ServerSettings.make(Result.getOrThrow(resolve({ flags })))
  return Layer.provide(Server.node(settings), Layer.succeed(Machine, machine))
}
