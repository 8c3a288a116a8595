/**
 * The cases that every sink must pass. Each record is `{"n":N,"note":"ok"}`. The note of a bad record is long, and begins with `PRIVATE`.
 */
import * as Context from "effect/Context"
import { describe, expect, it, onTestFinished } from "vitest"
import { NodeRules } from "../../packages/rules/src/engine/NodeRules.js"
import { startInProcess } from "../conformance/broker.js"
import { LinkProxy } from "./LinkProxy.js"
import { adminOf, producerAt } from "./Pipelines.js"

export interface SinkTarget {
  /** The connector's options, without its source. */
  readonly options: object
  /** The numbers of the stored records, in their order. */
  stored(): Promise<ReadonlyArray<number>>
  setReachable(isReachable: boolean): void
}

export interface SinkUnderTest {
  open(name: string): Promise<SinkTarget>
  /** The reason in the dead letter of a bad record. Absent: the sink accepts every record. */
  readonly reason?: RegExp
  /** The target's refusal loses the confirmations of earlier records, so these can be repeated. */
  readonly losesConfirms?: boolean
  /** Once connected, the connector knows the target's own address, so `setReachable` has no effect any more. */
  readonly learnsAddress?: boolean
}

export const numbers = (count: number): Array<number> => Array.from({ length: count }, (_, n) => n)

export const numbersIn = (payloads: ReadonlyArray<string>): Array<number> => payloads.map((text) => JSON.parse(text).n)

/** The broker that runs the connectors. */
export const startSender = async () => {
  const lines: Array<string> = []
  const settings = { "kafka.tcp.port": 0, "amqp.tcp.port": 0, "amqp.http.port": 0, "log.level": "debug" }
  const broker = await startInProcess(settings, (line) => lines.push(line))
  const admin = adminOf({ adminUrl: `http://127.0.0.1:${broker.adminPort}` })
  const { tallies } = Context.getUnsafe(broker.context, NodeRules)
  /** Creates a topic with these records, and a connector of the same name that sends them. */
  const connect = async (name: string, options: object, messages: ReadonlyArray<object>) => {
    await admin.put(`topics/${name}`, { partitions: 1 })
    await (await producerAt(broker.kafkaPort)).send({ topic: name, messages: messages.map((one) => ({ value: null, ...one })) })
    await admin.put(`connectors/${name}`, { ...options, topic: name, start: "earliest" })
    onTestFinished(() => admin.call("DELETE", `connectors/${name}`))
  }
  /** The log, and the status that a user without rights sees. */
  const publicText = (name: string) => lines.join() + JSON.stringify(tallies.of("connector", "default", name).status(() => false))
  return { ...broker, admin, connect, publicText, tallies }
}

export type Sender = Awaited<ReturnType<typeof startSender>>

/** A relay to a port on loopback that the test can cut. */
export const relayTo = async (port: number) => {
  const proxy = new LinkProxy([0, 1], () => 0)
  onTestFinished(() => proxy.close())
  const host = `127.0.0.1:${await proxy.open(1, port)}`
  return { host, setReachable: (isReachable: boolean) => (isReachable ? proxy.heal() : proxy.cut(0, 1, "reset")) }
}

const recordOf = (n: number, isBad = false) => ({ value: JSON.stringify({ n, note: isBad ? "PRIVATE".repeat(300) : "ok" }) })

export const sinkSuite = (kind: string, senderOf: () => Sender, { learnsAddress, losesConfirms, open, reason }: SinkUnderTest) =>
  describe(`the sink ${kind}`, () => {
    it("stores the records around bad ones, and keeps their values out of the log and the public status", async () => {
      const [{ admin, connect, publicText }, name] = [senderOf(), `${kind}-bad`]
      const [target, bad] = [await open(name), [17, 18, 69]]
      await connect(
        name,
        target.options,
        numbers(70).map((n) => recordOf(n, bad.includes(n)))
      )
      const refused = reason === undefined ? [] : bad
      await admin.countersReach(`connectors/${name}`, {
        received: 70,
        sent: 70 - refused.length,
        deadLetters: refused.length,
        lag: 0
      })
      const stored = await target.stored()
      expect(losesConfirms === true ? [...new Set(stored)] : stored).toEqual(numbers(70).filter((n) => !refused.includes(n)))
      expect(publicText(name)).not.toContain("PRIVATE")
      if (reason === undefined) return
      expect(numbersIn(await admin.records(`connector.${name}.dead`))).toEqual(bad)
      const [{ headers }] = (await admin.call("GET", `topics/connector.${name}.dead/records?partition=0&from=0`)).records
      expect(headers).toContainEqual({ name: "dead-letter-reason", value: expect.stringMatching(reason) })
    })

    it.runIf(reason !== undefined)("sends dead letters again, and removes only those that have an outcome", async () => {
      const [{ admin, connect }, name] = [senderOf(), `${kind}-again`]
      const [target, dead] = [await open(name), `connector.${name}.dead`]
      await connect(name, target.options, [recordOf(0, true), recordOf(1)])
      await admin.countersReach(`connectors/${name}`, { sent: 1, deadLetters: 1, lag: 0 })
      // These stand for records whose cause has been fixed. Their offsets are behind the target's position, and not in order.
      for (const [n, by, offset] of [
        [2, name, 1],
        [3, name, 0],
        [4, "other", 0]
      ] as const) {
        const headers = {
          "dead-letter-by": `connector ${by}`,
          "dead-letter-source": `${name}/0/${offset}`,
          "dead-letter-reason": "no"
        }
        await admin.call("POST", `records/${dead}`, { payload: recordOf(n).value, headers })
      }
      const resend = () => admin.ask("POST", `connector-dead-letters/${name}/resend`, { partition: 0, beforeOffset: 4 })
      if (learnsAddress !== true) {
        target.setReachable(false)
        expect([(await resend()).status, numbersIn(await admin.records(dead))]).toEqual([503, [0, 2, 3, 4]])
        target.setReachable(true)
      }
      expect((await resend()).body).toEqual({ sent: 2, rejected: 1, kept: 1, skipped: 0, nextOffset: 4 })
      expect((await resend()).body).toEqual({ sent: 0, rejected: 0, kept: 0, skipped: 0, nextOffset: 4 })
      expect([await target.stored(), numbersIn(await admin.records(dead))]).toEqual([
        [1, 2, 3],
        [0, 4]
      ])
      expect(numbersIn(await admin.records(name))).toEqual([0, 1])
    })

    it("names the cause of an outage for the alarm, and then stores each record once", async () => {
      const [{ admin, connect, tallies }, name] = [senderOf(), `${kind}-outage`]
      const target = await open(name)
      const alarmInAMinute = () => tallies.stalledConnectors(performance.now() + 60_000)
      target.setReachable(false)
      await connect(
        name,
        target.options,
        numbers(10).map((n) => recordOf(n))
      )
      await admin.status(`connectors/${name}`, ({ problem }) => problem !== undefined)
      expect(alarmInAMinute()).toMatch(new RegExp(`^connector default/${name} makes no progress: .`))
      target.setReachable(true)
      await admin.countersReach(`connectors/${name}`, { sent: 10, deadLetters: 0, lag: 0 })
      expect([await target.stored(), alarmInAMinute()]).toEqual([numbers(10), undefined])
    })
  })
