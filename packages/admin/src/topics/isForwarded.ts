/**
 * Whether a rule or a connector reads a topic, or would once it exists. Only the definitions count: this node may run neither.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { connectors, sentTopicOf } from "@effectmq/schemas/metadata/Connector"
import { rules } from "@effectmq/schemas/metadata/Rule"

/** `stream`: the queue under which AMQP has the topic. */
export const isForwarded = (image: Image, tenant: string, topic: string, stream: string = topic): boolean => {
  // A source is one quoted text. The same text elsewhere in the SQL counts too, which errs on the safe side.
  const sources = [`$topics/${topic}`, `$queues/${stream}`].flatMap((source) =>
    ['"', "'"].map((quote) => quote + source.replaceAll(quote, quote + quote) + quote)
  )
  return (
    Definitions.list(image, rules, tenant).some(({ value }) => sources.some((source) => value.sql.includes(source))) ||
    Definitions.list(image, connectors, tenant).some(
      ({ name, value: { options } }) =>
        sentTopicOf(name, options) === topic ||
        (options.type === "shovel" && options.from?.url === undefined && options.from?.queue === stream)
    )
  )
}
