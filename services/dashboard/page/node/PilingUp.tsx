/**
 * Where most messages wait for somebody to take them.
 */
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import { type AnyBacklog, largestBacklogs } from "@effectmq/schemas/admin/largestBacklogs"
import type { MirrorView } from "@effectmq/schemas/admin/Mirrors"
import { useLive } from "../live.js"
import type { Job } from "../rules/status.js"
import { namedTenant } from "../tenancy.js"
import { number, short } from "../text.js"
import { NameLink } from "../ui.js"
import { Panel } from "./Panel.js"

const shownMax = 6

const kinds = {
  session: { place: "clients", words: "MQTT client" },
  queue: { place: "queues", words: "AMQP queue" },
  group: { place: "groups", words: "Kafka consumer group" },
  "rocketmq-group": { place: "rocketmq-groups", words: "RocketMQ group" },
  rule: { place: "rules", words: "rule" },
  connector: { place: "connectors", words: "connector" },
  mirror: { place: "mirrors", words: "mirror" }
} as const

const valueOf = ({ isPartial, messages }: AnyBacklog): string =>
  isPartial !== true ? number(messages) : messages === 0 ? "unknown" : `${number(messages)} or more`

export const PilingUp = () => {
  const backlog = useLive<ReadonlyArray<BacklogEntry>>(["backlog"], { limit: shownMax })
  const rules = useLive<ReadonlyArray<Job>>(["rules"])
  const connectors = useLive<ReadonlyArray<Job>>(["connectors"])
  const mirrors = useLive<ReadonlyArray<MirrorView>>(["mirrors"])
  // A broker can be composed without rules or mirrors.
  const parts = [backlog, rules, connectors, mirrors].filter(({ isMissing }) => !isMissing)
  const lists = { backlog: backlog.data, rules: rules.data, connectors: connectors.data, mirrors: mirrors.data }
  const rows = largestBacklogs(lists, shownMax).map((entry) => ({
    id: `${entry.kind} ${entry.name}`,
    what: <NameLink place={kinds[entry.kind].place} name={entry.name} />,
    detail: kinds[entry.kind].words,
    value: valueOf(entry)
  }))
  const tenant = namedTenant()
  return (
    <Panel
      title={tenant === undefined ? "Backlog" : `Backlog in the tenant ${short(tenant)}`}
      rows={parts.every(({ data, error }) => (data ?? error) !== undefined) ? rows : undefined}
      problem={parts.find(({ error }) => error !== undefined)?.error}
      none="No backlog."
    />
  )
}
