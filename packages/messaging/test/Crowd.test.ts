/** A route with a crowd has the same receivers as a list of all matching subscriptions. */
import { expect, it } from "vitest"
import { RouteTable } from "../src/routing/core/RouteTable.js"
import type { Match, QoS, Subscriber } from "../src/subscribers/Subscriber.js"

const filters = ["a/b", "a/+", "#"]
const textOf = ({ qos, subscriber }: Match) => `${subscriber.clientId} ${qos}`

it("while filters become crowded and empty again, and an earlier route stays as it was", () => {
  let seed = 1
  const below = (limit: number) => (seed = (seed * 48_271) % 2_147_483_647) % limit
  const subscribers = Array.from(
    { length: 4000 },
    (_, at) => ({ clientId: `c${at}`, durable: at % 2 === 0, crowdKey: at % 10 === 0 ? undefined : 50 * at }) as Subscriber
  )
  const routes = new RouteTable(1)
  const qosByFilter = subscribers.map(() => new Map<string, number>())
  const earlier: Array<readonly [listed: () => ReadonlyArray<string>, expected: ReadonlyArray<string>]> = []
  const wasCrowded: Array<boolean> = []
  for (const percents of [
    [90, 5, 5],
    [90, 90, 5],
    [5, 90, 90],
    [5, 5, 5]
  ]) {
    for (const [at, subscriber] of subscribers.entries()) {
      for (const [index, filter] of filters.entries()) {
        const qos = below(3) as QoS
        if (below(100) < percents[index]) {
          routes.subscribe(subscriber, {
            filter,
            qos,
            noLocal: false,
            retainAsPublished: false,
            subscriptionId: undefined,
            since: [0]
          })
          qosByFilter[at].set(filter, qos)
        } else expect(routes.unsubscribe(subscriber, filter)).toBe(qosByFilter[at].delete(filter))
      }
    }
    const { crowd, direct } = routes.routeWithCrowd("a/b")
    const expected = qosByFilter.flatMap((own, at) => (own.size === 0 ? [] : [`c${at} ${Math.max(...own.values())}`])).sort()
    earlier.push([() => [...direct, ...(crowd?.matches() ?? [])].map(textOf).sort(), expected])
    wasCrowded.push(crowd !== undefined)
    const lookedUp = subscribers.flatMap((subscriber) => crowd?.matchOf(subscriber) ?? [])
    expect([...direct, ...lookedUp].map(textOf).sort()).toEqual(expected)
    expect(routes.route("a/b").direct.map(textOf).sort()).toEqual(expected)
    expect(routes.subscriptionCount).toBe(qosByFilter.reduce((sum, own) => sum + own.size, 0))
  }
  expect(wasCrowded).toEqual([true, true, true, false])
  for (const [listed, expected] of earlier) expect(listed()).toEqual(expected)
})
