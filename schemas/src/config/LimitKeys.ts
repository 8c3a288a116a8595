/**
 * Keys of limits on clients. 0 is no limit wherever it is allowed.
 */
import { integer } from "./Key.js"

const rate = (doc: string, unit: string, fallback = 0) =>
  integer({ fallback, min: 0, max: 1_000_000_000, unit, doc: `${doc}; 0 is no limit.` })

export const limitKeys = {
  "limits.connectionsMax": integer({ fallback: 100_000, min: 1, max: 10_000_000, doc: "Connections of all protocols together." }),
  "limits.connectionsPerAddressMax": rate("Connections from one address", ""),
  "limits.connectionsPerSecond": rate("New connections per second on one listener", "per second"),
  "limits.memoryBytesMax": integer({
    fallback: 0,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Memory for incomplete requests, decompression and unsent responses of all protocols together. 0: 256 MiB, or more if a protocol's own limits need it."
  }),
  "limits.client.messagesPerSecond": rate("Publishes per second by one client", "per second"),
  "limits.client.bytesPerSecond": rate("Bytes per second received from one client", "bytes per second"),
  "limits.tenant.messagesPerSecond": rate("Publishes per second by all clients of a tenant", "per second"),
  "limits.tenant.bytesPerSecond": rate("Bytes per second received from all clients of a tenant", "bytes per second")
}
