/**
 * Who may not connect, and until when.
 */
import type { Ban } from "@effectmq/schemas/metadata/Ban"
import { call } from "../api.js"
import { useLive } from "../live.js"
import { ask, Delete } from "../ask.js"
import { date, short } from "../text.js"
import { actionsColumn, Field, Form, InputField, More, Name, Problem, Table } from "../ui.js"

const hourMs = 3_600_000

export const Bans = () => {
  const bans = useLive<ReadonlyArray<Ban>>(["bans"])
  return (
    <section aria-labelledby="bans">
      <h2 id="bans">Bans</h2>
      <Problem of={bans} />
      <Table<Ban>
        label="Bans"
        items={bans.data}
        id={(each) => `${each.kind} ${each.value}`}
        none="No bans."
        columns={[
          { head: "Type", cell: (each) => each.kind },
          { head: "Value", cell: (each) => <Name text={each.value} /> },
          { head: "Reason", cell: (each) => <Name text={each.reason} /> },
          { head: "Until", cell: (each) => (each.untilMs === undefined ? "forever" : date(each.untilMs)) },
          actionsColumn((each) => (
            <Delete
              path={["bans", each.kind, each.value]}
              question={`Remove the ban of ${short(each.value)}?`}
              done={bans.reload}
            />
          ))
        ]}
      />
      <More label="Add a ban">
        <Form
          label="Ban"
          send={async (field) => {
            const hours = Number(field("hours"))
            const until = hours > 0 ? { untilMs: Math.round(Date.now() + hours * hourMs) } : {}
            const sessions =
              hours > 0 ? "Their MQTT sessions are kept." : "Their MQTT sessions end, and their queued messages are deleted."
            const body = { reason: field("reason"), ...until }
            return ask({
              label: "Ban",
              question: `Ban ${short(field("value"))}? All matching clients are disconnected. ${sessions}`,
              act: () => call(["bans", field("kind"), field("value")], { method: "PUT", body }),
              done: bans.reload
            })
          }}
        >
          <Field label="Type">
            <select name="kind">
              <option value="clientId">client id</option>
              <option value="user">user</option>
              <option value="address">address</option>
              <option value="pattern">client id pattern</option>
            </select>
          </Field>
          <InputField label="Value" name="value" required autocomplete="off" />
          <InputField label="Reason" name="reason" autocomplete="off" />
          <InputField label="Duration (hours)" name="hours" type="number" min="0" step="any" placeholder="forever" />
        </Form>
      </More>
    </section>
  )
}
