/**
 * Whether a client is banned, and a ban for a time, which keeps its session.
 */
import type { BanMatch } from "@effectmq/schemas/admin/Bans"
import { call } from "../api.js"
import { Act, ask } from "../ask.js"
import { useLive } from "../live.js"
import { count, date, short } from "../text.js"
import { Form, InputField, More, Problem } from "../ui.js"

interface Client {
  readonly clientId: string
  readonly user: string | undefined
  readonly address: string | undefined
}

const minuteMs = 60_000
const kindWords = { clientId: "client id", user: "user", address: "address", pattern: "client id pattern" } as const

export const BanNotice = ({ address, clientId, user }: Client) => {
  const match = useLive<BanMatch>(["bans", "match"], { clientId, user, address })
  const ban = match.data?.ban
  if (ban === undefined) return <Problem of={match} />
  const named = `the ${kindWords[ban.kind]} ${short(ban.value)}`
  return (
    <div class="notice row" role="status">
      <span>
        <strong class="problem">Banned {ban.untilMs === undefined ? "forever" : `until ${date(ban.untilMs)}`}</strong> under the
        ban of {named}
        {ban.reason === "" ? "." : `: ${short(ban.reason)}`}
      </span>
      <Act
        label="Remove the ban"
        question={`Remove the ban of ${named}? All clients that it matches can connect again.`}
        act={() => call(["bans", ban.kind, ban.value], { method: "DELETE" })}
        done={match.reload}
      />
    </div>
  )
}

export const TimedBan = ({ clientId }: Pick<Client, "clientId">) => (
  <More label="Ban for a time">
    <Form
      label="Ban for this time"
      send={(field) => {
        const minutes = Number(field("minutes"))
        const reason = field("reason") || "banned in the dashboard"
        return ask({
          label: "Ban",
          question: `Ban the client id ${short(clientId)} for ${count(minutes, "minute")}? It is disconnected. A persistent session is kept with its messages until it expires.`,
          act: () =>
            call(["bans", "clientId", clientId], { method: "PUT", body: { reason, untilMs: Date.now() + minutes * minuteMs } })
        })
      }}
    >
      <InputField label="Duration (minutes)" name="minutes" type="number" min="1" max="5256000" defaultValue="60" required />
      <InputField label="Reason" name="reason" autocomplete="off" />
    </Form>
  </More>
)
