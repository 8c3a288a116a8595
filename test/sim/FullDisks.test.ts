/**
 * All disks fill up, and an operator deletes a topic: see `fillDisks` of packages/testing.
 */
import { resolve } from "@effectmq/schemas/config/Settings"
import { Machine } from "@effectmq/server/Machine"
import * as Server from "@effectmq/server/Server"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import type { Scenario } from "@effectmq/testing/Scenario"
import type { Composition } from "@effectmq/testing/SimulatedMachine"
import { Disk } from "@effectmq/storage/disk/Disk"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Layer from "effect/Layer"
import { expect, it } from "vitest"
import { server } from "./server.example.js"
import { nodesOf } from "./ServerSimulation.js"

const faults = [{ kind: "fillDisks", afterMs: 200, durationMs: 0, node: 0 } as const]
const storelessOwner: Scenario["nodes"] = [["meta", "journal"], ["meta", "journal"], ["meta", "journal"], ["broker"]]

/** A disk that does not know its size gets neither a reserve nor ballast. */
const withoutReserve: Composition = (machine, node) => {
  const disk = Layer.tap(machine.disk, (context) =>
    Effect.sync(() => Object.assign(Context.get(context, Disk), { space: undefined }))
  )
  return server({ ...machine, disk }, node)
}

/** A cluster that was upgraded from 0.7.0 has ballast, but no reserve. */
const withBallastOnly: Composition = (machine, { address, founders, nodeId }) => {
  const flags = [`node.id=${nodeId}`, `node.host=host-${nodeId}`, "data.dir=/simulated", "storage.reserveBytes=0"]
  flags.push(`cluster.nodes=${founders.map((one) => `${one.nodeId}@${one.address}`)}`, `cluster.rpc.advertised=${address}`)
  const settings = ServerSettings.make(Result.getOrThrow(resolve({ flags })))
  return Layer.provide(Server.node(settings), Layer.succeed(Machine, machine))
}

const cases = [
  ["a producer", 1, storelessOwner],
  ["another program", 11, nodesOf(3)]
] as const

it.each(cases)("an operator frees the disks that %s has filled", async (cause, seed, nodes) => {
  const { counts, trace, violations } = await simulateCluster(server, { seed, nodes, faults }, { protocols: ["kafka"] })
  expect(violations, trace.slice(-50).join("\n")).toEqual([])
  expect(counts).toMatchObject({ [`disks filled by ${cause}`]: 1, "deletions on full disks": 1 })
  expect(counts["segments to free"]).toBeGreaterThanOrEqual(9)
})

it.each([
  ["all disks", 5],
  ["one disk", 6]
])("with a reserve of 0, an operator frees %s", async (_, seed) => {
  const scenario = { seed, nodes: nodesOf(3), faults }
  const { counts, trace, violations } = await simulateCluster(withBallastOnly, scenario, { protocols: [] })
  expect(violations, trace.slice(-50).join("\n")).toEqual([])
  expect(counts).toMatchObject({ "deletions on full disks": 1 })
})

it.each([
  [1, /a producer has left only/],
  [2, /not in time: (a client deletes a topic|the deletion frees space)/]
])("without a reserve, seed %d traps the operator", async (seed, violation) => {
  const { violations } = await simulateCluster(withoutReserve, { seed, nodes: nodesOf(1), faults }, { protocols: [] })
  expect(violations[0]).toMatch(violation)
})
