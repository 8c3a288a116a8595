/**
 * The typed client against Apache Kafka.
 */
import { it, onTestFinished } from "vitest"
import { checkTopics } from "../typedClient.js"
import { startKafka } from "./KafkaPeer.js"

it("topics are created, written and read, and a group continues at its position", async () => {
  const { port, stop } = await startKafka()
  onTestFinished(stop)
  await checkTopics(`127.0.0.1:${port}`)
})
