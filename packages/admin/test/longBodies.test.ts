import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { administrator, nobody } from "../src/AdminCaller.js"
import { partBytes } from "../src/forwarding/longAnswers.js"
import { GatheredBodies, mayImport, sendInParts } from "../src/forwarding/longBodies.js"

const request = { method: "POST", url: "/import", body: `x${"😀".repeat(partBytes)}` }

const sendTo = (bodies: GatheredBodies, sent = request) => {
  const lengths: Array<number> = []
  const answer = Effect.runSync(
    sendInParts(sent, (part) => {
      lengths.push(part.body.length)
      return bodies.receive({ ...part, body: Buffer.from(part.body).toString() }, ({ body, url }) =>
        Effect.succeed({ status: body === sent.body && url === sent.url ? 200 : 400, body: "" })
      )
    })
  )
  return { lengths, status: answer?.status }
}

it("a long body arrives whole, in parts that split no character", () => {
  expect(sendTo(new GatheredBodies())).toEqual({ lengths: [partBytes + 1, partBytes], status: 200 })
})

it("a body beyond the limit of bytes is refused and forgotten", () => {
  const bodies = new GatheredBodies(3 * partBytes)
  expect([sendTo(bodies).status, sendTo(bodies, { ...request, body: "x".repeat(3 * partBytes) }).status]).toEqual([503, 200])
})

it("a part whose predecessors have expired is refused", () => {
  const last = { ...request, bodyPart: { id: "expired", from: 5, isLast: true } }
  expect(Effect.runSync(new GatheredBodies().receive(last, () => Effect.die("carried out"))).status).toBe(503)
})

it("only the import of an administrator of the cluster is passed on", () => {
  const others = [nobody, { role: "operator" as const, user: "ann" }, { ...administrator, tenant: "shop" }]
  expect([administrator, ...others].map(mayImport)).toEqual([true, false, false, false])
})
