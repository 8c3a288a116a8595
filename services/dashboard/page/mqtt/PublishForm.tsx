/**
 * Publishes an MQTT message through the admin API, with the rights of the signed-in user.
 */
import { call } from "../api.js"
import { ContentFields, RepeatForm, textHeadersOf } from "../details.js"
import { short } from "../text.js"
import { ChoiceField, InputField, More } from "../ui.js"

/** `topic` is the one that the form begins with. */
export const PublishForm = ({ topic }: { readonly topic: string | undefined }) => (
  <More label="Publish a message">
    <RepeatForm
      label="Publish"
      send={async (field) => {
        const body = {
          topic: field("topic"),
          payload: field("payload"),
          headers: textHeadersOf(field),
          qos: Number(field("qos")),
          retain: field("retain") === "on"
        }
        await call(["publish"], { method: "POST", body })
        return `Published to all subscribers of ${short(body.topic)}.`
      }}
    >
      <InputField label="Topic" name="topic" defaultValue={topic ?? ""} required autocomplete="off" />
      <ChoiceField label="QoS" name="qos" choices={["0", "1", "2"]} chosen="1" />
      <label class="check">
        <input name="retain" type="checkbox" /> Retain
      </label>
      <ContentFields />
    </RepeatForm>
  </More>
)
