/** Group 2 keeps the last events of the clients of groups 1 and 3. */
import { ManualTime } from "@effectmq/testing/fakes/ManualTime"
import { expect, it } from "vitest"
import { LastEvents } from "../src/cluster/wills/LastEvents.js"
import { everyGroup } from "../src/cluster/wills/PeerWills.js"
import type { Message } from "../src/messages/Message.js"
import type { TenantSpace } from "../src/space/TenantSpace.js"

const start = () => {
  const time = new ManualTime()
  const published: Array<string> = []
  const publish = ({ topic }: Message, { acknowledged }: { acknowledged(): void }) => {
    published.push(topic)
    acknowledged()
  }
  const space = { tenant: "default", time, streams: { isStopped: false }, publish } as unknown as TenantSpace
  const groups = [1, 2, 3].map(
    () =>
      new LastEvents(
        space,
        () => 2,
        () => {}
      )
  )
  const exchange = () => {
    for (const [from, group] of groups.entries()) {
      for (const [to, word] of group.take()) {
        const receivers = groups.filter((_, at) => at !== from && (to === everyGroup || to === at + 1))
        if (word.is === "lastEvents") for (const receiver of receivers) receiver.learn(from + 1, word)
      }
    }
  }
  const connect = (groupId: number, clientId: string, connection: number) =>
    groups[groupId - 1].connected(clientId, { connection, topic: clientId, json: "{}" })
  return { connect, exchange, groups, published, time }
}

it("reports only the clients of a lost group that have neither left nor come back", async () => {
  const { connect, exchange, groups, published, time } = start()
  for (const clientId of ["left", "back", "gone"]) connect(1, clientId, 1)
  groups[0].ended("left", 1, false)
  exchange()
  groups[1].publish(1, false)
  connect(3, "back", 2)
  exchange()
  time.advance(60_000)
  await expect.poll(() => published).toEqual(["gone"])
})

it("has a connection published again if it has crossed the report", async () => {
  const { connect, exchange, groups, published, time } = start()
  const repeated: Array<string> = []
  groups[2].onReported = (clientId) => repeated.push(clientId)
  connect(1, "device", 1)
  exchange()
  groups[1].publish(1, false)
  connect(3, "device", 2)
  time.advance(60_000)
  await expect.poll(() => published).toEqual(["device"])
  exchange()
  expect(repeated).toEqual(["device"])
})
