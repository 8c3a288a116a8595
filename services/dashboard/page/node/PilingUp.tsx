/**
 * Where most messages wait for somebody to take them.
 */
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import { useLive } from "../live.js"
import { number } from "../text.js"
import { NameLink } from "../ui.js"
import { Panel } from "./Panel.js"

const shownMax = 6

const kinds = {
  session: { place: "clients", words: "MQTT client" },
  queue: { place: "queues", words: "AMQP queue" },
  group: { place: "groups", words: "Kafka consumer group" },
  "rocketmq-group": { place: "rocketmq-groups", words: "RocketMQ group" }
} as const

export const PilingUp = () => {
  const backlog = useLive<ReadonlyArray<BacklogEntry>>(["backlog"], { limit: shownMax })
  // Each node tells its own.
  const most = backlog.data?.toSorted((left, right) => right.messages - left.messages).slice(0, shownMax)
  return (
    <Panel
      title="Backlog"
      rows={most?.map(({ kind, messages, name }) => ({
        id: `${kind} ${name}`,
        what: <NameLink place={kinds[kind].place} name={name} />,
        detail: kinds[kind].words,
        value: number(messages)
      }))}
      none="No backlog."
    />
  )
}
