/**
 * Until an upgrade is finished, a request may be passed on to a node of the previous release, which refuses the fields that it does not know.
 * The asking node then does the work of these fields itself, with requests that the other node knows.
 *
 * A refused request has changed nothing, so it can be sent again. A check and its change are two requests, so a message that arrives between
 * them is not noticed.
 */
import { matchesFilter } from "@effectmq/messaging/topics/core/TopicFilter"
import type { AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import type { OffsetChange, ResetGroupBody } from "@effectmq/schemas/admin/Groups"
import type { DelayedList } from "@effectmq/schemas/admin/Messages"
import { asConfirmed } from "@effectmq/schemas/admin/offsetReset"
import type { SessionSummary } from "@effectmq/schemas/admin/Sessions"
import * as Effect from "effect/Effect"
import { consentRefusal, lossBeyond } from "../callers/checkConsent.js"
import { compareDelayed, delayedPositionOf } from "../http/ListOrder.js"
import * as Portion from "../http/Portion.js"
import { type Answered, textOf } from "./longAnswers.js"
import type { Asked } from "./nodeRequests.js"

/** Undefined is no answer. */
type Reply = Effect.Effect<Answered | undefined>
type Send = (asked: Asked) => Reply

/** The most that the previous release lists. */
const delayedMax = 10_000

const jsonAnswer = (status: number, body: object): Answered => ({ status, body: JSON.stringify(body) })

const upgradeNeeded = (what: string): Answered =>
  jsonAnswer(409, { error: "UpgradeNeeded", message: `${what} needs a node that has not been upgraded yet` })

const urlOf = ({ url }: Asked) => new URL(url, "http://localhost")

const without = (asked: Asked, names: ReadonlyArray<string>): Asked => {
  const url = urlOf(asked)
  for (const name of names) url.searchParams.delete(name)
  return { ...asked, url: url.pathname + url.search }
}

/** Another request of the same caller, in the same tenant. */
const related = (asked: Asked, method: string, path: string, query: Readonly<Record<string, string>> = {}): Asked => {
  const tenant = urlOf(asked).searchParams.get("tenant")
  return { ...asked, method, url: `${path}?${new URLSearchParams({ ...(tenant !== null && { tenant }), ...query })}`, body: "" }
}

/** Continues with the JSON of a successful answer. Any other answer is the result. */
const withJson = <A>(reply: Reply, next: (json: A) => Reply): Reply =>
  Effect.flatMap(reply, (first) =>
    first?.status === 200
      ? Effect.flatMap(Portion.whole(first), (answer) => next(JSON.parse(textOf(answer))))
      : Effect.succeed(first)
  )

const withConfirmedCount = (send: Send, asked: Asked): Reply => {
  const { pathname, searchParams } = urlOf(asked)
  const act = Effect.suspend(() => send(without(asked, ["confirmed", "loss"])))
  const [, kind, name, action] = /^\/api\/v1\/(sessions|amqp\/queues)\/([^/]+)(\/\w+)?$/.exec(pathname) ?? []
  const confirmed = searchParams.get("confirmed")
  if (name === undefined || confirmed === null || searchParams.get("loss") === "accept") return act
  const actUpTo = (count: number | undefined, what: string, noun: string): Reply => {
    const loss = lossBeyond(Number(confirmed), count, `${what} ${decodeURIComponent(name)}`, noun)
    if (loss === undefined) return act
    const { error, message, status } = consentRefusal(loss)
    return Effect.succeed(jsonAnswer(status, { error, message }))
  }
  if (kind === "sessions") {
    return withJson<SessionSummary>(send(related(asked, "GET", `/api/v1/sessions/${name}`)), ({ inflight, queued }) =>
      actUpTo(queued + inflight, "The session of", "message")
    )
  }
  // Users with a management tag may read this route too.
  const queue = send(related(asked, "GET", `/api/v1/amqp/details/queues/${name}`))
  return withJson<AmqpQueueSummary>(queue, ({ ready, unacknowledged = 0 }) =>
    action === "/purge"
      ? actUpTo(ready, "The queue", "ready message")
      : actUpTo(ready === undefined ? undefined : ready + unacknowledged, "The queue", "message")
  )
}

const withConfirmedOffsets = (send: Send, asked: Asked): Reply => {
  const { confirmed, ...wished }: ResetGroupBody = JSON.parse(asked.body)
  const reset = (body: ResetGroupBody) => send({ ...asked, body: JSON.stringify(body) })
  const preview = { ...related(asked, "POST", `${urlOf(asked).pathname}/preview`), body: JSON.stringify(wished) }
  return withJson<ReadonlyArray<OffsetChange>>(send(preview), (planned) =>
    Effect.gen(function* () {
      const changes = asConfirmed(planned, confirmed)
      if (typeof changes === "string") return jsonAnswer(412, { error: "PreviewOutdated", message: changes })
      if (changes.every(({ newOffset }, at) => newOffset === planned[at].newOffset)) return yield* reset(wished)
      // Records have arrived since the preview, so the confirmed offsets are set one by one.
      let answer: Answered | undefined
      for (const { newOffset, partition, topic } of changes) {
        answer = yield* reset({ topic, only: { partitions: [partition] }, to: newOffset })
        if (answer?.status !== 200) break
      }
      return answer
    })
  )
}

/** The caller cuts the list to its limit. */
const delayedPage = (send: Send, asked: Asked): Reply => {
  const { pathname, searchParams } = urlOf(asked)
  const [filter, after] = [searchParams.get("filter"), searchParams.get("after")]
  const last = after === null ? undefined : delayedPositionOf(after)
  const all = send(related(asked, "GET", pathname, { limit: String(delayedMax) }))
  return withJson<typeof DelayedList.Type>(all, ({ messages, more }) => {
    const wanted = messages.filter(
      (one) => (filter === null || matchesFilter(filter, one.topic)) && (last === undefined || compareDelayed(one, last) > 0)
    )
    return Effect.succeed(jsonAnswer(200, { messages: wanted, more }))
  })
}

const afterRefusal = (send: Send, asked: Asked, refusal: Answered): Reply => {
  const { pathname, searchParams } = urlOf(asked)
  const field = /"message":"([\w.]+): is unexpected, expected: /.exec(textOf(refusal))?.[1] ?? ""
  if (field === "confirmed" && pathname.endsWith("/reset") && !searchParams.has(field)) return withConfirmedOffsets(send, asked)
  if (field === "confirmed" || field === "loss") return withConfirmedCount(send, asked)
  if (field === "keysAs" || field === "valuesAs") return send(without(asked, ["keysAs", "valuesAs"]))
  if ((field === "filter" || field === "after") && pathname === "/api/v1/delayed") return delayedPage(send, asked)
  return Effect.succeed(field === "trial.headersJson" ? upgradeNeeded("routing by headers that are not text") : refusal)
}

/** The previous release answers 404 for a route that it lacks, which must not pass for a missing object. */
const afterNotFound = (send: Send, asked: Asked, answer: Answered): Reply => {
  const { pathname } = urlOf(asked)
  if (pathname === "/api/v1/disconnects") return Effect.succeed(jsonAnswer(200, { disconnects: [] }))
  const session = /^(\/api\/v1\/sessions\/[^/]+)\/messages$/.exec(pathname)?.[1]
  if (session === undefined) return Effect.succeed(answer)
  return withJson(send(related(asked, "GET", session)), () => Effect.succeed(upgradeNeeded("listing these waiting messages")))
}

/** `send` returns the first portion of an answer, and so does this function. */
export const forPreviousRelease = (send: Send, asked: Asked): Reply => {
  // The previous release would not refuse this one, and would store the masks as the connector's secrets.
  if (asked.headers?.["prefer"]?.includes("keep-secrets") === true) {
    const message = "until the upgrade is finished, only a node with the role broker can keep the secrets of a connector"
    return Effect.succeed(jsonAnswer(409, { error: "UpgradeNeeded", message }))
  }
  return Effect.flatMap(send(asked), (answer) => {
    if (answer?.status === 400) return afterRefusal(send, asked, answer)
    return answer?.status === 404 ? afterNotFound(send, asked, answer) : Effect.succeed(answer)
  })
}
