/** A stream of AMQP's messages. */
import { StreamQueue as Engine } from "@effectmq/queues/StreamQueue"
import { queueFormats } from "./QueueFormats.js"

type Given = ConstructorParameters<typeof Engine> extends readonly [unknown, ...infer Rest] ? Rest : never

export class StreamQueue extends Engine {
  constructor(...given: Given) {
    super(queueFormats, ...given)
  }
}
