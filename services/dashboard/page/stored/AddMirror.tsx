/**
 * The form that creates a mirror. Client certificates, OAuth and MSK's IAM need `effectmq mirror create`.
 */
import { call } from "../api.js"
import { caller } from "../rights.js"
import { ChoiceField, type Fields, Form, InputField, More } from "../ui.js"

const listOf = (text: string): ReadonlyArray<string> | undefined => text.match(/[^\s,]+/g) ?? undefined

const optionsOf = (field: Fields) => {
  const [username, password, url] = ["username", "password", "registry"].map((name) => field(name) || undefined)
  return {
    brokers: listOf(field("brokers"))?.map((broker) => (/:\d+$/.test(broker) ? broker : `${broker}:9092`)),
    topics: listOf(field("topics")),
    excludedTopics: listOf(field("excluded")),
    tls: field("tls") === "on" ? {} : undefined,
    sasl: (username ?? password) && { mechanism: field("mechanism"), username, password },
    schemaRegistry: url && { url },
    copiesAcls: field("acls") === "on"
  }
}

export const AddMirror = ({ done }: { readonly done: () => void }) =>
  caller.value?.tenant !== undefined ? null : (
    <More label="Add a mirror">
      <Form
        label="Add"
        send={(field) => call(["mirrors", field("name")], { method: "PUT", body: optionsOf(field), mustBeNew: true }).then(done)}
      >
        <InputField label="Name" name="name" required autocomplete="off" />
        <InputField label="Source brokers" name="brokers" required placeholder="host:9092, host:9092" autocomplete="off" />
        <InputField label="Topics to copy" name="topics" required placeholder="orders, logs.* or *" autocomplete="off" />
        <InputField label="Except" name="excluded" placeholder="none" autocomplete="off" />
        <InputField label="User" name="username" placeholder="no login" autocomplete="off" />
        <InputField label="Password" name="password" type="password" autocomplete="new-password" />
        <ChoiceField label="Mechanism" name="mechanism" choices={["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]} />
        <InputField label="Schema registry" name="registry" type="url" placeholder="https://" autocomplete="off" />
        <label class="check">
          <input name="tls" type="checkbox" /> TLS
        </label>
        <label class="check">
          <input name="acls" type="checkbox" /> Copy ACLs
        </label>
      </Form>
    </More>
  )
