/**
 * Where most messages wait for somebody to take them.
 */
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import { isLagKnown } from "@effectmq/schemas/admin/isLagKnown"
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

interface Entry {
  readonly kind: keyof typeof kinds
  readonly name: string
  readonly messages: number
  /** There may be more messages. */
  readonly isPartial?: boolean | undefined
}

const ofJobs = (kind: Entry["kind"], jobs: ReadonlyArray<Job> = []): ReadonlyArray<Entry> =>
  jobs.map(({ name, status }) => ({ kind, name, messages: status.lag, isPartial: status.isLagPartial }))

const ofMirror = ({ name, problems, topics }: MirrorView): Entry => ({
  kind: "mirror",
  name,
  messages: topics.reduce((sum, { lag }) => sum + lag, 0),
  isPartial: problems.length > 0 || !topics.every(isLagKnown)
})

const valueOf = ({ isPartial, messages }: Entry): string =>
  isPartial !== true ? number(messages) : messages === 0 ? "unknown" : `${number(messages)} or more`

export const PilingUp = () => {
  const backlog = useLive<ReadonlyArray<BacklogEntry>>(["backlog"], { limit: shownMax })
  const rules = useLive<ReadonlyArray<Job>>(["rules"])
  const connectors = useLive<ReadonlyArray<Job>>(["connectors"])
  const mirrors = useLive<ReadonlyArray<MirrorView>>(["mirrors"])
  // A broker can be composed without rules or mirrors.
  const parts = [backlog, rules, connectors, mirrors].filter(({ isMissing }) => !isMissing)
  const entries: ReadonlyArray<Entry> = [
    ...(backlog.data ?? []),
    ...ofJobs("rule", rules.data),
    ...ofJobs("connector", connectors.data),
    ...(mirrors.data ?? []).filter(({ state }) => state === "copying").map(ofMirror)
  ]
  const rows = entries
    .filter(({ isPartial, messages }) => messages > 0 || isPartial)
    .toSorted((left, right) => right.messages - left.messages)
    .slice(0, shownMax)
    .map((entry) => ({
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
