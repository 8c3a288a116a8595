/**
 * Keys of the schema registry's REST API.
 */
import { flag, port, text } from "./Key.js"

export const registryKeys = {
  "registry.http.enabled": flag({
    fallback: true,
    doc: "Whether Confluent's Schema Registry API is served. Where its port is not set and is taken, the node starts without it."
  }),
  "registry.http.host": text({ fallback: "127.0.0.1", doc: "Address of that API, with and without TLS." }),
  "registry.http.port": port({
    fallback: 8081,
    doc: "Port of that API; 0 lets the system choose, as it does by default where `admin.http.port` is 0."
  }),
  "registry.https.port": port({ fallback: 8481, doc: "Its port with TLS, opened where `admin.tls.certFile` is set." })
}
