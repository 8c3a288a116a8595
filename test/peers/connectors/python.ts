/**
 * Python with Confluent's client and DuckDB.
 */
import { execFile } from "node:child_process"
import { join } from "node:path"
import { promisify } from "node:util"
import { installed, pythonPath } from "../installs.mjs"

export const python = async (program: string, cwd: string): Promise<string> => {
  const env = { ...process.env, PYTHONPATH: join(installed("registry-python"), "python") }
  return (await promisify(execFile)(pythonPath(), ["-c", program], { cwd, env })).stdout.trim()
}
