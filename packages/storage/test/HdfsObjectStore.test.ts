import * as HdfsObjectStore from "@effectmq/storage/objectStores/hdfs/HdfsObjectStore"
import { ObjectStore, type ObjectStoreService } from "@effectmq/storage/ObjectStore"
import * as Effect from "effect/Effect"
import * as Exit from "effect/Exit"
import * as Layer from "effect/Layer"
import * as Scope from "effect/Scope"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { HdfsDouble, type HdfsFault } from "./HdfsDouble.js"
import { objectStoreSuite, outcome } from "./ObjectStoreSuite.js"
import { run } from "./Support.js"

const double = await HdfsDouble.start()
afterAll(() => double.stop())

const options = { url: double.url, user: "broker", folder: "/effectmq/one", retryMs: 1 }

objectStoreSuite("HDFS", HdfsObjectStore.layer(options))

describe("HDFS", () => {
  const scope = Effect.runSync(Scope.make())
  let store: ObjectStoreService
  beforeAll(async () => {
    store = Effect.runSync(Effect.provide(ObjectStore, await run(Layer.buildWithScope(HdfsObjectStore.layer(options), scope))))
  })
  afterAll(() => Effect.runPromise(Scope.close(scope, Exit.void)))
  afterEach(() => {
    double.fault = () => undefined
    double.isSecured = false
  })

  it("says who it is, and refuses Kerberos with the reason", async () => {
    await run(store.put("user", Buffer.from("x")))
    expect([...double.users]).toEqual(["broker"])
    double.isSecured = true
    await expect(run(store.put("secured", Buffer.from("x")))).rejects.toMatchObject({
      reason: "refused",
      message: expect.stringContaining("Kerberos")
    })
  })

  it.each(["unrouted", "page"] as const)("takes the answer of a proxy for an outage: %s", async (fault) => {
    double.fault = () => fault
    expect(await outcome(store.list(""))).toBe("unreachable")
  })

  it.each([undefined, "lost"] as const)("fails a put whose file is removed before the rename (answer: %s)", async (fault) => {
    double.before = async (operation) => {
      if (operation !== "RENAME") return
      double.before = () => undefined
      await run(store.deleteMany(["removed"]))
      let count = 0
      double.fault = () => (count++ === 0 ? fault : undefined)
    }
    expect(await outcome(store.put("removed", Buffer.from("x")))).toBe("unreachable")
  })

  /** Does something again and again; each time another one of its requests meets the fault, until none did. */
  const sweep = async (fault: HdfsFault, act: (key: string) => Promise<void>) => {
    for (let wrong = 0, isOver = false; !isOver; wrong++) {
      let count = 0
      double.fault = () => (count++ === wrong ? fault : undefined)
      await act(`faults/${fault}/${wrong}`)
      isOver = count <= wrong
    }
    expect(double.paths.filter((path) => path.includes(`faults/${fault}`))).toEqual([])
  }

  it.each(["error", "io", "standby", "cut", "lost", "gone"] as const)("has done each thing once, whatever fails: %s", (fault) =>
    sweep(fault, async (key) => {
      const first = await run(store.put(key, Buffer.from("first"), "absent"))
      await run(store.put(key, Buffer.from("second"), { version: first }))
      expect((await run(store.get(key))).bytes.toString()).toBe("second")
      expect(await outcome(store.put(key, Buffer.from("late"), { version: first }))).toBe("conflict")
      await run(store.deleteMany([key]))
      expect(await outcome(store.get(key))).toBe("absent")
    })
  )

  it("stores a large object, though an answer is lost", () => {
    const large = Buffer.alloc(8 * 1024 * 1024 + 100, "abc")
    const source = { sizeBytes: large.length, read: (start: number, end: number) => Effect.succeed(large.subarray(start, end)) }
    return sweep("lost", async (key) => {
      await run(store.putLarge(key, source))
      expect((await run(store.get(key))).bytes.equals(large)).toBe(true)
      await run(store.deleteMany([key]))
    })
  })

  it("refuses a put that stood still while the object was replaced twice", async () => {
    double.clock = Date.now()
    const first = await run(store.put("overtaken", Buffer.from("first"), "absent"))
    double.before = async (operation) => {
      if (operation !== "RENAME") return
      double.before = () => undefined
      const second = await run(store.put("overtaken", Buffer.from("second"), { version: first }))
      await run(store.put("overtaken", Buffer.from("third"), { version: second }))
    }
    expect(await outcome(store.put("overtaken", Buffer.from("late"), { version: first }))).toBe("conflict")
    expect((await run(store.get("overtaken"))).bytes.toString()).toBe("third")
    expect(double.paths.filter((path) => path.includes("overtaken"))).toHaveLength(1)
  })

  it("leaves no object out of a list where HDFS goes away in the middle", async () => {
    await run(store.put("listed/a", Buffer.from("x")))
    let count = 0
    double.fault = () => (count++ === 0 ? undefined : "standby")
    expect(await outcome(store.list("listed/"))).toBe("throttled")
  })

  it("goes on beside the file of a writer that died, and removes it after a day", async () => {
    double.clock = Date.now() - 25 * 3_600_000
    double.fault = (operation) => (operation === "RENAME" || operation === "DELETE" ? "gone" : undefined)
    expect(await outcome(store.put("crashed", Buffer.from("half"), "absent"))).toBe("unreachable")
    double.fault = () => undefined
    expect(await outcome(store.get("crashed"))).toBe("absent")
    await run(store.put("crashed", Buffer.from("whole"), "absent"))
    expect(double.paths.filter((path) => path.includes("crashed"))).toEqual(["/effectmq/one/crashed@/1"])
  })

  it("leaves nothing of a put that lost, and gives up while HDFS is away", async () => {
    await run(store.put("rivals", Buffer.from("x"), "absent"))
    expect(await outcome(store.put("rivals", Buffer.from("y"), "absent"))).toBe("conflict")
    expect(double.paths.filter((path) => path.includes("rivals"))).toEqual(["/effectmq/one/rivals@/1"])
    double.fault = () => "gone"
    expect(await outcome(store.get("rivals"))).toBe("unreachable")
  })
})
