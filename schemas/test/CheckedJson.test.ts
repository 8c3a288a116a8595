/**
 * The JSON messages between nodes. Each line of the golden files is the name of a schema and a message in a released form.
 */
import { readFileSync } from "node:fs"
import * as Schema from "effect/Schema"
import { expect, it } from "vitest"
import { parseChecked, predicateOf, quicklyChecked } from "../src/json/CheckedJson.js"
import { OwnerMessage, ReplicaMessage } from "../src/journal/JournalMessage.js"
import { PrimaryMessage, RemoteOwnerMessage } from "../src/journal/RemoteShards.js"
import { DirectoryGrants, DirectoryRequests } from "../src/rpc/ClientDirectory.js"
import { GroupLinkHello } from "../src/rpc/GroupLink.js"
import { FromHome, FromMirror } from "../src/rpc/HostLink.js"
import { CarriedReaders } from "../src/rpc/PartitionCopies.js"
import { PeerMessage, SharedChoices } from "../src/rpc/PeerMessages.js"
import { QueueNotice, QueueRequest } from "../src/rpc/QueueLink.js"
import { RelayOpening } from "../src/rpc/RelayFrames.js"
import { FromFilterOwner, ToFilterOwner } from "../src/rpc/FilterMessages.js"
import { RetainedHeader } from "../src/rpc/RetainedMessages.js"

const unions = {
  OwnerMessage,
  ReplicaMessage,
  PrimaryMessage,
  RemoteOwnerMessage,
  QueueRequest,
  QueueNotice,
  FromMirror,
  FromHome,
  PeerMessage,
  RetainedHeader,
  ToFilterOwner,
  FromFilterOwner
}
const withoutKinds = { DirectoryRequests, DirectoryGrants, GroupLinkHello, RelayOpening, SharedChoices, CarriedReaders }
const schemas = { ...unions, ...withoutKinds } as unknown as Record<string, Schema.Codec<unknown>>

const samples = ["journal", "queue", "peer"].flatMap((name) =>
  readFileSync(new URL(`../golden/${name}-messages-1.txt`, import.meta.url), "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => {
      const [schema, json] = line.split("\t") as [string, string]
      return { schema: schemas[schema] as Schema.Codec<unknown>, json }
    })
)

const others: ReadonlyArray<unknown> = [null, true, 1.5, "text", [], [1], {}]

/** The value with one part replaced, removed or added. */
const mutationsOf = (value: unknown): ReadonlyArray<unknown> => {
  if (typeof value !== "object" || value === null) return others
  const entries = Object.entries(value)
  const rebuilt = (changed: ReadonlyArray<readonly [string, unknown]>) =>
    Array.isArray(value) ? changed.map(([, one]) => one) : Object.fromEntries(changed)
  return [
    ...others,
    rebuilt([...entries, ["later", 1]]),
    ...entries.flatMap(([key, one]) => [
      rebuilt(entries.filter(([other]) => other !== key)),
      ...mutationsOf(one).map((mutated) => rebuilt(entries.map((entry) => (entry[0] === key ? [key, mutated] : entry))))
    ])
  ]
}

it("reads every golden message unchanged, also with a field of a later release", () => {
  for (const { json, schema } of samples) {
    const hasFields = json.startsWith("{") && schema !== schemas.SharedChoices
    for (const text of hasFields ? [json, `${json.slice(0, -1)},"later":[1]}`] : [json]) {
      expect(JSON.stringify(parseChecked(schema, Buffer.from(text)))).toBe(text)
    }
  }
})

it("reads the opening of a relayed connection without a word, and with a certificate that has no common name", () => {
  const addresses = { remoteAddress: "", remotePort: 0, localPort: 0 }
  const opening = { protocol: "mqtt", transport: "tls", ...addresses, peerCertificate: { subject: "", fingerprint256: "AB" } }
  expect(parseChecked(RelayOpening, JSON.stringify(opening))).toEqual(opening)
})

it("needs Effect's parser for no message but AMQP definitions", () => {
  const slow = samples.filter(({ json, schema }) => !predicateOf(schema.ast)(JSON.parse(json)))
  expect(slow.map(({ json }) => json).filter((json) => !json.includes('"definition"'))).toEqual([])
})

it("has predicates that accept exactly what the schemas accept, but for later kinds and AMQP definitions", () => {
  let [accepted, rejected] = [0, 0]
  for (const { json, schema } of samples) {
    const [predicate, matches] = [predicateOf(schema.ast), Schema.is(schema)]
    for (const value of mutationsOf(JSON.parse(json))) {
      const [text, isAccepted] = [JSON.stringify(value), predicate(value)]
      if (isAccepted) accepted++
      else if (/"(is|of)":"text"|"definition"/.test(text)) continue
      else rejected++
      if (isAccepted !== matches(value)) expect.fail(`the predicate answers ${isAccepted} for ${text}`)
    }
  }
  expect(Math.min(accepted, rejected)).toBeGreaterThan(200)
}, 60_000)

it("passes on a kind of a later release, but not a known kind with a wrong field", () => {
  for (const name of Object.keys(unions)) {
    expect(parseChecked(schemas[name] as Schema.Codec<unknown>, '{"is":"later"}')).toEqual({ is: "later" })
  }
  expect(parseChecked(RemoteOwnerMessage, '{"is":"call","id":1,"call":{"of":"later"}}')).toMatchObject({ call: { of: "later" } })
  expect(() => parseChecked(OwnerMessage, '{"is":"follow","after":{"epoch":1,"index":"7"}}')).toThrow(
    "the field after.index is missing or invalid"
  )
  expect(() => parseChecked(QueueRequest, '{"is":"get","call":1}')).toThrow("the field handle is missing or invalid")
})

it("decodes a long list without copying it, and refuses a wrong element", () => {
  const decode = Schema.decodeUnknownSync(quicklyChecked(Schema.Array(Schema.Tuple([Schema.String, Schema.Number]))))
  const list = [["a", 1.5]]
  expect(decode(list)).toBe(list)
  for (const wrong of [[["a"]], [["a", "b"]], [["a", 1, 2]], [null], {}]) expect(() => decode(wrong)).toThrow("Expected")
})
