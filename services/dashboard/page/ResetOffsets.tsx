/**
 * The form that resets the offsets of a consumer group, for Kafka and RocketMQ.
 */
import { call } from "./api.js"
import { Form, InputField } from "./ui.js"

/** `group` is the group's path in the admin API. */
export const ResetOffsets = ({ group, done }: { readonly group: ReadonlyArray<string>; readonly done: () => void }) => {
  const reset = (to: string) => call([...group, "reset"], { method: "POST", body: { to: /^\d+$/.test(to) ? Number(to) : to } })
  return (
    <>
      <h2>Reset offsets</h2>
      <Form label="Reset" send={(field) => reset(field("to")).then(() => done())}>
        <InputField label="earliest, latest or an offset" name="to" required pattern="earliest|latest|\d{1,15}" />
      </Form>
    </>
  )
}
