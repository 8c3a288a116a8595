/** The work of a shared subscription does not grow with the number of its members. */
import { expect, it } from "vitest"
import { SharedGroup, type SharedStrategy } from "../src/subscribers/SharedGroup.js"
import type { Subscriber, Subscription } from "../src/subscribers/Subscriber.js"
import { World } from "./support/World.js"

const groupOf = (strategy: SharedStrategy) =>
  new SharedGroup("workers", "jobs", strategy, () => 0, { sourceCount: 2 } as never, {} as never)

it("finds the earliest offsets among more durable members than a call takes arguments", () => {
  const group = groupOf("random")
  const join = (durable: boolean, since: ReadonlyArray<number>) =>
    group.join({ clientId: `c${group.size}`, durable } as Subscriber, { qos: 1, since } as Subscription)
  for (let at = 0; at < 200_000; at++) join(true, [7, 5])
  join(true, [3, 9])
  join(false, [0, 0])
  expect(group.since).toEqual([3, 5])
})

it("a join and a leave look at no other member", () => {
  const { space } = World.make()
  let lookCount = 0
  const get = (target: object, key: string) => {
    lookCount++
    return Reflect.get(target, key)
  }
  const members = Array.from({ length: 2000 }, (_, at) => new Proxy({ clientId: `c${at}` }, { get }) as Subscriber)
  for (const member of members) space.subscribe(member, { filter: "jobs", group: "g", qos: 1 } as never)
  for (const member of members) space.unsubscribe(member, "jobs", "g")
  expect(lookCount).toBeLessThan(30 * members.length)
})

it("agrees with a list of its members, while they join, leave, connect and change their QoS", () => {
  const group = groupOf("round-robin")
  const served = new Set<Subscriber>()
  const all = Array.from({ length: 2500 }, (_, at) => {
    const member: Subscriber & { online: boolean } = {
      clientId: `c${at}`,
      durable: false,
      announcesOnline: true,
      online: false,
      capacity: 1,
      deliver: () => void served.add(member),
      deliverLogged() {}
    }
    return member
  })
  const qosByMember = new Map<Subscriber, number>()
  let seed = 1
  const random = (below: number) => (seed = (seed * 48271) % 0x7fffffff) % below
  for (let step = 1; step <= 20_000; step++) {
    const member = all[random(all.length)]
    const kind = random(4)
    if (kind === 0) expect(group.leave(member)).toBe(qosByMember.delete(member))
    else if (kind === 1) {
      member.online = random(step < 10_000 ? 100 : 2) === 0
      group.onlineChanged(member)
    } else {
      const qos = random(1500) === 0 ? 2 : random(2)
      expect(group.join(member, { qos } as Subscription)).toBe(qosByMember.has(member))
      qosByMember.set(member, qos)
    }
    if (step % 250 !== 0) continue
    const online = [...qosByMember.keys()].filter(({ online }) => online)
    served.clear()
    for (const _ of online) group.dispatch({} as never)
    group.refresh()
    expect([group.size, group.onlineCount, group.qos]).toEqual([
      qosByMember.size,
      online.length,
      Math.max(...qosByMember.values())
    ])
    expect(online.filter((member) => !served.has(member))).toEqual([])
  }
})
