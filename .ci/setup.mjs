/**
 * Makes a clone ready: installs npm packages when the lock file says so, compiles and bundles what changed, and with `--test-tools`
 * installs the Debian packages some tests use. Quiet and quick when there is nothing to do.
 *
 * `npm start` and `npm test` run it first. The Debian packages and the build do not depend on each other, so they overlap.
 */
import "../services/cli/bin/requireNode.js"
import { existsSync } from "node:fs"
import { join } from "node:path"
import { bundle } from "./bundle.mjs"
import { buildDashboard } from "./dashboard.mjs"
import { compile, installPackages, linkFolder, root, say, start } from "./dependencies.mjs"
import { supportedPaths, workspaceOf } from "./supportedModules.mjs"

/**
 * In a clone, `node_modules/effectmq` is the workspace of the command line. These links give it the libraries, as the installed package has them,
 * so that tests can run the manual's code in a folder that borrows the clone's `node_modules`.
 */
const linkLibraries = () => {
  for (const library of new Set(supportedPaths.map((path) => path.split("/")[0]))) {
    const link = join(root, "services", "cli", "dist", library)
    if (!existsSync(link)) linkFolder(join(root, workspaceOf(library), "dist"), link)
  }
}

/** The command line runs without it too, only slower to start. */
const bundleCommandLine = () =>
  bundle().catch((error) => say(`the command line could not be bundled and will start slowly: ${error.message}`))

/** The broker serves without it, only no page. */
const buildPage = () => buildDashboard().catch((error) => say(`the dashboard could not be built: ${error.message}`))

const build = async () => {
  if (!(await compile())) {
    say("the build failed")
    process.exitCode = 1
    return
  }
  linkLibraries()
  await buildPage()
  await bundleCommandLine()
}

const testTools = process.argv.includes("--test-tools") && start(process.execPath, [join(root, ".ci", "testTools.mjs")])
installPackages()
// `checks.mjs` checks the sources on the core that the build leaves idle.
if (process.connected) process.send("installed")
await Promise.all([build(), testTools])
