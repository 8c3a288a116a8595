/**
 * The test broker for a user's own parts and definitions: the server that `effectmq start` runs, in a temporary directory and on free ports of 127.0.0.1.
 */
import { randomBytes } from "node:crypto"
import process from "node:process"
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { AdminServer } from "@effectmq/admin/AdminServer"
import { NodeState } from "@effectmq/admin/NodeState"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import { GivenTime } from "@effectmq/runtime/clock/GivenTime"
import type { Time } from "@effectmq/runtime/clock/Time"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { Budget, MemoryBudget } from "@effectmq/runtime/memory/MemoryBudget"
import { adminPortOverHttp } from "@effectmq/schemas/apply/AdminPort"
import { planFile, runPlan } from "@effectmq/schemas/apply/Plan"
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import { FileSystem } from "effect/FileSystem"
import * as Layer from "effect/Layer"
import { buildAlone } from "../lifecycle/buildAlone.js"
import { startErrorOf } from "../lifecycle/StartError.js"
import { assertParts, replacedBy } from "../presets/parts.js"
import * as Server from "../Server.js"
import { ExtraEngines } from "../storage/Storage.js"
import type { TestBrokerOptions } from "../TestBrokerService.js"
import { withoutDeploymentKeys } from "./deploymentKeys.js"
import { readApplyFile } from "./readApplyFile.js"

const temporaryDirectory = FileSystem.use((files) => files.makeTempDirectoryScoped({ prefix: "effectmq-test-" })).pipe(
  Effect.provide(NodeFileSystem.layer),
  Effect.orDie
)

const answerBytesMax = 64 * 1024 * 1024

const listener = (name: string, port = 0, isEnabled = true) => ({
  [`${name}.host`]: "127.0.0.1",
  [`${name}.port`]: port,
  ...(!isEnabled && { [`${name}.enabled`]: false })
})

const placeOf = (options: TestBrokerOptions, adminPort: number) => ({
  ...listener("mqtt.tcp", options.port),
  ...listener("kafka.tcp", options.kafkaPort, options.kafka),
  ...listener("amqp.tcp", options.amqpPort, options.amqp),
  ...listener("rocketmq.tcp"),
  ...listener("admin.http", adminPort),
  "mqtt.ws.enabled": false,
  "amqp.http.enabled": false,
  "registry.http.enabled": false,
  "storage.reserveBytes": 0,
  "storage.reservePercent": 0
})

/** The data and the admin API's address outlive a restart. `defaults` are settings that the parts and the options override. */
export const wholeServer = (options: TestBrokerOptions, defaults: object, time: Time) =>
  Effect.gen(function* () {
    const { apply, parts = {}, users = {} } = options
    assertParts(parts)
    const directory = yield* temporaryDirectory
    const token = randomBytes(24).toString("hex")
    const settings = { ...defaults, ...withoutDeploymentKeys(parts.settings), ...options.settings }
    let adminPort = 0
    const adminUrl = () => `http://127.0.0.1:${adminPort}`

    const http = OutgoingHttp.direct({ keepsAlive: false })
    const admin = adminPortOverHttp(({ body, headers, method, path }) =>
      Effect.promise(async (signal) => {
        const request = { url: adminUrl() + path, method, body, headers: { ...headers, authorization: `Bearer ${token}` } }
        const answer = await http.send({ ...request, signal, isRepeatable: false, answerBytesMax })
        return { status: answer.status, text: answer.body.toString() }
      })
    )

    const define = Effect.gen(function* () {
      if (apply !== undefined) yield* runPlan(yield* planFile(admin, yield* readApplyFile(apply), { environment: process.env }))
      for (const [name, password] of Object.entries(users))
        yield* admin("PUT /users/:name", { params: { name }, body: { password } })
    })

    const build = (ports: TestBrokerOptions) =>
      Effect.gen(function* () {
        const content = { ...settings, ...placeOf(ports, adminPort), "data.dir": directory, "admin.token": token }
        const resolved = yield* Effect.fromResult(resolve({ file: { path: "the settings of the test broker", content } }))
        const server = Layer.provide(Server.layer(ServerSettings.make(resolved), replacedBy(parts), parts.protocols), [
          Layer.succeed(MemoryBudget, new Budget()),
          Layer.succeed(ExtraEngines, parts.engines ?? []),
          Layer.succeed(GivenTime, time)
        ])
        const context = yield* buildAlone(server)
        Context.get(context, NodeState).phase = "serving"
        const isFirstStart = adminPort === 0
        adminPort = Context.get(context, AdminServer).port
        if (isFirstStart) yield* define
        return context
      }).pipe(Effect.mapError(startErrorOf), Effect.orDie)

    return { build, admin: () => ({ adminUrl: adminUrl(), adminToken: token }) }
  })
