/**
 * Lets a request wait for an outside service that decides its client's right to a topic. The checks themselves never wait.
 */
import { mayWriteTopic } from "@effectmq/messaging/topics/TopicRights"
import { whenKnown } from "@effectmq/security/Authorizer"
import { isTopicName, storedName } from "../core/names.js"
import type { Client } from "./Clients.js"
import { mayRead, type Topics } from "./Topics.js"

/** `any`: the request needs one of both rights, or it is not known which. */
export type TopicUse = "write" | "read" | "any"

export const unansweredRights = "the service that decides the client's rights has not answered"

/** Returns undefined if the request need not wait. The promise says whether the service has answered. */
export const learnRights = (
  topics: Topics,
  client: Client,
  name: string | undefined,
  use: TopicUse
): Promise<boolean> | undefined => {
  if (name === undefined || !isTopicName(name)) return undefined
  const { quietly = client.permissions } = client.permissions
  return whenKnown(client.permissions, () => {
    const topic = topics.find(client.tenant, name)
    if (topic === undefined) return void quietly.publish(storedName(name), false)
    if (use !== "read") mayWriteTopic(quietly, topic)
    if (use !== "write") mayRead(client, topic)
  })
}
