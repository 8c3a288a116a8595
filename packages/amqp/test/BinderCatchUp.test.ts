import { expect, it } from "vitest"
import type { Binding } from "../src/exchanges/Binding.js"
import { BinderCatchUp } from "../src/topology/BinderCatchUp.js"

const bindingOf = (user: string) => ({ routingKey: "a", binders: [{ user, clientId: "" }] }) as unknown as Binding

it("confirms the binding of an unknown user only after a catch-up that began later, and keeps the order", () => {
  const calls: Array<() => void> = []
  const binders = new BinderCatchUp(
    ({ user }) => user === "known",
    (done) => void calls.push(done)
  )
  const confirmed: Array<string> = []
  for (const user of ["known", "new", "known", "newer"]) {
    binders.note(bindingOf(user))
    binders.whenCurrent(() => confirmed.push(user))
  }
  expect(confirmed).toEqual(["known"])
  calls.shift()?.()
  expect(confirmed).toEqual(["known", "new"])
  calls.shift()?.()
  expect([confirmed, calls]).toEqual([["known", "new", "known", "newer"], []])
})
