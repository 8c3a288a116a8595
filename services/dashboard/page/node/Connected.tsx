/**
 * Who is connected, by protocol, and who would be but is not let in.
 */
import type { ClientError } from "@effectmq/schemas/admin/Sessions"
import type { Status } from "@effectmq/schemas/admin/Status"
import { useLive } from "../live.js"
import { count, number } from "../text.js"
import { Ago, NameLink } from "../ui.js"
import { Panel, type Row } from "./Panel.js"

interface Erring {
  readonly clientId: string
  readonly errors: ReadonlyArray<ClientError>
}

/** Each has a place `<name>-clients` and a gauge of its connections. */
const otherProtocols = { kafka: "Kafka", amqp: "AMQP" }

export const Connected = ({ status }: { readonly status: Status | undefined }) => {
  const erring = useLive<{ readonly clients: ReadonlyArray<Erring> }>(["client-errors"], { limit: 3 })
  const meter = (name: string): number => status?.meters[`effectmq_${name}`] ?? 0
  const sessions = meter("mqtt_sessions")
  const connected = meter("mqtt_sessions_connected")
  const rows: ReadonlyArray<Row> = [
    {
      id: "mqtt",
      what: <a href="#/clients">MQTT</a>,
      detail: sessions > connected ? `${number(sessions - connected)} offline with a session` : undefined,
      value: count(connected, "client")
    },
    ...Object.entries(otherProtocols).map(([id, title]) => ({
      id,
      what: <a href={`#/${id}-clients`}>{title}</a>,
      value: count(meter(`${id}_connections`), "connection")
    })),
    // It has no gauge while it is turned off.
    ...(status?.meters["effectmq_rocketmq_connections"] === undefined
      ? []
      : [
          {
            id: "rocketmq",
            what: <a href="#/rocketmq-clients">RocketMQ</a>,
            value: count(meter("rocketmq_connections"), "client")
          }
        ]),
    ...(erring.data?.clients ?? []).map(({ clientId, errors: [last] }) => ({
      id: `erring ${clientId}`,
      what: <NameLink place="clients" name={clientId} />,
      detail: last === undefined ? undefined : `${last.what}: ${last.detail}`,
      value: <Ago ms={last?.atMs} />
    }))
  ]
  return <Panel title="Clients" rows={status === undefined ? undefined : rows} none="" />
}
