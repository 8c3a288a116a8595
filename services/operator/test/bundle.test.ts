/**
 * The image runs the operator from a bundle, which only its Dockerfile builds. This test runs that step without an image.
 */
import { execSync, spawnSync } from "node:child_process"
import { mkdtempSync, readFileSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"

it("starts from the bundle that the Dockerfile builds", { timeout: 60_000 }, () => {
  const folder = mkdtempSync(join(tmpdir(), "effectmq-operator-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const [step = ""] = /npx esbuild (.*\\\n)*.*/.exec(readFileSync(join(import.meta.dirname, "../Dockerfile"), "utf8")) ?? []
  execSync(step.replace("/opt/effectmq", folder), { cwd: join(import.meta.dirname, "../../.."), stdio: "pipe" })
  const { stderr, stdout } = spawnSync(process.execPath, [join(folder, "operator.mjs")], { encoding: "utf8", env: {} })
  expect(stdout + stderr).toContain("KUBERNETES_SERVICE_HOST")
})
