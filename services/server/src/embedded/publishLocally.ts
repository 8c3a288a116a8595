/**
 * A publish of the program in which the broker runs. It takes a callback, so that a caller with promises needs no fiber for each message.
 */
import { types } from "node:util"
import { copiedHeader } from "@effectmq/messaging/messages/MessageHeaders"
import type { BrokerPublisherService } from "@effectmq/messaging/publisher/BrokerPublisher"
import { PublishFailed } from "@effectmq/registry/TypedTopic"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { isReservedHeader, settableHeaders } from "@effectmq/schemas/record/Headers"
import type { PublishOptions } from "../BrokerTypes.js"

const sender = { tenant: defaultTenant, clientId: "$code" }

const isData = (value: unknown): boolean => typeof value === "string" || types.isUint8Array(value)

const problemOf = (topic: unknown, payload: unknown, { headers = {}, qos = 1 }: PublishOptions): string | undefined => {
  if (typeof topic !== "string") return "the topic must be a string"
  if (![payload, ...Object.values(headers)].every(isData)) return "the payload and the headers must be strings or bytes"
  if (qos !== 0 && qos !== 1) return "qos must be 0 or 1"
  const reserved = Object.keys(headers).find((name) => isReservedHeader(name) && !settableHeaders.has(name))
  return reserved && `only the broker sets the header ${reserved}`
}

/** Calls `done` once. If the arguments are invalid, it does so before it returns. */
export const publishLocally = (
  publisher: BrokerPublisherService,
  topic: string,
  payload: string | Uint8Array,
  options: PublishOptions,
  done: (error: PublishFailed | undefined) => void
): void => {
  const reason = problemOf(topic, payload, options)
  if (reason !== undefined) return done(new PublishFailed({ code: "invalid", reason }))
  const headers = Object.entries(options.headers ?? {}).map(([name, value]) => copiedHeader(name, value))
  const content = { payload: Buffer.from(payload), headers, isDurable: options.qos !== 0 }
  publisher.publish(sender, { to: "mqtt", topic, retain: options.retain === true }, content, (failure) =>
    done(failure && new PublishFailed(failure))
  )
}
