/**
 * A broker that also serves Kafka and AMQP over TLS.
 */
import { certFile, keyFile } from "../peers.mjs"
import type { Setup } from "./Bench.ts"

export const withTls: Setup = {
  settings: () => ({
    "kafka.tls.certFile": certFile,
    "kafka.tls.keyFile": keyFile,
    "kafka.tls.port": 0,
    "amqp.tls.certFile": certFile,
    "amqp.tls.keyFile": keyFile,
    "amqp.tls.port": 0
  })
}
