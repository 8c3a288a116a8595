/**
 * The typed client against RabbitMQ, which has no delayed exchange.
 */
import { it, onTestFinished } from "vitest"
import { checkQueuesAndEndpoints } from "../typedClient.js"
import { startRabbit } from "./RabbitPeer.js"

it("work queues delay, retry and dead-letter their jobs, and endpoints reply", async () => {
  const { port, stop } = await startRabbit()
  onTestFinished(stop)
  await checkQueuesAndEndpoints(`127.0.0.1:${port}`)
})
