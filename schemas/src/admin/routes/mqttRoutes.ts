/**
 * The routes of MQTT's sessions and subscriptions.
 */
import * as Queries from "../Queries.js"
import { operator, viewer } from "../Route.js"
import * as Sessions from "../Sessions.js"
import * as SlowSubscribers from "../SlowSubscribers.js"

const query = Queries.TenantQuery

export const mqttRoutes = {
  "GET /sessions": viewer("MQTT sessions, connected or not", { query: Queries.SessionsQuery, answer: Sessions.SessionList }),
  "GET /sessions/:clientId": viewer("One session with its in-flight messages", { query, answer: Sessions.SessionView }),
  "POST /sessions/:clientId/kick": operator("Disconnects the client, keeps the session", { query }),
  "POST /sessions/:clientId/clear": operator("Drops the client's queued messages", { query, answer: Sessions.SessionCleared }),
  "DELETE /sessions/:clientId": operator("Disconnects the client and deletes the session", { query }),
  "GET /subscriptions": viewer("Subscriptions of MQTT sessions", {
    query: Queries.SubscriptionsQuery,
    answer: Sessions.SubscriptionList
  }),
  "GET /slow-subscribers": viewer("Slow subscribers", { query, answer: SlowSubscribers.SlowSubscriberList })
}
