/**
 * The users of one tenant cannot use up the sign-ins or the watches of a node.
 */
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import type { AdminCallerService } from "../src/AdminCaller.js"
import { SignIns } from "../src/callers/SignIns.js"
import * as Watches from "../src/watches/Watches.js"

const viewerOf = (tenant: string | undefined): AdminCallerService => ({ role: "viewer", user: "vera", tenant })

it("many sign-ins of a tenant end only that tenant's oldest ones", () => {
  const signIns = new SignIns()
  const open = (tenant: string | undefined) => signIns.open({ caller: () => viewerOf(tenant), endsAtMs: 1 })
  const isValid = (token: string) => signIns.find(token, 0) !== undefined
  const others = [open(undefined), open("other")]
  const many = Array.from({ length: 1500 }, () => open("acme"))
  others.push(open(undefined))
  expect(others.map(isValid)).toEqual([true, true, true])
  expect(many.filter(isValid)).toEqual(many.slice(-997))
})

it("a new sign-in never ends itself", () => {
  const signIns = new SignIns()
  const open = (tenant: string | undefined) => signIns.open({ caller: () => viewerOf(tenant), endsAtMs: 1 }, { countMax: 1 })
  expect([open("acme"), open(undefined)].map((token) => signIns.find(token, 0) !== undefined)).toEqual([false, true])
})

it("tenants get a share of the watches, and leave some to the cluster", () =>
  Effect.gen(function* () {
    const watches = yield* Watches.make(() => Effect.never)
    const fill = (tenant: string | undefined) =>
      Array.from({ length: 300 }, (_, at) => watches.watch(`/topics/${at}`, "viewer", () => {}, viewerOf(tenant)) ?? []).flat()
    const stops = ["a", "b", "c", "d", undefined].map(fill)
    expect(stops.map(({ length }) => length)).toEqual([250, 250, 250, 0, 250])
    for (const stop of stops[0] ?? []) stop()
    expect(fill("d")).toHaveLength(250)
  }).pipe(Effect.scoped, Effect.runPromise))
