/**
 * The routes of Kafka's consumer groups and partitions.
 */
import * as Groups from "../Groups.js"
import * as Queries from "../Queries.js"
import { TrimBody } from "../Records.js"
import { operator, viewer } from "../Route.js"

const query = Queries.TenantQuery

export const kafkaRoutes = {
  "GET /groups": viewer("Consumer groups with their lag", { query: Queries.TopicGroupsQuery, answer: Groups.GroupList }),
  "GET /groups/:group": viewer("One group with its members and offsets", { query, answer: Groups.GroupView }),
  "POST /groups/:group/reset": operator("Resets the offsets of an empty group", {
    query,
    body: Groups.ResetGroupBody,
    answer: Groups.GroupView
  }),
  "POST /groups/:group/reset/preview": viewer("The offsets that a reset would set; changes nothing", {
    query,
    body: Groups.ResetGroupBody,
    answer: Groups.OffsetChangeList
  }),
  "DELETE /groups/:group": operator("Deletes an empty group", { query }),
  "POST /partitions/:name/trim": operator("Deletes the oldest records of a partition", {
    query: Queries.ConsentQuery,
    body: TrimBody
  })
}
