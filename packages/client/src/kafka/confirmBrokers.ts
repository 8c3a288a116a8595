/**
 * Keeps a consumer from using a broker that has not passed a check.
 *
 * The Fetch and ListOffsets requests of KafkaJS name a topic without its id. A broker with outdated metadata would answer them from a deleted topic
 * of that name, and the group would then skip those offsets of the new topic. A broker's metadata never go back, so one check before the first
 * request is enough.
 */
import type { Broker, Cluster } from "kafkajs"

/** A request fails with the error of `confirm`, and the next request to that broker checks again. */
export const confirmBrokers = (cluster: Pick<Cluster, "findBroker">, confirm: (broker: Broker) => Promise<void>): void => {
  const findBroker = cluster.findBroker.bind(cluster)
  const confirmed = new WeakSet<Broker>()
  cluster.findBroker = async (wanted) => {
    const broker = await findBroker(wanted)
    if (!confirmed.has(broker)) await confirm(broker)
    confirmed.add(broker)
    return broker
  }
}
