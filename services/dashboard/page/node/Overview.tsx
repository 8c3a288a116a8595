/**
 * The first page answers what an operator asks first: is it well, who is connected, what piles up, what is slow, what changed.
 */
import { adviceFor } from "@effectmq/schemas/admin/alarmAdvice"
import type { AlarmList } from "@effectmq/schemas/admin/Alarms"
import type { ClusterStatus } from "@effectmq/schemas/admin/Cluster"
import type { Status } from "@effectmq/schemas/admin/Status"
import { useLive } from "../live.js"
import { date, duration, visible } from "../text.js"
import { Problem, Table } from "../ui.js"
import { Changed } from "./Changes.js"
import { Connected } from "./Connected.js"
import { NodeTable } from "./Nodes.js"
import { PilingUp } from "./PilingUp.js"
import { Slow } from "./Slow.js"
import { Trends } from "./Trends.js"

const problemOf = ({ fault, phase }: Status, alarms: number): string | undefined => {
  if (fault !== undefined) return fault
  if (phase !== "serving") return `The node is ${phase}.`
  return alarms === 0 ? undefined : alarms === 1 ? "1 active alarm" : `${alarms} active alarms`
}

const Health = ({ status, alarms }: { readonly status: Status | undefined; readonly alarms: number }) => {
  if (status === undefined) return <p class="health quiet">Loading…</p>
  const problem = problemOf(status, alarms)
  return (
    <div class={`health ${problem === undefined ? "well" : "unwell"}`}>
      <p role="status">{problem === undefined ? "Healthy" : visible(problem)}</p>
      <span class="quiet">
        {visible(status.nodeName)}, version {status.version}, up for {duration(status.uptimeSeconds)}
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
      <Problem of={status} />
      <Health status={status.data} alarms={active.length} />
      {active.map((alarm) => (
        <div class="card alarm" key={alarm.name} role="alert">
          <strong>{visible(alarm.message)}</strong> <span class="quiet">since {date(alarm.raisedAtMs)}</span>
          <div>{adviceFor(alarm.name)}</div>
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
