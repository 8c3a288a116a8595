/**
 * Publishes a message to an exchange, or to one queue.
 */
import { call } from "../api.js"
import { ContentFields, RepeatForm } from "../details.js"
import { base64Of } from "../text.js"
import { InputField, More } from "../ui.js"
import { tableOf } from "./table.js"

export const Publish = (to: { readonly exchange: string; readonly routingKey?: string; readonly done?: () => void }) => (
  <More label="Publish a message">
    <RepeatForm
      label="Publish"
      send={async (field) => {
        const headers = field("headers").trim() === "" ? undefined : tableOf(field("headers"))
        const properties = {
          headers,
          contentType: field("contentType") || undefined,
          deliveryMode: field("persistent") === "on" ? 2 : 1
        }
        const body = {
          exchange: to.exchange,
          routingKey: to.routingKey ?? field("routingKey"),
          properties,
          payload: base64Of(field("payload"))
        }
        const { routed } = await call<{ readonly routed: boolean }>(["amqp", "publish"], { method: "POST", body })
        to.done?.()
        return routed ? "Message published." : "Message dropped: no binding matches."
      }}
    >
      {to.routingKey === undefined ? <InputField label="Routing key" name="routingKey" autocomplete="off" /> : null}
      <InputField label="Content type" name="contentType" placeholder="none" autocomplete="off" />
      <label class="check">
        <input name="persistent" type="checkbox" defaultChecked /> Persistent
      </label>
      <ContentFields />
    </RepeatForm>
  </More>
)
