/**
 * When an import through another node asks the home of a virtual host for its transient objects.
 */
import { ClusterLook, type Look } from "@effectmq/admin/watches/Watches"
import * as Effect from "effect/Effect"
import { expect, it, vi } from "vitest"
import { hostOf } from "../src/admin/AmqpHost.js"
import { AmqpServer } from "../src/AmqpServer.js"
import { makeQueueNameCheck } from "../src/admin/import/transientNames.js"

/** The home has these queues, in the order of their names. Those that end in 5 are transient. */
const queues = Array.from({ length: 20_000 }, (_, at) => ({
  name: `q${String(at).padStart(5, "0")}`,
  durable: at % 10 !== 5,
  autoDelete: false
}))

const makeLook = () =>
  vi.fn<Look>((path) => {
    const query = new URL(path, "http://home").searchParams
    const page = queues.filter(({ name }) => name > (query.get("after") ?? "")).slice(0, Number(query.get("limit")))
    return Effect.succeed({ status: 200, text: JSON.stringify(page) })
  })

/** Returns the names that are refused. */
const refusedOf = (names: ReadonlyArray<string>, is: string, look?: Look) => {
  const server = { home: () => ({ is }), hosts: { get: () => undefined, detached: () => Effect.succeed({ name: "/" }) } }
  const wanted = names.map((name) => ({ name, durable: true }))
  const checked = Effect.gen(function* () {
    const [host, check] = [yield* hostOf("default"), yield* makeQueueNameCheck(wanted, () => "default")]
    const refused = yield* Effect.filter(wanted, (queue) => Effect.isFailure(check(host, "default", queue)))
    return refused.map(({ name }) => name)
  }).pipe(Effect.provideService(AmqpServer, server as never))
  return Effect.runPromise(look === undefined ? checked : Effect.provideService(checked, ClusterLook, look))
}

it("imports without the check in a program that does not provide ClusterLook", async () => {
  expect(await refusedOf(["q00005"], "there")).toEqual([])
})

it("does not ask while the virtual host moves, when each page would restore it on this node", async () => {
  const look = makeLook()
  expect(await refusedOf(["q00005"], "undecided", look)).toEqual([])
  expect(look).not.toHaveBeenCalled()
})

it.each([
  [["q12345"], 1],
  [["q19995", "q00005", "q00006", "z"], 2],
  [queues.map(({ name }) => name), 5]
])("reads only the pages that can have one of the imported names (%#)", async (names, pagesMax) => {
  const look = makeLook()
  expect(await refusedOf(names, "there", look)).toEqual(names.filter((name) => name.endsWith("5")))
  expect(look.mock.calls.length).toBeLessThanOrEqual(pagesMax)
})
