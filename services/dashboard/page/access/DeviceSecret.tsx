/**
 * Rotates the secret of a device. The new secret is shown once, and the previous one can keep working for a period.
 */
import type { DeviceReport, UserSummary } from "@effectmq/schemas/admin/Users"
import { useState } from "preact/hooks"
import { call } from "../api.js"
import { Act, ask } from "../ask.js"
import { count, date, short } from "../text.js"
import { Form, InputField, More } from "../ui.js"

export const DeviceSecret = ({ device, reload }: { readonly device: UserSummary; readonly reload: () => void }) => {
  const [secret, setSecret] = useState<string>()
  const { name, previousSecretUntilMs: untilMs } = device
  const rotate = async (hours: number) => {
    const body = { names: [name], rotate: true, overlapSeconds: hours * 3600 }
    const { devices, skipped } = await call<DeviceReport>(["devices"], { method: "POST", body })
    if (devices.length === 0) throw new Error(skipped[0]?.reason)
    setSecret(devices[0]?.secret)
  }
  const questionOf = (hours: number): string =>
    [
      `Give ${short(name)} a new secret?`,
      hours === 0 ? "Its current secret stops working at once." : `Its current secret works for another ${count(hours, "hour")}.`,
      untilMs === undefined ? "" : "The secret before that stops working at once."
    ].join(" ")
  return (
    <>
      {secret === undefined ? null : (
        <p role="status">
          The new secret is shown only now: <code class="long">{secret}</code>
        </p>
      )}
      {untilMs === undefined ? null : (
        <div class="row">
          <span>The previous secret works until {date(untilMs)}.</span>
          <Act
            label="Revoke it"
            question={`Revoke the previous secret of ${short(name)}? Clients that use it are disconnected.`}
            act={() => call(["devices", name, "previous-secret"], { method: "DELETE" })}
            done={reload}
          />
        </div>
      )}
      <More label="Rotate">
        <Form
          label="Rotate the secret"
          send={(field) => {
            const hours = Number(field("hours"))
            return ask({ label: "Rotate", question: questionOf(hours), act: () => rotate(hours), done: reload })
          }}
        >
          <InputField label="Overlap (hours)" name="hours" type="number" min="0" max="8784" defaultValue="24" required />
        </Form>
      </More>
    </>
  )
}
