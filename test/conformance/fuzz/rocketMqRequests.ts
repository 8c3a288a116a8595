/**
 * Requests of RocketMQ's two protocols, with the fields that clients send and values at their edges.
 */
import { deflateSync, gzipSync } from "node:zlib"
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { frameOf } from "../../clients/rocketmq/RemotingClient.js"
import { flipped, jsonText, mutated, oddText, times } from "./Oddities.js"

const largestBody = Buffer.alloc(4 * 1024 * 1024)
const [deflated, gzipped] = [deflateSync(largestBody), gzipSync(largestBody)]

const subscription = { topic: "t", subString: "a || b", expressionType: "TAG", subVersion: 1 }
const lock = { consumerGroup: "g", clientId: "c", mqSet: [{ topic: "t", brokerName: "b", queueId: 0 }] }
const bodyByCode: Readonly<Record<number, unknown>> = {
  34: {
    clientID: "c",
    producerDataSet: [{ groupName: "p" }],
    consumerDataSet: [{ groupName: "g", subscriptionDataSet: [subscription] }]
  },
  41: lock,
  42: lock,
  46: { subscriptionData: { ...subscription, subString: "a > 1", expressionType: "SQL92" } }
}
const codes = [10, 11, 14, 15, 29, 30, 31, 34, 34, 35, 36, 37, 38, 41, 42, 46, 105, 106, 310, 310, 320, 361, 370, 999]
const usualFields = {
  ...{ topic: "t", b: "t", originTopic: "t", producerGroup: "p", a: "p", consumerGroup: "g", group: "g" },
  ...{
    queueId: 0,
    e: 0,
    sysFlag: 0,
    f: 0,
    properties: "TAGS\u0001a\u0002",
    i: "TAGS\u0001a\u0002",
    queueOffset: 0,
    maxMsgNums: 1
  },
  ...{
    subscription: "*",
    expressionType: "TAG",
    commitOffset: 0,
    offset: 0,
    timestamp: 0,
    commitLogOffset: 0,
    commitOrRollback: 8
  },
  ...{ delayLevel: 0, recallHandle: "a", suspendTimeoutMillis: 0 }
}

/** One frame, or many copies of a small one that unpacks to the largest body. */
export const remotingFrames = (random: SeededRandom): Buffer => {
  if (random.chance(0.01)) {
    const extFields = { ...usualFields, f: 1, e: 9999 }
    return Buffer.concat(times(100, () => frameOf({ code: 310, extFields }, deflated)))
  }
  const code = random.pick(codes)
  const odd = random.chance(0.5) ? oddText(random, 30_000) : random.pick([-1, 1, 4, 6, 2 ** 31, 2 ** 53, null, []])
  const extFields = random.chance(0.6) ? { ...usualFields, [random.pick(Object.keys(usualFields))]: odd } : usualFields
  const usual = bodyByCode[code] ?? "a"
  const body = Buffer.from(jsonText(code in bodyByCode && random.chance(0.7) ? mutated(random, usual) : usual))
  return flipped(random, frameOf({ code, opaque: 1, flag: random.pick([0, 0, 0, 2]), extFields }, body), 4)
}

/** A Protobuf message, as its fields by number. */
type Field = readonly [number, number | string | Buffer | ReadonlyArray<Field>]

const varint = (value: number): Array<number> =>
  value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))]

const encode = (random: SeededRandom, fields: ReadonlyArray<Field>): Buffer =>
  Buffer.concat(
    fields.map(([number, usual]) => {
      const isOdd = random.chance(0.06)
      if (typeof usual === "number") {
        return Buffer.from([...varint(number * 8), ...varint(isOdd ? random.pick([0, 2, 2 ** 31 - 1, 2 ** 53]) : usual)])
      }
      const isText = typeof usual === "string"
      const bytes = isText
        ? Buffer.from(isOdd ? oddText(random, 100_000) : usual)
        : Buffer.isBuffer(usual)
          ? usual
          : encode(random, usual)
      const field = Buffer.concat([Buffer.from([...varint(number * 8 + 2), ...varint(bytes.length)]), bytes])
      const copies = random.chance(0.04) ? Math.ceil(random.pick([10_000, 1_000_000]) / field.length) : 1
      return Buffer.alloc(copies * field.length, field)
    })
  )

const [topic, group]: ReadonlyArray<ReadonlyArray<Field>> = [[[2, "t"]], [[2, "g"]]]
const seconds = (count: number): ReadonlyArray<Field> => [[1, count]]
const message = (encoding: number, body: Buffer): Field => [
  1,
  [
    [1, topic],
    [2, [[1, "k"]]],
    [
      3,
      [
        [2, "key"],
        [3, "id"],
        [5, encoding]
      ]
    ],
    [4, body]
  ]
]

const grpcRequests: ReadonlyArray<readonly [string, ReadonlyArray<Field>]> = [
  [
    "QueryRoute",
    [
      [1, topic],
      [2, "a"]
    ]
  ],
  [
    "QueryAssignment",
    [
      [1, topic],
      [2, group]
    ]
  ],
  ["Heartbeat", [[1, group]]],
  [
    "Telemetry",
    [
      [
        2,
        [
          [1, 1],
          [5, [[1, topic]]],
          [6, [[1, group]]]
        ]
      ]
    ]
  ],
  ["SendMessage", [message(1, Buffer.from("a"))]],
  ["SendMessage", [message(2, gzipped), message(1, Buffer.from("a"))]],
  [
    "EndTransaction",
    [
      [1, topic],
      [3, "1"],
      [4, 1]
    ]
  ],
  [
    "RecallMessage",
    [
      [1, topic],
      [2, "1"]
    ]
  ],
  [
    "ReceiveMessage",
    [
      [1, group],
      [2, [[1, topic]]],
      [
        3,
        [
          [1, 1],
          [2, "*"]
        ]
      ],
      [4, 1],
      [5, seconds(20)],
      [7, [[2, 1]]]
    ]
  ],
  [
    "AckMessage",
    [
      [1, group],
      [2, topic],
      [3, [[2, "1"]]]
    ]
  ],
  [
    "ChangeInvisibleDuration",
    [
      [1, group],
      [2, topic],
      [3, "1"],
      [4, seconds(20)]
    ]
  ],
  [
    "ForwardMessageToDeadLetterQueue",
    [
      [1, group],
      [2, topic],
      [3, "1"]
    ]
  ]
]

/** The method, and its request with gRPC's prefix. */
export const grpcRequest = (random: SeededRandom): readonly [string, Buffer] => {
  const [method, fields] = random.pick(grpcRequests)
  const bytes = flipped(random, encode(random, fields))
  const prefix = Buffer.alloc(5)
  prefix.writeUInt32BE(bytes.length, 1)
  return [method, Buffer.concat([prefix, bytes])]
}
