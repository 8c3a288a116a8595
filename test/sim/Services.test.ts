/**
 * Ordinary services in the simulator: see docs/how-to/existing-service.md.
 */
import { createRequire } from "node:module"
import process from "node:process"
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { Application, Main } from "@effectmq/testing/Application"
import { checkApplication } from "@effectmq/testing/ApplicationCheck"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import type { ProcessFault } from "@effectmq/testing/ProcessFault"
import amqp from "amqplib"
import { describe, expect, it } from "vitest"
import { isFull } from "../support/Full.js"
import { startNestWorker } from "./nestWorker.js"

const example = (name: string) => import(new URL(`../../docs/examples/order-service/${name}.mjs`, import.meta.url).href)
const shop: (start: Main) => Application = (await example("shop")).shop
const [firstVersion, withOutbox] = [await example("first-version"), await example("service")].map((one) => shop(one.startService))
const express = createRequire(import.meta.url)("express")

const simulate = (application: Application, ...processFaults: ReadonlyArray<ProcessFault>) =>
  simulateCluster(
    Presets.simulated(),
    { seed: 1, nodes: [["meta", "journal", "broker"]], faults: [], processFaults },
    { application }
  )

const soon = { afterMs: 1000, durationMs: 200 }

describe("a service with Fastify, pino, pg and kafkajs", () => {
  const kill = { ...soon, kind: "kill", process: "orders", at: "written" } as const

  it("loses an event if it publishes after its commit", async () => {
    const { trace, violations } = await simulate(firstVersion, kill)
    expect(violations.join()).toMatch(/"every stored order is shipped" is not met: the warehouse never received order-\d+$/)
    for (const line of [
      'customer -> orders: PUT /orders/order-1 {"item":"tea"}',
      "with order-1, tea => INSERT 0 1",
      '"msg":"request completed"'
    ])
      expect(trace.join("\n")).toContain(line)
  })

  it("loses none with an outbox, stops gracefully, and runs the same way twice", async () => {
    const run = () => simulate(withOutbox, kill, { ...soon, kind: "terminate", process: "orders" })
    const [first, second] = [await run(), await run()]
    expect(first.violations).toEqual([])
    expect(first.trace.join("\n")).toContain("orders: stops because it had no connection and no timer left")
    expect(second.traceHash).toBe(first.traceHash)
  })
})

/** A NestJS worker charges each order at a payment service that is written with Express. */
const billing =
  (sendsIdempotencyKey: boolean): Application =>
  ({ amqpUrl, faultsHaveEnded, table }) => {
    const charges = table<string>("charges")
    let [confirmed, requests] = [0, 0]
    const payments = () =>
      express()
        .use(express.json())
        .post("/charges", async (request: { body: { order: string; key?: string } }, response: { end(): void }) => {
          await charges.set(request.body.key ?? `request-${requests++}`, request.body.order)
          response.end()
        })
        .listen(process.env["PORT"])
    const checkout = async () => {
      const connection = await amqp.connect(amqpUrl)
      const channel = await connection.createConfirmChannel()
      await channel.assertQueue("orders")
      for (; confirmed === 0 || !faultsHaveEnded(); await sleep(400)) {
        channel.sendToQueue("orders", Buffer.from(`order-${confirmed}`), { persistent: true })
        await channel.waitForConfirms()
        confirmed++
      }
      await connection.close()
    }
    const charged = () => new Set(charges.rows.values())
    return {
      env: (name) => (name === "payments" ? { PORT: "4000" } : { AMQP_URL: amqpUrl, PAYMENTS_URL: "http://payments:4000" }),
      processes: { payments, worker: () => startNestWorker(sendsIdempotencyKey) },
      workload: { checkout },
      invariants: { "no order is charged twice": () => charged().size === charges.rows.size },
      goals: { "every order is charged": () => charged().size >= confirmed }
    }
  }

describe("a service with NestJS and amqplib", () => {
  const lostResponse = { ...soon, kind: "disconnect", process: "payments", at: "written" } as const

  it("charges twice when the response to a payment is lost", async () => {
    const { violations } = await simulate(billing(false), lostResponse)
    expect(violations).toEqual(['the invariant "no order is charged twice" is broken: it returned false'])
  })

  it("charges once with an idempotency key, and runs its shutdown hooks", async () => {
    const { trace, violations } = await simulate(billing(true), lostResponse, { ...soon, kind: "terminate", process: "worker" })
    expect(violations).toEqual([])
    expect(trace.join("\n")).toMatch(/worker: \[Nest\].* the connection is closed\n(.*\n)*.*worker: stops because of SIGTERM/)
  })
})

it.runIf(isFull).each([
  ["Fastify", firstVersion, withOutbox, "every stored order is shipped"],
  ["NestJS", billing(false), billing(true), "no order is charged twice"]
])(
  "generated scenarios find the bug of the %s service, and 100 pass after the fix",
  { timeout: 3_600_000 },
  async (_, buggy, fixed, condition) => {
    await expect(checkApplication(Presets.simulated(), buggy, { shrinkRuns: 0 })).rejects.toThrow(condition)
    expect((await checkApplication(Presets.simulated(), fixed, { runs: 100 })).runs).toBe(100)
  }
)
