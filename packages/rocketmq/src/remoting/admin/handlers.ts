/**
 * The requests of `mqadmin`, by code. Those of one connection run one after the other, with the rights that the client has then.
 */
import { actingAs, actorOf } from "@effectmq/security/audit/AuditActor"
import * as Effect from "effect/Effect"
import type { Handler } from "../Request.js"
import {
  consumerConnections,
  consumeStats,
  deleteGroup,
  groupConfigs,
  groupsOfTopic,
  producerConnections,
  putGroup,
  resetOffsets
} from "./groups.js"
import { findMessages, viewMessage } from "./messages.js"
import {
  deleteOrderConfig,
  deleteTopic,
  earliestTime,
  listTopics,
  putTopic,
  runtimeInfo,
  topicConfig,
  topicStats
} from "./topics.js"

const inTurn =
  (handler: Handler): Handler =>
  (request) =>
    request.session.inAdminTurn(
      Effect.suspend(() => {
        const { address, clientId, user } = request.loggedIn()
        return actingAs(actorOf("RocketMQ", user, address, clientId), handler(request))
      })
    )

const byCode: ReadonlyArray<readonly [number, Handler]> = [
  [12, findMessages],
  [17, putTopic],
  [28, runtimeInfo],
  [32, earliestTime],
  [33, viewMessage],
  [102, deleteOrderConfig],
  [200, putGroup],
  [201, groupConfigs],
  [202, topicStats],
  [203, consumerConnections],
  [204, producerConnections],
  [206, listTopics],
  [207, deleteGroup],
  [208, consumeStats],
  [215, deleteTopic],
  // The tool deletes a topic at the broker and then at the name server, which are the same here.
  [216, deleteTopic],
  [222, resetOffsets],
  [300, groupsOfTopic],
  [351, topicConfig]
]

export const adminHandlers = byCode.map(([code, handler]) => [code, inTurn(handler)] as const)
