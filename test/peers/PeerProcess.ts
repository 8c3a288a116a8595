/**
 * A real system as a process group with a temporary folder. The caller configures it to listen on loopback only.
 */
import { spawn } from "node:child_process"
import { mkdtempSync, rmSync } from "node:fs"
import { connect } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"

export interface PeerCommand {
  readonly command: string
  readonly args: ReadonlyArray<string>
  readonly env?: Readonly<Record<string, string>>
  /** Polled, with the latest output. A rejection counts as "not yet". */
  readonly isReady: (output: string) => boolean | Promise<boolean>
}

export interface PeerProcess {
  readonly folder: string
  readonly output: () => string
  /** Kills the peer with its children, and removes the folder. */
  readonly stop: () => Promise<void>
}

const startMsMax = 240_000
const outputLengthMax = 64 * 1024

/** Kills the group when the peer ends or the pipe from the test closes, so that even a killed test leaves nothing running. */
const supervisor = '("$@" </dev/null; kill -KILL 0) & read _; kill -KILL 0'

export const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1", () => {
      socket.destroy()
      resolve(true)
    }).on("error", () => resolve(false))
  })

/** `prepare` writes the peer's files into the folder, which is also its working and home directory. */
export const startPeer = async (
  name: string,
  prepare: (folder: string) => PeerCommand | Promise<PeerCommand>
): Promise<PeerProcess> => {
  const folder = mkdtempSync(join(tmpdir(), `effectmq-${name}-`))
  const { command, args, env, isReady } = await prepare(folder)
  const child = spawn("sh", ["-c", supervisor, name, command, ...args], {
    cwd: folder,
    detached: true,
    env: { PATH: process.env.PATH, LANG: "C.UTF-8", HOME: folder, ...env }
  })
  const exited = new Promise((resolve) => child.on("exit", resolve))
  let output = ""
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      output = (output + text).slice(-outputLengthMax)
    })
  }
  const stop = async () => {
    child.stdin.destroy()
    await exited
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  }
  const deadline = performance.now() + startMsMax
  while (
    !(await Promise.resolve(output)
      .then(isReady)
      .catch(() => false))
  ) {
    if (child.signalCode !== null || performance.now() > deadline) {
      await stop()
      throw new Error(`${name} did not start:\n${output}`)
    }
    await sleep(200)
  }
  return { folder, output: () => output, stop }
}
