/**
 * Finds out a client's rights to the topics that a request names, if an outside service decides them. Handlers check rights without waiting.
 */
import { whenKnown } from "@effectmq/security/Authorizer"
import type { Client } from "../sessions/Session.js"
import { mayRead, maySee, mayWrite, quietly } from "../access/rights.js"
import { resource } from "../configs/describeConfigs.js"

/** Requests name their topics in these members, at the top or within each group or transaction. */
const listNames = ["topics", "topicData", "topicNames", "subscribedTopicNames", "resources"]
const holderNames = ["groups", "transactions"]

type Holder = Readonly<Record<string, unknown>>

interface Named {
  readonly name?: string | null
  readonly topic?: string
  readonly topicName?: string
  readonly topicId?: string
  readonly resourceType?: number
  readonly resourceName?: string
}

const listsIn = (holder: Holder, names: ReadonlyArray<string>): ReadonlyArray<never> =>
  names.flatMap((name) => (Array.isArray(holder[name]) ? (holder[name] as Array<never>) : []))

const nameOf = (client: Client, named: string | Named): string | undefined => {
  if (typeof named === "string") return named
  if (named.resourceType !== undefined) return named.resourceType === resource.topic ? named.resourceName : undefined
  return named.name || named.topic || named.topicName || client.topics.byUuid(named.topicId ?? "")?.name
}

const writingApis: ReadonlySet<string> = new Set(["Produce", "AddPartitionsToTxn", "CreateTopics"])

/** Returns a promise if the request must wait. */
export const learnRights = (given: Client, api: string, request: unknown): Promise<unknown> | undefined => {
  if (given.permissions.learn === undefined) return undefined
  const holders = [request as Holder, ...listsIn(request as Holder, holderNames)]
  const client = quietly(given)
  // These requests cover all topics that the client may see.
  const isForAll =
    holders.some(({ topics }) => topics === null && (api === "Metadata" || api === "OffsetFetch")) ||
    Boolean((request as Holder)["subscribedTopicRegex"])
  const names = isForAll
    ? Array.from(client.topics.list(), ({ name }) => name)
    : holders.flatMap((holder) => listsIn(holder, listNames).flatMap((named) => nameOf(client, named) ?? []))
  return whenKnown(given.permissions, () => {
    for (const name of names) {
      const topic = client.topics.get(name)
      if (topic === undefined) client.permissions.publish(name, false)
      else if (writingApis.has(api)) mayWrite(client, topic)
      else if (api === "Fetch" || api === "ShareFetch") mayRead(client, topic)
      else maySee(client, topic)
    }
  })
}
