/**
 * The routes of MQTT's sessions and subscriptions.
 */
import * as Schema from "effect/Schema"
import * as Messages from "../Messages.js"
import * as Queries from "../Queries.js"
import { operator, viewer } from "../Route.js"
import * as Sessions from "../Sessions.js"
import * as SlowSubscribers from "../SlowSubscribers.js"

const query = Queries.TenantQuery

const Cursor = Schema.String.check(Schema.isPattern(/^\d{1,15}(\.\d{1,15})*$/u, { message: "expected the next of a page" }))

/** `after` is the `next` of the page before. */
const WaitingQuery = Schema.Struct({ ...query.fields, limit: Queries.ChangesQuery.fields.limit, after: Schema.optional(Cursor) })

export const mqttRoutes = {
  "GET /sessions": viewer("MQTT sessions, connected or not", { query: Queries.SessionsQuery, answer: Sessions.SessionList }),
  "GET /sessions/:clientId": viewer("One session with its in-flight messages", { query, answer: Sessions.SessionView }),
  "POST /sessions/:clientId/kick": operator("Disconnects the client, keeps the session", { query }),
  "POST /sessions/:clientId/clear": operator("Drops the client's queued messages", {
    query: Queries.CountedLossQuery,
    answer: Sessions.SessionCleared
  }),
  "GET /sessions/:clientId/messages": viewer("The messages that wait for the client", {
    query: WaitingQuery,
    answer: Messages.WaitingList
  }),
  "GET /sessions/:clientId/messages/:id": viewer("One with its payload; needs the right to read its topic", {
    query,
    answer: Messages.WaitingView
  }),
  "DELETE /sessions/:clientId/messages/:id": operator("Cancels one for this offline client", { query }),
  "DELETE /sessions/:clientId": operator("Disconnects the client and deletes the session", { query: Queries.CountedLossQuery }),
  "GET /disconnects": viewer("When, from where and why a client last left", {
    query: Schema.Struct({ ...query.fields, clientId: Schema.String }),
    answer: Sessions.DisconnectList
  }),
  "GET /subscriptions": viewer("Subscriptions of MQTT sessions", {
    query: Queries.SubscriptionsQuery,
    answer: Sessions.SubscriptionList
  }),
  "GET /slow-subscribers": viewer("Slow subscribers", { query, answer: SlowSubscribers.SlowSubscriberList })
}
