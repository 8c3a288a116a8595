import { expect, it } from "vitest"
import { isForwardedFromTls, unknownAddress, webSocketClientAddress } from "../src/sockets/Forwarding.js"

const isProxy = (address: string) => address.startsWith("10.")

it.each<[string, Record<string, string>, string]>([
  ["127.0.0.1", {}, "127.0.0.1"],
  ["127.0.0.1", { "x-forwarded-for": "192.0.2.7" }, "192.0.2.7"],
  ["10.0.0.1", { "x-forwarded-for": "127.0.0.1, 192.0.2.7, 10.0.0.2" }, "192.0.2.7"],
  ["10.0.0.1", { "x-forwarded-for": "10.0.0.3, 10.0.0.2" }, "10.0.0.3"],
  ["::1", { "x-forwarded-for": "192.0.2.7:4711" }, "192.0.2.7"],
  ["::1", { forwarded: 'for=192.0.2.1, proto=https;For="[2001:DB8::1]:4711"' }, "2001:db8::1"],
  ["::1", { "x-real-ip": "192.0.2.7", "x-forwarded-for": "127.0.0.1" }, "192.0.2.7"],
  ["::1", { "x-forwarded-for": "127.0.0.1, unknown" }, unknownAddress],
  ["::1", { via: "1.1 proxy" }, unknownAddress],
  ["192.0.2.7", { "x-forwarded-for": "127.0.0.1" }, "192.0.2.7"],
  ["", { "x-forwarded-for": "127.0.0.1" }, unknownAddress],
  ["127.0.0.1", { origin: "https://example.com" }, unknownAddress],
  ["127.0.0.1", { origin: "http://localhost.example.com" }, unknownAddress],
  ["127.0.0.1", { origin: "null" }, unknownAddress],
  ["127.0.0.1", { origin: "http://localhost:5173" }, "127.0.0.1"],
  ["::1", { origin: "http://[::1]:9644" }, "::1"],
  ["::1", { origin: "file://" }, "::1"],
  ["192.0.2.7", { origin: "https://example.com" }, "192.0.2.7"]
])("a WebSocket from %j with %j has the address %s", (peer, headers, address) => {
  expect(webSocketClientAddress(peer, headers, isProxy)).toBe(address)
})

it.each<[Record<string, string>, boolean]>([
  [{ "x-forwarded-proto": "https" }, true],
  [{ forwarded: "for=192.0.2.7;proto=https" }, true],
  [{ "x-forwarded-proto": "http, https" }, false],
  [{ "x-forwarded-for": "192.0.2.7" }, false]
])("%j says that the client has used TLS: %s", (headers, isTls) => {
  expect(isForwardedFromTls(headers)).toBe(isTls)
})
