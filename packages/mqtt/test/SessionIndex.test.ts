/** The index of undecoded records gives the same sessions as decoding every record in order. */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it } from "vitest"
import * as Records from "../src/sessions/core/SessionRecords.js"
import { applyRecord, emptySession } from "../src/persistence/LoadedSession.js"
import { SessionIndex } from "../src/persistence/SessionIndex.js"

const will = {
  topic: "w",
  payload: Buffer.from("x"),
  qos: 1,
  retain: false,
  delaySeconds: 0,
  messageExpirySeconds: undefined,
  properties: undefined
} as const
const header = { version: 5, expirySeconds: 9, createdAtMs: 1, disconnectedAtMs: 0, user: "u", connection: 1 } as const
const subscription = {
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 0,
  subscriptionId: undefined,
  replay: false
} as const
const delivery = {
  packetId: 1,
  qos: 1,
  retain: false,
  released: false,
  source: 0,
  offset: 1,
  topic: "",
  subscriptionIds: undefined,
  groupFilter: undefined,
  handOut: 0
} as const

const recordOf = (random: SeededRandom, clientId: string, at: number): readonly [string, Buffer] => {
  const rarely = <A>(value: A): Array<A> => (random.chance(0.1) ? [value] : [])
  if (random.chance(0.4))
    return [Records.headerKey(clientId), Records.encodeHeader({ ...header, incarnation: at, will: rarely(will)[0] })]
  if (random.chance(0.5)) {
    const key = Records.subscriptionKey(clientId, rarely("$share/g/a")[0] ?? random.pick(["a", "b/$"]))
    return [
      key,
      Records.encodeSubscription({
        ...subscription,
        ...rarely({ qos: 2, replay: true } as const)[0],
        since: [at % 40],
        filter: rarely("$rewritten")[0]
      })
    ]
  }
  const open = { uses: rarely({ packetId: 1, use: 1, received: true }), inflight: rarely(delivery) }
  return [
    Records.progressKey(clientId),
    Records.encodeProgress({ ...open, positions: [at, 0], nextUse: at, nextHandOut: 1, replays: [] })
  ]
}

it("finds each session with its latest records, and knows which are urgent", () => {
  const random = new SeededRandom(1)
  const sessions = Array.from({ length: 5000 }, (_, at) => [`gerät-${at}`, emptySession()] as const)
  const index = new SessionIndex(["gerät-7"])
  for (let at = 0; at < 30_000; at++) {
    const [clientId, session] = random.pick(sessions)
    const [key, encoded] = recordOf(random, clientId, at)
    const value = random.chance(0.2) ? undefined : encoded
    const builder = new RecordBatchBuilder()
    builder.append(1, key, value)
    forEachRecord(
      builder.finish(),
      (record) => void (index.add(record) && applyRecord(session, Records.readSessionKey(key), value))
    )
  }
  expect([sessions[7][1], index.slotOf("unknown")]).toEqual([emptySession(), -1])
  expect(index.size).toBe(sessions.filter(([, one]) => one.header !== undefined).length)
  let dormantCount = 0
  for (const [clientId, session] of sessions) {
    const slot = index.slotOf(clientId)
    expect([index.take(slot), index.take(slot)]).toEqual([session.header && session, undefined])
    if (session.header === undefined || index.isUrgent(slot)) continue
    dormantCount++
    expect([...session.subscriptionsByFilter.values()].some(({ replay }) => replay)).toBe(false)
    const filters = [...session.subscriptionsByFilter].flatMap(([text, { filter = "" }]) => [text, filter])
    const { inflight = [], uses = [] } = session.progress ?? {}
    expect([session.header.will, ...inflight, ...uses, ...filters.filter((text) => text.startsWith("$"))]).toEqual([undefined])
  }
  expect([index.size, dormantCount > 1000]).toEqual([0, true])
})
