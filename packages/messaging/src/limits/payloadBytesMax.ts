/** The largest payload that the broker itself publishes to MQTT, to a topic, or to an exchange on another node. */
export const payloadBytesMax = 10 * 1024 * 1024
