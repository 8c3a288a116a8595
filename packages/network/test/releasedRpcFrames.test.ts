/**
 * RPC frames between nodes are frozen. `fixtures/rpcFrames.json` holds conversations between a caller and a host of release 0.10.0, as
 * hexadecimal frames. Each test plays one side from the recording, and the other side must read it and write what 0.10.0 wrote.
 */
import { describe, expect, it } from "@effect/vitest"
import * as Cause from "effect/Cause"
import * as Effect from "effect/Effect"
import * as Logger from "effect/Logger"
import * as Rpc from "effect/rpc/Rpc"
import * as RpcGroup from "effect/rpc/RpcGroup"
import * as Schema from "effect/Schema"
import * as Stream from "effect/Stream"
import { readFileSync } from "node:fs"
import { packFrame, unpackFrame } from "../src/nodes/rpc/core/RpcFrame.js"
import * as NodeRpc from "../src/nodes/rpc/NodeRpc.js"
import * as NodeRpcBrief from "../src/nodes/rpc/NodeRpcBrief.js"
import { type NodeLink, type NodeLinkAcceptor, NodeTransport } from "../src/nodes/NodeTransport.js"
import { until } from "./support/until.js"

const recordings: Record<string, ReadonlyArray<string>> = JSON.parse(
  readFileSync(new URL("./fixtures/rpcFrames.json", import.meta.url), "utf8")
)

class Refused extends Schema.TaggedError<Refused>()("Refused", {
  reason: Schema.String,
  detail: Schema.optional(Schema.String)
}) {}

const Item = Schema.Struct({
  id: Schema.Int,
  bytes: Schema.Uint8Array,
  note: Schema.optional(Schema.String),
  owner: Schema.NullOr(Schema.Int)
})
const Echo = Rpc.make("Echo", { payload: { item: Item }, success: Item })
const Calls = RpcGroup.make(
  Rpc.make("Nothing", {}),
  Rpc.make("Bytes", { payload: { size: Schema.Int }, success: Schema.Uint8Array }),
  Echo,
  Rpc.make("End", { payload: { how: Schema.String }, error: Refused }),
  Rpc.make("Count", { payload: { how: Schema.String }, success: Schema.Int, error: Refused, stream: true })
).prefix("golden1.")
const LaterCalls = Calls.add(Rpc.make("golden1.Later", {}))
const BriefCalls = RpcGroup.make(Rpc.make("Note", { payload: { text: Schema.String } }), Echo)

const causes: Record<string, Cause.Cause<Refused>> = {
  failure: Cause.fail(new Refused({ reason: "full" })),
  error: Cause.die(new TypeError("a bug", { cause: new Error("private") })),
  text: Cause.die("a bug"),
  object: Cause.die({ code: 7 }),
  number: Cause.die(7),
  interruption: Cause.interrupt(7),
  empty: Cause.empty,
  sequential: Cause.combine(Cause.fail(new Refused({ reason: "first" })), Cause.die("second"))
}

const handlers = Calls.toLayer({
  "golden1.Nothing": () => Effect.void,
  "golden1.Bytes": ({ size }) => Effect.succeed(Buffer.alloc(size, 7)),
  "golden1.Echo": ({ item }) => Effect.succeed(item),
  "golden1.End": ({ how }) => (how === "never" ? Effect.never : Effect.failCause(causes[how])),
  "golden1.Count": ({ how }) =>
    Stream.concat(Stream.fromArrays([1, 2], [3]), how === "end" ? Stream.empty : Stream.failCause(causes[how]))
})

const serve = (name: string) =>
  name.startsWith("brief")
    ? NodeRpcBrief.serve(BriefCalls, "golden/1", {
        Note: ({ text }) => {
          if (text === "bug") throw new Error("a bug")
        },
        Echo: ({ item }, _, answer) => answer(item)
      })
    : Effect.provide(NodeRpc.serve(Calls, "golden/1"), handlers)

/** Effect writes the `_tag` of an error before its fields, and 0.10.0 wrote it after them. The order of a map's keys has no meaning. */
const comparable = (line: string): string => {
  const [side, hex] = line.split(" ")
  if (!hex.includes(Buffer.from("Refused").toString("hex"))) return line
  const sorted = (value: unknown): unknown =>
    typeof value === "object" && value !== null
      ? Object.fromEntries(
          Object.entries(value)
            .map(([key, inner]) => [key, sorted(inner)] as const)
            .sort(([a], [b]) => a.localeCompare(b))
        )
      : value
  return `${side} ${Buffer.from(packFrame(sorted(unpackFrame(Buffer.from(hex, "hex"))))).toString("hex")}`
}

/** Runs `program` as the side `tested`. The other side sends each recorded frame once all frames before it have been exchanged. */
const replay = <A, E, R>(recording: ReadonlyArray<string>, tested: "caller" | "host", program: Effect.Effect<A, E, R>) => {
  const lines: Array<string> = []
  const open = (acceptor: NodeLinkAcceptor): NodeLink => {
    const playOtherSide = (): void => {
      const line = recording[lines.length]
      if (line === undefined || line.startsWith(tested)) return
      lines.push(line)
      handler.onFrame(Buffer.from(line.split(" ")[1], "hex"))
      playOtherSide()
    }
    const note = (what: string): void => {
      lines.push(`${tested} ${what}`)
      setImmediate(playOtherSide)
    }
    const send = (frame: Uint8Array) => note(Buffer.from(frame).toString("hex"))
    const link: NodeLink = { peerNodeId: 2, peerAddress: "a", saturated: false, send, close: () => note("closes") }
    const handler = acceptor(link)
    setImmediate(playOtherSide)
    return link
  }
  const checked = Effect.gen(function* () {
    const result = yield* program
    yield* until("the conversation is complete", () => lines.length >= recording.length)
    expect(lines.map(comparable)).toEqual(recording.map(comparable))
    return result
  })
  return checked.pipe(
    Effect.provideService(NodeTransport, {
      nodeId: 2,
      host: "",
      port: 0,
      accept: (_, acceptor) => Effect.sync(() => void open(acceptor)),
      connect: (_target, _channel, acceptor) => Effect.sync(() => open(acceptor))
    }),
    Effect.provide(Logger.layer([]))
  )
}

