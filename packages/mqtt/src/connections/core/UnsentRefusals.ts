/**
 * The refusals of QoS 2 messages that wait behind the answers to earlier messages of a connection. If the connection ends first, the client
 * sends such a message again. Later messages of its topic are therefore refused too, or they would be stored before it [MQTT-4.6.0-5].
 *
 * Only the first refusal of a topic counts. Otherwise a client that publishes without a pause could be refused for ever.
 */
export class UnsentRefusals {
  private readonly reasonCodesByTopic = new Map<string, number>()
  private readonly topicsByToken = new Map<number, string>()

  add(token: number, topic: string, reasonCode: number): void {
    if (this.reasonCodesByTopic.has(topic)) return
    this.reasonCodesByTopic.set(topic, reasonCode)
    this.topicsByToken.set(token, topic)
  }

  sent(token: number): void {
    const topic = this.topicsByToken.get(token)
    if (topic === undefined) return
    this.topicsByToken.delete(token)
    this.reasonCodesByTopic.delete(topic)
  }

  reasonCodeFor(topic: string): number | undefined {
    return this.reasonCodesByTopic.get(topic)
  }
}
