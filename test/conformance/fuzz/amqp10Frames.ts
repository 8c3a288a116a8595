/**
 * Conversations of AMQP 1.0 whose frames have the right structure, and any values in their fields, maps and sections.
 */
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { composite, types, Wire } from "../amqp10/Wire.js"
import { flipped, oddText, times } from "./Oddities.js"

const encoded = (...values: ReadonlyArray<unknown>): Buffer => {
  const writer = new types.Writer()
  for (const value of values) writer.write(value)
  return writer.toBuffer()
}

const frameOf = (body: Buffer): Buffer => {
  const head = Buffer.from("0000000002000000", "hex")
  head.writeUInt32BE(8 + body.length)
  return Buffer.concat([head, body])
}

export const amqp10Frames = (random: SeededRandom): Buffer => {
  const { wrap_uint: uint, wrap_symbol: symbol } = types
  const nested = (depth: number): unknown => (depth === 0 ? "x" : [nested(depth - 1)])
  const oddValue = (): unknown =>
    types.wrap(
      random.pick<() => unknown>([
        () => oddText(random, 50_000),
        () => random.pick([null, true, 0, -1, 2 ** 32 - 1, 2 ** 53, 0.5, Buffer.alloc(0), [], {}]),
        () => uint(random.pick([0, 1, 7, 2 ** 32 - 1])),
        () => nested(random.pick([20, 40])),
        () => times(random.pick([300, 30_000]), () => random.pick([[], true])),
        () => Object.fromEntries(times(random.pick([300, 8000]), (at) => [at.toString(36), true]))
      ])()
    )
  const some = (usual: unknown, chance = 0.02): unknown => (random.chance(chance) ? oddValue() : types.wrap(usual))
  const list = (code: number, ...fields: ReadonlyArray<unknown>) => composite(code, ...fields.map((field) => some(field)))
  const map = (fields: Record<string, unknown>, wrapKey = symbol) =>
    types.Map32(Object.entries(fields).flatMap(([name, value]) => [wrapKey(name), some(value, 0.15)]))
  const described = (code: number, value: unknown) => types.wrap_described(some(value), code)

  const filter = random.pick([
    () => map({ "sql-filter": types.wrap_described(some("a LIKE '%a%b' OR b IN (1, 2)", 0.3), symbol("amqp:sql-filter")) }),
    () => map({ p: types.wrap_described(map({ subject: "&p:a" }), symbol("amqp:properties-filter")) }),
    () => map({ "rabbitmq:stream-offset-spec": "first" })
  ])
  const address = () => random.pick(["/queues/q", "/queues/s", "/exchanges/amq.topic/a.b", "/exchanges/amq.headers"])
  const attach = (handle: number, isReceiver: boolean, source: unknown, target: unknown, name = `link-${handle}`, mode = 2) =>
    list(
      0x12,
      name,
      uint(handle),
      isReceiver,
      types.wrap_ubyte(mode),
      null,
      source,
      target,
      null,
      null,
      uint(0),
      null,
      null,
      null,
      map({ paired: mode === 1 })
    )
  const flow = (handle: number) => list(0x13, uint(0), uint(1000), uint(0), uint(1000), uint(handle), uint(0), uint(10))
  let deliveries = 0
  const transfer = (handle: number, ...sections: ReadonlyArray<unknown>) =>
    encoded(list(0x14, uint(handle), uint(deliveries), Buffer.of(deliveries++), uint(0), handle === 0), ...sections)
  const declare = (name: string, type: string) =>
    transfer(
      0,
      list(0x73, "id", null, `/queues/${name}`, "PUT", "$me"),
      described(0x77, map({ arguments: map({ "x-queue-type": type }, types.wrap_string) }, types.wrap_string))
    )
  const publish = () =>
    transfer(
      2,
      list(0x70, true, types.wrap_ubyte(4), uint(60_000)),
      described(0x72, map({ "x-cc": ["a"], "x-opt-a": 1 })),
      list(0x73, "id", null, address(), "a", null, "id"),
      described(0x74, map({ a: "a", b: 1 }, types.wrap_string)),
      described(0x77, some("body", 0.3))
    )
  const management = [composite(0x28, "/management"), composite(0x29, "/management")] as const
  const source = list(0x28, random.pick(["/queues/q", "/queues/s"]), null, null, null, null, null, null, filter())
  const bodies = [
    encoded(attach(0, false, ...management, "management", 1)),
    encoded(attach(1, true, ...management, "management", 1)),
    encoded(flow(1)),
    declare("q", "classic"),
    declare("s", "stream"),
    encoded(attach(2, false, list(0x28), list(0x29, random.chance(0.3) ? null : address()))),
    encoded(attach(3, true, source, list(0x29))),
    encoded(flow(3)),
    ...times(3, publish),
    encoded(list(0x15, true, uint(0), uint(9), true, list(0x27, true, false, map({ "x-opt-a": 1 })))),
    encoded(list(0x16, uint(3), true))
  ]
  const frames = bodies.map((body) => (random.chance(0.2) ? flipped(random, frameOf(body), 8) : frameOf(body)))
  return Buffer.concat([...frames, Wire.frame("close", {})])
}
