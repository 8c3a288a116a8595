/**
 * Every node is a name server, and names itself as the one broker of every topic.
 */
import * as Effect from "effect/Effect"
import { brokerName, replyTopic } from "../core/names.js"
import { type Handler, type Request, responseCode, withBody } from "./Request.js"

/** Producers keep asking for it: Apache RocketMQ creates topics as copies of this one. */
const templateTopic = "TBW102"
export const readAndWrite = 6

const brokerData = ({ broker, client }: Request) => {
  const { localAddress = "127.0.0.1", localPort } = client.connection
  const host = localAddress.includes(":") ? `[${localAddress}]` : localAddress
  const address = broker.settings.current["rocketmq.advertised.address"] ?? `${host}:${localPort}`
  return { cluster: brokerName, brokerName, brokerAddrs: { 0: address } }
}

export const route: Handler = (request) => {
  const name = request.text("topic")
  if (name === templateTopic) return Effect.succeed({ code: responseCode.noTopic, remark: `topic ${name} not found` })
  const located = name === replyTopic ? Effect.succeed({ partitions: 1 }) : request.broker.topics.locate(request.client, name)
  return Effect.map(located, ({ partitions }: { readonly partitions: number }) =>
    withBody({
      brokerDatas: [brokerData(request)],
      queueDatas: [{ brokerName, readQueueNums: partitions, writeQueueNums: partitions, perm: readAndWrite, topicSysFlag: 0 }],
      filterServerTable: {}
    })
  )
}

export const clusterInfo: Handler = (request) =>
  Effect.succeed(
    withBody({ brokerAddrTable: { [brokerName]: brokerData(request) }, clusterAddrTable: { [brokerName]: [brokerName] } })
  )
