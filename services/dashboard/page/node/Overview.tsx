/**
 * The first page answers what an operator asks first: is it well, who is connected, what piles up, what is slow, what changed.
 */
import { adviceFor } from "@effectmq/schemas/admin/alarmAdvice"
import type { AlarmList } from "@effectmq/schemas/admin/Alarms"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import { troubleOf } from "@effectmq/schemas/admin/nodeState"
import type { Status } from "@effectmq/schemas/admin/Status"
import { type Live, silence, useLive } from "../live.js"
import { count, date, duration, visible } from "../text.js"
import { Table } from "../ui.js"
import { AlarmLinks } from "./AlarmLinks.js"
import { Changed } from "./Changes.js"
import { Connected } from "./Connected.js"
import { NodeTable } from "./Nodes.js"
import { PilingUp } from "./PilingUp.js"
import { Slow } from "./Slow.js"
import { Trends } from "./Trends.js"

const problemOf = ({ fault, phase }: Status, alarms: number, { nodes, stale }: ClusterStatus): string | undefined => {
  if (fault !== undefined) return fault
  if (phase !== "serving") return `The node is ${phase}.`
  if (stale) return "The cluster has no quorum."
  if (alarms > 0) return count(alarms, "active alarm")
  const unwell = nodes.filter((node) => troubleOf(node) !== undefined)
  return unwell.map((node) => `Node ${node.nodeId}: ${troubleOf(node)}`).join("; ") || undefined
}

interface HealthProps {
  readonly status: Live<Status>
  readonly alarms: Live<typeof AlarmList.Type>
  readonly cluster: Live<ClusterStatus>
}

/** It says "Healthy" only while the broker confirms it. */
const Health = ({ alarms, cluster, status }: HealthProps) => {
  const error = status.error ?? alarms.error ?? cluster.error
  if (silence.value !== undefined || error !== undefined) {
    return (
      <div class="health unknown">
        <p role="status">Health unknown</p>
        <span class="quiet">{visible(status.data?.fault ?? error ?? "")}</span>
      </div>
    )
  }
  if (status.data === undefined || alarms.data === undefined || cluster.data === undefined)
    return <p class="health quiet">Loading…</p>
  const { nodeName, uptimeSeconds, version } = status.data
  const problem = problemOf(status.data, alarms.data.active.length, cluster.data)
  return (
    <div class={`health ${problem === undefined ? "well" : "unwell"}`}>
      <p role="status">{problem === undefined ? "Healthy" : visible(problem)}</p>
      <span class="quiet">
        {visible(nodeName)}, version {version}, up for {duration(uptimeSeconds)}
      </span>
    </div>
  )
}

export const Overview = () => {
  const status = useLive<Status>(["status"])
  const alarms = useLive<typeof AlarmList.Type>(["alarms"])
  const cluster = useLive<ClusterStatus>(["cluster"])
  const active = alarms.data?.active ?? []
  return (
    <>
      <Health status={status} alarms={alarms} cluster={cluster} />
      {active.map((alarm) => (
        <div class="card alarm" key={alarm.name} role="alert">
          <strong>{visible(alarm.message)}</strong> <span class="quiet">since {date(alarm.raisedAtMs)}</span>
          <div>{adviceFor(alarm.name)}</div>
          <AlarmLinks of={alarm} />
        </div>
      ))}
      <Trends />
      <div class="panels answers">
        <PilingUp />
        <Slow />
        <Connected status={status.data} />
        <Changed />
      </div>
      <h2>Nodes</h2>
      <NodeTable of={cluster.data} />
      <h2>Listeners</h2>
      <Table
        label="Listeners"
        items={status.data?.listeners}
        id={(listener) => `${listener.name} ${listener.host} ${listener.port}`}
        none="No listeners."
        columns={[
          { head: "Protocol", cell: (listener) => listener.name },
          { head: "Address", cell: (listener) => `${listener.host}:${listener.port}` }
        ]}
      />
    </>
  )
}
