/**
 * The routes of RocketMQ's consumer groups and access keys.
 */
import { OffsetChangeList, ResetGroupBody } from "../Groups.js"
import * as Queries from "../Queries.js"
import * as RocketMq from "../RocketMq.js"
import { administrator, operator, viewer } from "../Route.js"

const query = Queries.TenantQuery

const answer = RocketMq.RocketMqGroupView

export const rocketMqRoutes = {
  "GET /rocketmq-groups": viewer("RocketMQ's consumer groups with their lag", {
    query: Queries.TopicGroupsQuery,
    answer: RocketMq.RocketMqGroupList
  }),
  "GET /rocketmq-groups/:group": viewer("One group: members, offsets and lag", { query, answer }),
  "PUT /rocketmq-groups/:group": operator("Sets order and retries of a group", {
    query,
    body: RocketMq.PutRocketMqGroupBody,
    answer
  }),
  "POST /rocketmq-groups/:group/reset": operator("Moves the offsets of a group without members", {
    query,
    body: ResetGroupBody,
    answer
  }),
  "POST /rocketmq-groups/:group/reset/preview": viewer("The offsets that a reset would set; changes nothing", {
    query,
    body: ResetGroupBody,
    answer: OffsetChangeList
  }),
  "DELETE /rocketmq-groups/:group": operator("Deletes a group without members", { query }),
  "GET /access-keys": administrator("Access keys, without their secrets", { query, answer: RocketMq.AccessKeyList }),
  "POST /access-keys": administrator("Generates an access key for a user", {
    query,
    body: RocketMq.CreateAccessKeyBody,
    answer: RocketMq.CreatedAccessKey
  }),
  "DELETE /access-keys/:id": administrator("Deletes an access key, and disconnects its clients", { query })
}
