/**
 * What the pages of rules and of connectors have in common: state, counters, last errors and the buttons.
 */
import { advised, remedyFor } from "@effectmq/schemas/admin/problemAdvice"
import type { JobStatus } from "@effectmq/schemas/admin/Rules"
import { address } from "../address.js"
import { call } from "../api.js"
import { Act, Delete } from "../ask.js"
import { Problems } from "../Problems.js"
import { Needs } from "../rights.js"
import { number } from "../text.js"
import { Ago, type Column, State, Table, TextLine } from "../ui.js"

export interface Job {
  readonly name: string
  readonly status: JobStatus
}

export const figure = (head: string, name: "received" | "filtered" | "sent" | "failed" | "lag"): Column<Job> => ({
  head,
  right: true,
  cell: ({ status }) => `${number(status[name])}${name === "lag" && status.isLagPartial ? " or more" : ""}`
})

export const jobColumns = <A extends Job>(noun: "rule" | "connector", isPaused: (job: A) => boolean, reload: () => void) => {
  const state: Column<A> = {
    head: "State",
    cell: (job) => {
      const { problem, waitsForMirror } = job.status
      if (isPaused(job)) return "paused"
      if (problem !== undefined) return <State text="retrying" is="unwell" />
      return waitsForMirror === undefined ? "running" : `waiting for mirror ${waitsForMirror}`
    }
  }
  const buttons: Column<A> = {
    head: "Actions",
    unseen: true,
    cell: (job) => {
      const [label, verb] = isPaused(job) ? ["Resume", "resume"] : ["Pause", "pause"]
      const missed = noun === "rule" && !isPaused(job) ? " It will miss MQTT messages published while paused." : ""
      return (
        <>
          <Needs by="operator">
            <Act
              label={label}
              question={`${label} the ${noun} ${job.name}?${missed}`}
              act={() => call([`${noun}s`, job.name, verb], { method: "POST" })}
              done={reload}
            />
          </Needs>{" "}
          <Delete
            path={[`${noun}s`, job.name]}
            question={`Delete the ${noun} ${job.name}?`}
            done={() => {
              reload()
              if (address.peek().item !== "") location.assign(`#/${noun}s`)
            }}
          />
        </>
      )
    }
  }
  return { state, buttons }
}

export const Errors = ({ status }: { readonly status: JobStatus }) => (
  <section aria-labelledby="errors">
    <Problems of={status.problem === undefined ? [] : [advised(`Retrying: ${status.problem}`)]} />
    <h2 id="errors">Last errors</h2>
    <Table<JobStatus["errors"][number]>
      label="Last errors"
      items={status.errors}
      id={({ atMs, message }) => `${atMs} ${message}`}
      none="No errors since the nodes started."
      columns={[
        { head: "Last", cell: ({ atMs }) => <Ago ms={atMs} /> },
        { head: "Count", right: true, cell: ({ count }) => number(count) },
        { head: "Error", cell: ({ message }) => <TextLine text={message} /> },
        { head: "Remedy", cell: ({ message }) => <span class="sentence">{remedyFor(message)}</span> }
      ]}
    />
  </section>
)
