/**
 * Compiles every TypeScript block of the manual in a project that has installed `effectmq`, in strict mode, and runs the complete programs.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { execPath } from "node:process"
import { connectAsync } from "mqtt"
import { expect } from "vitest"
import { freePort } from "../support/BrokerProcess.js"
import { Tool } from "../support/Tool.js"
import { type DocBlock, docBlocks, importedFiles } from "./DocBlocks.js"
import { compiler, type Project, root } from "./Project.js"

/** What the manual's code imports beside `effectmq`. */
export const toolsOfManual = [
  "effect@~4.2.3",
  "@effect/platform-node@~4.2.3",
  "@types/node@26.6.13",
  "vitest@5.1.2",
  "fast-check@5.0.1",
  "@opentelemetry/api@1",
  "amqplib@2.4.6",
  "kafkajs@2.2.4"
]

/** A Layer that requires `any` compiles in some uses, so the types are checked as well. */
const typeChecks = `import type * as Client from "effectmq/client/Client"
import * as Interceptor from "effectmq/messaging/Interceptor"
import type * as TypedTopic from "effectmq/registry/TypedTopic"
import * as AuthenticatorChain from "effectmq/security/AuthenticatorChain"
import { LdapProvider } from "effectmq/security/LdapProvider"
import { TokenProvider } from "effectmq/security/TokenProvider"
import type { Authorizer } from "effectmq/security/Authorizer"
import * as Presets from "effectmq/server/Presets"
import type * as Server from "effectmq/server/Server"
import type * as Services from "effectmq/server/Services"
import type * as TestBroker from "effectmq/server/TestBroker"
import { Effect, Layer } from "effect"
import { expectTypeOf } from "vitest"

type Whole = ReturnType<typeof Server.layer | typeof Server.node | typeof Services.broker | typeof TestBroker.layer>
expectTypeOf<Layer.Services<Whole>>().toBeNever()
expectTypeOf<Layer.Error<Whole>>().not.toBeAny()
expectTypeOf<Layer.Success<Whole>>().not.toBeAny()
type Needs = Effect.Services<ReturnType<typeof TypedTopic.open | typeof Client.topic>>
expectTypeOf<Exclude<Needs, Layer.Success<ReturnType<typeof TestBroker.layer>>>>().toBeNever()

declare const authorizer: Layer.Layer<Authorizer, never, Authorizer | "rules">
declare const first: Layer.Layer<never, never, "first">
declare const second: Layer.Layer<never, Error, "second">
const plain = Interceptor.layer({ name: "plain", intercept: () => {} })
const server = Presets.server({ authenticator: Presets.passwords(() => true), authorizer, interceptors: [first, second, plain] })
expectTypeOf<Effect.Services<typeof server>>().toEqualTypeOf<"rules" | "first" | "second">()
const logins = AuthenticatorChain.layer({ providers: [TokenProvider, LdapProvider] })
expectTypeOf<Extract<Layer.Services<typeof logins>, TokenProvider | LdapProvider>>().toEqualTypeOf<TokenProvider | LdapProvider>()
const usual = Presets.server({} as Presets.ServerOptions)
expectTypeOf<Effect.Services<typeof usual>>().toBeNever()
const inline = Presets.server({ interceptors: [Layer.effectDiscard(Effect.void), Layer.provide(first, plain)] })
expectTypeOf<Effect.Services<typeof inline>>().toEqualTypeOf<"first">()
// @ts-expect-error: there is no such option
Presets.server({ authentication: authorizer })
`

const inProject = (project: Project, ...command: ReadonlyArray<string>) =>
  new Tool("env", ["-C", project.folder, "-u", "VITEST", "NO_COLOR=1", ...command])

const runToEnd = async (project: Project, ...args: ReadonlyArray<string>) => {
  const tool = inProject(project, execPath, ...args)
  expect(await tool.exited, `${args.join(" ")}: ${tool.stdout}${tool.stderr}`).toBe(0)
}

/** It gets free ports, through the variables or in its text, and must accept the manual's user. */
const runBroker = async (project: Project, { name }: DocBlock) => {
  const port = await freePort()
  const compiled = readFileSync(join(project.folder, "dist", `${name}.js`), "utf8")
  const own = `"mqtt.ws.enabled": false, "mqtt.tcp.port": ${port}`
  project.write(`dist/${name}.js`, compiled.replace(/(\.port": )\d+/g, (_, key) => `${key}0`).replace('"mqtt.tcp.port": 0', own))
  const others = ["MQTT_WS", "KAFKA_TCP", "AMQP_TCP", "ADMIN_HTTP"].map((listener) => `EFFECTMQ_${listener}_PORT=0`)
  const variables = [`EFFECTMQ_MQTT_TCP_PORT=${port}`, `EFFECTMQ_DATA_DIR=${name}`, "EFFECTMQ_AMQP_HTTP_ENABLED=false", ...others]
  const broker = inProject(project, ...variables, execPath, `dist/${name}.js`)
  const logIn = () =>
    connectAsync(`mqtt://127.0.0.1:${port}`, { username: "alice", password: "sesame", reconnectPeriod: 0 }, false).then(
      (client) => client.endAsync().then(() => "served"),
      (error) => `${name}: ${error} ${broker.stdout}${broker.stderr}`
    )
  try {
    await expect.poll(logIn, { timeout: 60_000, interval: 100 }).toBe("served")
  } finally {
    broker.kill("SIGKILL")
    await broker.exited
  }
}

export const checkManual = async (project: Project): Promise<void> => {
  const blocks = docBlocks()
  for (const { code, name } of blocks) project.write(`${name}.ts`, code)
  for (const [name, code] of importedFiles(blocks)) project.write(name, code)
  project.write("typeChecks.ts", typeChecks)
  const { compilerOptions } = JSON.parse(readFileSync(join(root, "docs", "examples", "tsconfig.json"), "utf8"))
  project.write("tsconfig.json", JSON.stringify({ compilerOptions: { ...compilerOptions, types: ["node", "vitest/globals"] } }))
  await runToEnd(project, ...compiler)

  const isBroker = ({ code }: DocBlock) => code.includes("NodeRuntime.runMain(")
  const isSuite = ({ code }: DocBlock) => /^(suite|it|test|describe)\(/m.test(code)
  const isScript = (block: DocBlock) => /^[^\s/].*\bawait |^await /m.test(block.code) && !isSuite(block)
  const [brokers, scripts, suites] = [blocks.filter(isBroker), blocks.filter(isScript), blocks.filter(isSuite)]
  expect([brokers, scripts, suites].map(({ length }) => length)).not.toContain(0)
  for (const block of brokers) await runBroker(project, block)
  for (const { name } of scripts) await runToEnd(project, `dist/${name}.js`)
  // The simulator's tutorials fail on purpose, so they are only compiled. examples.test.ts runs a simulation from the package.
  for (const { code, name } of suites) if (!code.includes("Presets.simulated(")) project.write(`${name}.test.ts`, code)
  await runToEnd(project, join("node_modules", "vitest", "vitest.mjs"), "run", "--globals", "--testTimeout=60000")
}
