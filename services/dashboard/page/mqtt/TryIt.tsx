/**
 * A small MQTT client: subscribe, publish, and see it arrive.
 */
import type { ConfigEntry } from "@effectmq/schemas/admin/Config"
import type { Status } from "@effectmq/schemas/admin/Status"
import { useEffect, useRef, useState } from "preact/hooks"
import { askIfNeeded, Button } from "../ask.js"
import { useLive } from "../live.js"
import { payloadText, short, visible } from "../text.js"
import { actionsColumn, Form, InputField, Name, Table, TextLine } from "../ui.js"
import { MqttClient } from "./MqttClient.js"

interface Seen {
  readonly id: number
  readonly atMs: number
  readonly topic: string
  readonly text: string
}

const keptMax = 200

export const TryIt = () => {
  const status = useLive<Status>(["status"])
  const path = useLive<ConfigEntry>(["config", "mqtt.ws.path"])
  const [state, setState] = useState("not connected")
  const [connected, setConnected] = useState(false)
  const [messages, setMessages] = useState<ReadonlyArray<Seen>>([])
  const [filters, setFilters] = useState<ReadonlyArray<string>>([])
  const [published, setPublished] = useState<string>()
  const client = useRef<MqttClient>(undefined)
  const count = useRef(0)
  useEffect(() => () => client.current?.close(), [])
  const unsubscribe = async (filter: string) => {
    await client.current?.unsubscribe(filter)
    setFilters((before) => before.filter((other) => other !== filter))
  }
  const secure = location.protocol === "https:"
  const listener = status.data?.listeners.find(({ name }) => name === (secure ? "mqtt.wss" : "mqtt.ws"))
  if (status.data === undefined) return <p class="quiet">Loading…</p>
  if (listener === undefined) return <p>MQTT over WebSocket is not enabled on this node.</p>
  return (
    <>
      <div class="row default">
        <span role="status" class={state.includes(":") ? "problem" : "quiet"}>
          {visible(state)}
        </span>
        {connected ? <Button label="Disconnect" act={async () => client.current?.close()} /> : null}
      </div>
      {connected ? null : (
        <Form
          label="Connect"
          send={async (field) => {
            client.current?.close()
            const url = `${secure ? "wss" : "ws"}://${location.hostname}:${listener.port}${String(path.data?.value ?? "/mqtt")}`
            client.current = new MqttClient(
              url,
              { user: field("user"), password: field("password") },
              {
                state: (words, is) => {
                  setState(words)
                  setConnected(is)
                  setFilters([])
                  setPublished(undefined)
                },
                message: (topic, payload) => {
                  const id = ++count.current
                  const seen = { id, atMs: Date.now(), topic, text: payloadText(payload) }
                  setMessages((before) => [seen, ...before].slice(0, keptMax))
                }
              }
            )
          }}
        >
          <InputField label="User" name="user" autocomplete="username" />
          <InputField label="Password" name="password" type="password" autocomplete="current-password" />
        </Form>
      )}
      {connected ? (
        <>
          <Form
            label="Subscribe"
            send={async (field) => {
              await client.current?.subscribe(field("filter"))
              setFilters((before) => [...new Set([...before, field("filter")])])
            }}
          >
            <InputField label="Topic filter" name="filter" required placeholder="hello/#" />
          </Form>
          <Table<string>
            label="Subscriptions"
            items={filters}
            id={(filter) => filter}
            none="No subscriptions."
            columns={[
              { head: "Subscribed to", cell: (filter) => <Name text={filter} /> },
              actionsColumn((filter) => <Button label="Unsubscribe" act={() => unsubscribe(filter)} />)
            ]}
          />
          <Form
            label="Publish"
            after={published && <p role="status">{published}</p>}
            send={(field) => {
              const [topic, payload, retain] = [field("topic"), field("payload"), field("retain") === "on"]
              const deletion = `Publish an empty retained message? This deletes the retained message of ${short(topic)}.`
              setPublished(undefined)
              return askIfNeeded({
                label: "Publish",
                question: retain && payload === "" ? deletion : undefined,
                act: async () => {
                  const hasSubscribers = await client.current?.publish(topic, payload, retain)
                  setPublished(`Published to ${short(topic)}${hasSubscribers ? "" : ", which has no subscribers"}.`)
                }
              })
            }}
          >
            <InputField label="Topic" name="topic" required placeholder="hello/world" />
            <InputField label="Message" name="payload" />
            <label class="check">
              <input name="retain" type="checkbox" /> retain
            </label>
          </Form>
        </>
      ) : null}
      <Table<Seen>
        label="Messages"
        items={messages}
        id={(each) => each.id}
        none="No messages received yet."
        columns={[
          { head: "Time", cell: (each) => new Date(each.atMs).toLocaleTimeString() },
          { head: "Topic", cell: (each) => <Name text={each.topic} /> },
          { head: "Message", cell: (each) => <TextLine text={each.text} /> }
        ]}
      />
    </>
  )
}
