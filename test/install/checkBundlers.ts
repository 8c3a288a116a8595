/**
 * Checks what docs/how-to/embedding.md promises to programs that are bundled, or that use CommonJS.
 */
import { cpSync } from "node:fs"
import { join } from "node:path"
import { execPath } from "node:process"
import { build } from "esbuild"
import { expect, onTestFinished } from "vitest"
import { Tool } from "../support/Tool.js"
import { compiler, Project, root } from "./Project.js"

export const bundlerPackages = ["webpack@5.114.5"]

/** The message arrives only through the rewrite rule, whose lazy repetition needs the libraries for patterns. The directory needs SQLite. */
const program = `import { startBroker } from "effectmq/broker"
const main = async () => {
  const rewrite = [{ action: "publish", source: "x/#", regex: "^x/(.+?)$", dest: "y/$1" }]
  const [, , directory] = process.argv
  for (const options of [{ listen: { "mqtt.tcp": 0 } }, { listen: { "kafka.tcp": 0, "amqp.tcp": 0 }, directory }]) {
    const broker = await startBroker({ ...options, settings: { "mqtt.rewrite": rewrite } })
    const lamps = await broker.subscribe("y/lamp")
    await broker.publish("x/lamp", "on")
    await broker.stop()
    for await (const { payload } of lamps) console.log(payload.toString())
  }
}
void main()
`

const runWebpack = `import webpack from "webpack"
const [context] = process.argv.slice(2)
webpack({ context, entry: "./program.mjs", target: "node", output: { path: context, filename: "webpack.cjs" }, mode: "none" }, (error, stats) =>
  process.stdout.write(error ? String(error) : stats.toString("errors-warnings"))
)
`

/** `project` has the package and `bundlerPackages`. */
export const checkBundlers = async (project: Project): Promise<void> => {
  const at = (name: string) => join(project.folder, name)
  project.write("program.mjs", program)
  project.write("program.cts", program)
  project.write("runWebpack.mjs", runWebpack)
  const common = { bundle: true, platform: "node", logLevel: "silent" } as const
  for (const [name, format] of [["esbuild.cjs", "cjs"] as const, ["esbuild.mjs", "esm"] as const])
    expect((await build({ ...common, entryPoints: [at("program.mjs")], format, outfile: at(name) })).warnings).toEqual([])
  expect(await Tool.run(execPath, [at("runWebpack.mjs"), project.folder])).toBe("webpack compiled successfully")

  const typeRoots = [join(root, "node_modules", "@types")]
  const compilerOptions = { strict: true, module: "node16", types: ["node"], typeRoots, skipLibCheck: false }
  project.write("tsconfig.commonjs.json", JSON.stringify({ compilerOptions, files: ["program.cts"] }))
  await Tool.run(execPath, [...compiler, "-p", at("tsconfig.commonjs.json")])

  for (const name of ["program.cjs", "esbuild.cjs", "esbuild.mjs", "webpack.cjs"])
    expect(await Tool.run(execPath, [at(name), at(`data-of-${name}`)]), name).toBe("on\non\n")

  // Without the package beside it, a bundle still runs a broker in memory.
  const elsewhere = new Project()
  onTestFinished(() => elsewhere.remove())
  cpSync(at("esbuild.cjs"), join(elsewhere.folder, "alone.cjs"))
  expect(await Tool.run(execPath, [join(elsewhere.folder, "alone.cjs")])).toBe("on\non\n")
}
