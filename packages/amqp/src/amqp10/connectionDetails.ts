/**
 * A connection of AMQP 1.0 for the admin API, which shows sessions as channels and links from queues as consumers.
 */
import type { AmqpChannelSummary, AmqpConnectionDetails } from "@effectmq/schemas/admin/AmqpDetails"
import { tableToJson } from "../codec/JsonTable.js"
import { socketDetails } from "../amqp091/connectionDetails.js"
import type { Composite } from "../codec/amqp10/Composite.js"
import { ConsumerLink } from "./links/ConsumerLink.js"
import { CoordinatorLink } from "./links/CoordinatorLink.js"
import { PublisherLink } from "./links/PublisherLink.js"
import { tableOfPairs } from "../messages/amqp10/FieldValues.js"
import type { Peer } from "./Peer.js"
import type { Session } from "./Session.js"

const sessionSummary = ({ channel, links, sent }: Session): AmqpChannelSummary => ({
  number: channel,
  confirms: links.some((link) => link instanceof PublisherLink),
  transactional: links.some((link) => link instanceof CoordinatorLink),
  prefetch: 0,
  prefetchShared: 0,
  unacknowledged: sent.size,
  consumers: links
    .filter((link) => link instanceof ConsumerLink)
    .map((link) => ({
      tag: link.name,
      queue: link.queue.name,
      acknowledges: !link.source.options.noAck,
      exclusive: false,
      prefetch: link.unusedCredit,
      priority: link.source.options.priority,
      timeoutMs: link.source.options.timeoutMs ?? link.queue.settings.consumerTimeoutMs
    }))
})

export const connectionDetails = (
  { context, frameMax, opened, output }: Peer,
  open: Composite<"open"> | undefined,
  sessions: Iterable<Session>
): AmqpConnectionDetails => ({
  protocol: "AMQP 1-0",
  ...socketDetails({ opened, output }),
  heartbeatSeconds: context.options.heartbeatSeconds,
  containerId: open?.containerId,
  channelMax: Math.min(open?.channelMax ?? 0, context.options.channelMax),
  frameMax,
  properties: tableToJson(tableOfPairs(open?.properties ?? [])),
  channels: [...sessions].filter(({ isEnded }) => !isEnded).map(sessionSummary)
})
