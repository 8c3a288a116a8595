/**
 * Sends a topic to an external Kafka cluster, or copies one from there, at least once. Keys, headers and timestamps are kept. A record
 * keeps its partition if both topics have the same number; otherwise its key chooses one, as in Kafka's Java client.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type { CopyTarget } from "../../positions/CopyTarget.js"
import type { Job } from "../../jobs/Job.js"
import { kafkaSink } from "./kafkaSink.js"
import { kafkaSource } from "./kafkaSource.js"

export const kafkaBridge = (job: Job, options: OptionsOf<"kafka">, target: CopyTarget | undefined) =>
  options.intoTopic === undefined ? kafkaSink(job, options) : kafkaSource(job, options, options.intoTopic, target)
