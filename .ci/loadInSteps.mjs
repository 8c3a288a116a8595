/**
 * Node compiles and runs all static imports of a module in a few turns of its event loop, and for the broker these take hundreds of
 * milliseconds. This step replaces an entry of the bundle by a module that imports the entry's chunks one after the other.
 * A chunk takes one turn, so the large chunks are also cut into smaller ones.
 */
import { readFileSync, writeFileSync } from "node:fs"
import { basename, join, relative, sep } from "node:path"

/**
 * esbuild puts the modules that the same entries reach into one chunk. An extra entry for each of these modules therefore separates the
 * module and its imports from the rest of its chunk. services/cli/test/bundle.test.ts fails when a chunk needs another cut.
 */
const cuts = [
  "node_modules/effect/dist/esm/Clock.js",
  "node_modules/effect/dist/esm/Scope.js",
  "packages/admin/dist/AdminApi.js",
  "packages/amqp/dist/AmqpServer.js",
  "packages/amqp/dist/Queues.js",
  "packages/amqp/dist/VirtualHosts.js",
  "packages/amqp/dist/internal/NodeHosts.js",
  "packages/amqp/dist/queue/Deaths.js",
  "packages/kafka/dist/KafkaServer.js",
  "packages/kafka/dist/apis/DescribeConfigs.js",
  "packages/kafka/dist/apis/Produce.js",
  "packages/kafka/dist/internal/groups/core/ModernGroup.js",
  "packages/messaging/dist/TenantSpace.js",
  "packages/messaging/dist/bound/Streams.js",
  "packages/mqtt/dist/codec/PacketParser.js",
  "packages/storage/dist/MemoryEngine.js",
  "schemas/dist/metadata/MetadataCodec.js",
  "services/server/dist/Server.js"
]

/** Nothing imports the files of these entries, so they can be deleted. */
export const cutEntries = cuts.map((path, at) => ({ in: `cut:${path}`, out: `cut-${at}` }))

/** An entry imports its module without using it. The module itself as an entry would keep all its exports in the bundle. */
export const cutModules = {
  name: "cut-modules",
  setup: (build) => {
    build.onResolve({ filter: /^cut:/ }, ({ path }) => ({ path: path.slice("cut:".length), namespace: "cut" }))
    build.onLoad({ filter: /./, namespace: "cut" }, ({ path }) => ({
      contents: `import "./${path}"`,
      resolveDir: build.initialOptions.absWorkingDir
    }))
  }
}

/**
 * Each module that is imported on demand is an entry too, and would separate its imports into hundreds of tiny chunks, which load slowly.
 * The broker is usually loaded before such a module. So its entry can import the whole broker, and then separates nothing.
 * The few commands that also use one, such as a backup to S3, start more slowly for that.
 */
export const lateModules = {
  name: "late-modules",
  setup: (build) => {
    const resolveDir = build.initialOptions.absWorkingDir
    build.onResolve({ filter: /^(\.|@effectmq\/)/ }, async ({ importer, kind, path, resolveDir: from }) => {
      if (kind !== "dynamic-import" || /^(services.cli|node_modules)\b/.test(relative(resolveDir, importer))) return undefined
      const { errors, path: found } = await build.resolve(path, { kind: "import-statement", resolveDir: from })
      return errors.length > 0 ? { errors } : { path: relative(resolveDir, found).replaceAll(sep, "/"), namespace: "late" }
    })
    build.onLoad({ filter: /./, namespace: "late" }, ({ path }) => ({
      contents: `import "./services/server/dist/Server.js"; export * from "./${path}"`,
      resolveDir
    }))
  }
}

/** Returns the chunks in the order in which Node would run them. The chunks of esbuild form no circles. */
const chunksOf = (outputs, path, found = new Set()) => {
  for (const { external, kind, path: chunk } of outputs[path].imports) {
    if (external || kind !== "import-statement" || found.has(chunk)) continue
    chunksOf(outputs, chunk, found).add(chunk)
  }
  return found
}

/** `entryPoint` is the compiled file, relative to `root`, that the bundle's entry was made from. */
export const loadInSteps = (root, { outputs }, entryPoint) => {
  const path = Object.keys(outputs).find((one) => outputs[one].entryPoint === entryPoint)
  const body = path.replace(/\.js$/, ".body.js")
  const specifierOf = (one) => `./${basename(one)}`
  // These chunks have run by then, and Node would resolve each of them again. The empty lines keep the source map right.
  writeFileSync(join(root, body), readFileSync(join(root, path), "utf8").replace(/^import "\.\/chunk-\w+\.js";$/gm, ""))
  const lines = [
    `for (const chunk of ${JSON.stringify(Array.from(chunksOf(outputs, path), specifierOf))}) {`,
    "  await import(chunk)",
    "  await new Promise((resolve) => setImmediate(resolve))",
    "}",
    `export const { ${outputs[path].exports.join(", ")} } = await import("${specifierOf(body)}")`
  ]
  writeFileSync(join(root, path), `${lines.join("\n")}\n`)
}
