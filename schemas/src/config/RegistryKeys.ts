/**
 * Keys of the schema registry's REST API.
 */
import { flag, integer, port, text } from "./Key.js"

export const registryKeys = {
  "registry.http.enabled": flag({
    fallback: true,
    doc: "Whether Confluent's Schema Registry API is served. If `registry.http.port` is not set and the default port is in use, the node starts without this listener."
  }),
  "registry.http.host": text({ fallback: "127.0.0.1", doc: "Address of the Schema Registry API, with and without TLS." }),
  "registry.http.port": port({
    fallback: 8081,
    doc: "Port of the Schema Registry API; 0 lets the system choose. If `admin.http.port` is 0, this port also defaults to 0."
  }),
  "registry.deadLetterBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1,
    max: 2 ** 32,
    unit: "bytes",
    doc: "Maximum size of the invalid messages that wait on one node to be stored in dead-letter topics. At this limit, further invalid messages are refused with an error."
  }),
  "registry.https.port": port({
    fallback: 8481,
    doc: "TLS port of the Schema Registry API. It is opened if `admin.tls.certFile` is set."
  })
}
