/**
 * Each module that is imported on demand is an entry too, and would separate its imports into hundreds of tiny chunks, which load slowly.
 * The broker is usually loaded before such a module. So its entry can import the whole broker, and then separates nothing.
 */
import { relative, sep } from "node:path"

export const lateModules = {
  name: "late-modules",
  setup: (build) => {
    const resolveDir = build.initialOptions.absWorkingDir
    build.onResolve({ filter: /^(\.|@effectmq\/)/ }, async ({ importer, kind, path, resolveDir: from }) => {
      if (kind !== "dynamic-import" || /^node_modules\b/.test(relative(resolveDir, importer))) return undefined
      const { errors, path: found } = await build.resolve(path, { kind: "import-statement", resolveDir: from })
      return errors.length > 0 ? { errors } : { path: relative(resolveDir, found).replaceAll(sep, "/"), namespace: "late" }
    })
    build.onLoad({ filter: /./, namespace: "late" }, ({ path }) => ({
      contents: `import "./services/server/dist/Server.js"; export * from "./${path}"`,
      resolveDir
    }))
  }
}