describe("a host", () => {
  // Effect's causes are lists, and no release reads the fiber of an interruption, so a host no longer writes these three forms.
  const onlyRead = ["cause: parallel", "cause: fiber", "given up"]

  for (const [name, recording] of Object.entries(recordings).filter(([name]) => !onlyRead.includes(name)))
    it.live(`answers as 0.10.0 did: ${name}`, () => replay(recording, "host", serve(name)))

  it.live("answers a call that was given up with a plain interruption", () =>
    replay([...recordings["given up"].slice(0, 2), recordings["cause: interruption"][1]], "host", serve("given up"))
  )
})

describe("a caller", () => {
  type Client = NodeRpc.NodeRpcClient<RpcGroup.Rpcs<typeof LaterCalls>>
  const target = { nodeId: 1, address: "a" }
  const item = { id: 1, bytes: Buffer.from([1, 2]), owner: null }
  const end = (how: string) => (client: Client) => Effect.flip(client["golden1.End"]({ how }))
  const unanswered = (problem: string) =>
    expect.objectContaining({
      _tag: "NodeCallFailed",
      reason: "refused",
      message: `node 1 at a did not answer a call: ${problem}`
    })

  const cases: Record<string, readonly [(client: Client) => Effect.Effect<unknown, unknown>, unknown]> = {
    void: [(client) => client["golden1.Nothing"](), undefined],
    bytes: [(client) => client["golden1.Bytes"]({ size: 3 }), Buffer.alloc(3, 7)],
    "absent field": [(client) => client["golden1.Echo"]({ item }), item],
    "undefined field": [(client) => client["golden1.Echo"]({ item: { ...item, note: undefined } }), item],
    "all fields": [
      (client) => client["golden1.Echo"]({ item: { ...item, note: "n", owner: 3 } }),
      { ...item, note: "n", owner: 3 }
    ],
    "cause: failure": [end("failure"), new Refused({ reason: "full" })],
    "cause: error": [end("error"), unanswered("TypeError: a bug")],
    "cause: text": [end("text"), unanswered("a bug")],
    "cause: object": [end("object"), unanswered('{"code":7}')],
    "cause: number": [end("number"), unanswered("7")],
    "cause: interruption": [end("interruption"), unanswered("it was interrupted there")],
    "cause: fiber": [end("fiber"), unanswered("it was interrupted there")],
    "cause: empty": [end("empty"), unanswered("it was interrupted there")],
    "cause: sequential": [end("sequential"), new Refused({ reason: "first" })],
    "cause: parallel": [end("parallel"), new Refused({ reason: "first" })],
    "unknown call": [(client) => Effect.flip(client["golden1.Later"]()), unanswered("golden1.Later is not known to this node")],
    "given up": [
      (client) =>
        Effect.raceFirst(client["golden1.End"]({ how: "never" }), Effect.asVoid(Effect.repeat(Effect.yieldNow, { times: 10 }))),
      undefined
    ],
    "stream: end": [(client) => Stream.runCollect(client["golden1.Count"]({ how: "end" })), [1, 2, 3]],
    "stream: failure": [
      (client) => Stream.runCollect(Stream.catch(client["golden1.Count"]({ how: "failure" }), Stream.succeed)),
      [1, 2, 3, new Refused({ reason: "full" })]
    ]
  }

  for (const [name, [use, expected]] of Object.entries(cases))
    it.live(`asks and understands as 0.10.0 did: ${name}`, () =>
      Effect.gen(function* () {
        const program = Effect.flatMap(NodeRpc.client(LaterCalls, "golden/1", target), use)
        expect(yield* replay(recordings[name], "caller", program)).toEqual(expected)
      })
    )

  const note = (text: string, mayBeOneWay = false) => ["Note", { text }, { mayBeOneWay }] as const
  const briefCases = {
    "brief: result": [[["Echo", { item }, {}]], [item]],
    "brief: defect": [[note("bug")], [unanswered("Error: a bug")]],
    "brief: one way": [
      [note("a"), note("b"), note("c", true)],
      [undefined, undefined, undefined]
    ]
  } as const

  for (const [name, [calls, expected]] of Object.entries(briefCases))
    it.live(`asks and understands as 0.10.0 did: ${name}`, () =>
      Effect.gen(function* () {
        const program = Effect.flatMap(NodeRpcBrief.client(BriefCalls, "golden/1", target, { address: "here:1" }), (client) =>
          Effect.forEach([...calls], ([tag, payload, options]) =>
            Effect.callback<unknown>((resume) =>
              client(tag, payload, (failure, result) => resume(Effect.succeed(failure ?? result)), options)
            )
          )
        )
        expect(yield* replay(recordings[name], "caller", program)).toEqual(expected)
      })
    )
})
