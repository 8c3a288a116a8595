/** A broker with `auth.allowAnonymous` and without logins: what its Kafka clients may change. */
import { NodeState } from "@effectmq/admin/NodeState"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { AclOperationTypes, AclPermissionTypes, AclResourceTypes, Kafka, logLevel, ResourcePatternTypes } from "kafkajs"
import { api, wholeServer } from "./adminHarness.js"

it.scopedLive("clients manage the topics that the ACL leaves open, until there is a user", () =>
  Effect.gen(function* () {
    const port = (yield* NodeState).listeners.find(({ name }) => name === "kafka.tcp")?.port
    const admin = new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING, retry: { retries: 0 } }).admin()
    yield* Effect.acquireRelease(Effect.promise(admin.connect), () => Effect.promise(admin.disconnect))
    const succeeds = (request: () => Promise<unknown>) => Effect.isSuccess(Effect.tryPromise(request))
    const mayManage = (topic: string) =>
      Effect.gen(function* () {
        yield* api(`/topics/${topic}`, { method: "PUT" })
        const grown = yield* succeeds(() => admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] }))
        yield* succeeds(() => admin.deleteTopics({ topics: [topic] }))
        expect((yield* api(`/topics/${topic}`)).status, topic).toBe(grown ? 404 : 200)
        return grown
      })
    const addRule = (effect: string, action: string, filter: string) =>
      api("/acl/rules", { method: "POST", body: { effect, action, filter, who: {} } })

    expect(yield* mayManage("scratch")).toBe(true)
    yield* addRule("deny", "publish", "read-only")
    yield* addRule("deny", "subscribe", "write-only")
    expect(yield* Effect.forEach(["read-only", "write-only", "other"], mayManage)).toEqual([false, false, true])

    const everybody = { principal: "User:*", host: "*", resourcePatternType: ResourcePatternTypes.LITERAL }
    const grant = { operation: AclOperationTypes.ALL, permissionType: AclPermissionTypes.ALLOW }
    const acl = [{ ...everybody, ...grant, resourceType: AclResourceTypes.TOPIC, resourceName: "read-only" }]
    expect(yield* succeeds(() => admin.createAcls({ acl }))).toBe(false)

    yield* addRule("allow", "all", "granted")
    yield* api("/acl/default", { method: "PUT", body: { effect: "deny" } })
    expect(yield* mayManage("granted")).toBe(false)
    yield* api("/acl/default", { method: "PUT", body: { effect: "allow" } })

    yield* api("/users/ann", { method: "PUT", body: { password: "secret" } })
    expect(yield* mayManage("with-user")).toBe(false)
    yield* api("/users/ann", { method: "DELETE" })
    expect(yield* mayManage("after-user")).toBe(false)
  }).pipe(Effect.provide(wholeServer(undefined, ["auth.allowAnonymous=true", "kafka.tcp.host=127.0.0.1"])))
)
