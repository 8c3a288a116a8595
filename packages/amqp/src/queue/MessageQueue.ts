/** A classic or quorum queue of AMQP's messages. */
import type { QueueMemory } from "@effectmq/queues/scheduling/QueueMemory"
import { MessageQueue as Engine } from "@effectmq/queues/MessageQueue"
import type { QueueDeclaration, QueueHost } from "@effectmq/queues/Queue"
import type { QueueStorage } from "@effectmq/queues/QueueStorage"
import type { Turns } from "@effectmq/queues/scheduling/Turns"
import { queueFormats } from "./QueueFormats.js"

export class MessageQueue extends Engine {
  constructor(declaration: QueueDeclaration, host: QueueHost, turns: Turns, budget: QueueMemory, storage: QueueStorage) {
    super(declaration, host, turns, budget, storage, queueFormats)
  }
}
