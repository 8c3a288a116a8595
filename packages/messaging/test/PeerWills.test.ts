import * as References from "effect/References"
import { finishAtOnce } from "@effectmq/runtime/scheduler/inSteps"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { PeerWills } from "../src/cluster/wills/PeerWills.js"
import { PublishRules } from "../src/topics/core/PublishRules.js"
import type { Delayed } from "../src/delayed/Delayed.js"
import * as Interceptor from "../src/Interceptor.js"
import { Message } from "../src/messages/Message.js"
import { makePipeline } from "../src/pipeline/Pipeline.js"
import type { Acknowledger } from "../src/routing/Publish.js"
import type { TenantSpace } from "../src/space/TenantSpace.js"

const moves = Interceptor.layer({
  name: "moves",
  intercept: ({ cause, messages }) => void messages[0]?.change({ key: `${cause}/${messages[0].payload}` })
})

const willsOf = (space: TenantSpace) =>
  new PeerWills(
    space,
    () => 1,
    () => {}
  )

it("the will of a lost node's client passes the pipeline, within the rights of its user", () => {
  const published: Array<string> = []
  const mayPublish: Delayed["mayPublish"] = ({ topic }, { user }) => topic === `will/${user}`
  const space = {
    tenant: "default",
    pipeline: makePipeline.pipe(Effect.provide(moves), Effect.provideService(References.MinimumLogLevel, "None"), Effect.runSync),
    rules: new PublishRules(),
    delayed: { mayPublish },
    time: { nowMs: () => 1 },
    publish: ({ publisher, topic }: Message) => published.push(`${publisher} ${topic}`)
  } as unknown as TenantSpace
  const [lost, standIn] = [willsOf(space), willsOf(space)]
  for (const user of ["alice", "bob"]) {
    const message = new Message("t", Buffer.from("alice"), 0, 5, 1, false, undefined, 1, 0, `of ${user}`, undefined)
    lost.set(message.publisher, { message, delaySeconds: 0, user })
  }
  for (const word of lost.whole(1)) standIn.learn(2, JSON.parse(JSON.stringify(word)).changes, true)
  finishAtOnce(standIn.publish(2, false))
  expect(published).toEqual(["of alice will/alice"])
})

it("a will that could not be stored is left to the client's group when that returns", () => {
  const full = new StorageError({ reason: "full", message: "the disk is full" })
  let answerLate = () => {}
  const space = {
    tenant: "default",
    rules: new PublishRules(),
    delayed: { mayPublish: () => true },
    time: { nowMs: () => 1 },
    publish: ({ publisher }: Message, acknowledger: Acknowledger) => {
      const answer = () => acknowledger.acknowledged(0, publisher === "failed" ? full : undefined, 1, -1, -1)
      if (publisher === "slow") answerLate = answer
      else answer()
    }
  } as unknown as TenantSpace
  const [lost, standIn] = [willsOf(space), willsOf(space)]
  for (const clientId of ["stored", "failed", "slow"]) {
    const message = new Message("t", Buffer.from("gone"), 0, 4, 1, false, undefined, 1, 0, clientId, undefined)
    lost.set(clientId, { message, delaySeconds: 0, user: undefined })
  }
  for (const word of lost.whole(1)) standIn.learn(2, JSON.parse(JSON.stringify(word)).changes, true)
  finishAtOnce(standIn.publish(2, false))
  expect([...standIn.handBack(2)]).toEqual([{ is: "willsHandled", tenant: "default", clientIds: ["stored"], connections: [1] }])
  standIn.handedBack(2)
  answerLate()
  expect([...standIn.handBack(2)]).toEqual([])
})
