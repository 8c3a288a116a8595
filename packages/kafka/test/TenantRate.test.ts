/**
 * Mirrors and producers share the rate of their tenant.
 */
import { systemTime } from "@effectmq/runtime/clock/Time"
import { TenantAccount } from "@effectmq/security/accounts/core/TenantAccount"
import { RateLimiter } from "@effectmq/security/rates/core/RateLimiter"
import { expect, it, onTestFinished, vi } from "vitest"
import { MirrorQuota } from "../src/mirror/MirrorQuota.js"
import { Production } from "../src/produce/Production.js"

const accountOf = (messagesPerSecond: number) =>
  new TenantAccount({ tenant: "acme", rate: new RateLimiter({ messagesPerSecond }), quota: () => ({}), claims: () => undefined })

it("gives a mirror its turn while other publishers keep the rate in debt", () => {
  let nowMs = 0
  for (const clock of ["nowMs", "uptimeMs"] as const) vi.spyOn(systemTime, clock).mockImplementation(() => nowMs)
  onTestFinished(() => void vi.restoreAllMocks())
  const account = accountOf(10)
  const quota = new MirrorQuota(() => account)
  account.rate.take(nowMs, 20, 0)
  expect(quota.waitMs()).toBe(1000)
  nowMs = 1000
  expect(account.rate.take(nowMs, 10, 0)).toBe(1000)
  expect(quota.waitMs()).toBe(0)
})

it("counts the batches that a request has appended before its producer leaves", () => {
  const account = accountOf(10)
  const call = { client: { account, rate: account.rate, takeBytes: () => 0 }, session: { restFor: () => {} } }
  const production: Production = Reflect.construct(Production, [{ acks: 1, topicData: [] }, call, undefined, { value: 0 }])
  Object.assign(production, { recordCount: 30, bytes: 300 })
  production.answer.isBlocking = true
  production.answer.cancel()
  expect([account.rate.takenMessages, account.counts.messagesIn, account.counts.bytesIn]).toEqual([30, 30, 300])
})
