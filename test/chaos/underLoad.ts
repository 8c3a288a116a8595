/**
 * A cluster of real processes under the load of all protocols, for one test, and what an operator does with it.
 */
import type { GroupStatus } from "@effectmq/schemas/admin/ShardGroups"
import { expect, onTestFailed, onTestFinished } from "vitest"
import { ClusterProcesses, type ClusterProcessesOptions } from "../support/ClusterProcesses.js"
import { until } from "../support/Until.js"
import { ClusterLoad } from "./ClusterLoad.js"

export interface LoadedClusterOptions extends ClusterProcessesOptions {
  /** By number: nodes without a vote, and their `node.roles`. Clients then use the brokers among them. */
  readonly guests?: Readonly<Record<number, string>>
}

export const underLoad = async ({ guests, settings, ...options }: LoadedClusterOptions) => {
  const usual = { "log.level": "info", "kafka.groups.initialDelayMs": 0, ...settings }
  const cluster = await ClusterProcesses.start({ ...options, settings: usual, hasAllProtocols: true })
  const all = [...cluster.nodeIds]
  const well = new Set(guests === undefined ? all : [])
  const load = new ClusterLoad(() => Array.from(well, (nodeId) => cluster.node(nodeId)))
  onTestFinished(() => load.close().then(() => cluster.remove()))
  onTestFailed(() => console.log(all.map((nodeId) => `node ${nodeId}\n${cluster.node(nodeId).output.slice(-12_000)}`).join("\n")))
  const startGuest = async (nodeId: number, roles: string) => {
    await cluster.prepareGuest(nodeId, { ...usual, "node.roles": roles }, true)
    all.push(nodeId)
    await cluster.node(nodeId).start()
    if (roles === "broker") well.add(nodeId)
  }
  await Promise.all(Object.entries(guests ?? {}).map(([nodeId, roles]) => startGuest(Number(nodeId), roles)))
  await load.start()
  const asked = () => [...well][0] as number
  const groups = async () => (await cluster.status(asked()))?.groups ?? []
  const untilAll = async (holds: (group: GroupStatus) => boolean) => {
    let seen: ReadonlyArray<GroupStatus> = []
    await until(
      async () => (seen = await groups()).length > 0 && seen.every(holds),
      () => JSON.stringify(seen),
      60_000
    )
  }
  const command = async (...words: ReadonlyArray<string>) => {
    const { code, stderr, stdout } = await cluster.node(asked()).command("cluster", ...words)
    expect(code, stderr).toBe(0)
    return stdout
  }
  const add = async (nodeId: number) => {
    const address = await cluster.prepareGuest(nodeId, { ...usual, "cluster.join": true }, true)
    all.push(nodeId)
    await Promise.all([cluster.node(nodeId).start(), command("add", String(nodeId), address)])
    well.add(nodeId)
  }
  /** The others go on while the node is away. */
  const without = async (nodeId: number, begin: () => unknown, end: () => unknown) => {
    const hasClients = well.delete(nodeId)
    await begin()
    await untilAll(
      ({ copies, owner, primary, state }) => copies < 3 || (owner !== nodeId && primary !== nodeId && state !== "recovering")
    )
    await load.progress()
    await end()
    if (hasClients) well.add(nodeId)
  }
  return {
    cluster,
    load,
    well,
    groups,
    untilAll,
    command,
    add,
    startGuest,
    without,
    settled: () => untilAll(({ state }) => state === "online")
  }
}
