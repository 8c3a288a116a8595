/**
 * Whether the other end of a loopback connection belongs to the account that runs this process, or to root, who can become any account.
 *
 * TCP carries no credentials, so the system's table of sockets is searched for the client's end.
 */
import { closeSync, existsSync, openSync, readSync } from "node:fs"
import type { Socket } from "node:net"
import { endianness } from "node:os"
import process from "node:process"
import { finishInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { clientAddress } from "./ClientAddress.js"

/** `gone` means that the client has closed its end. */
export type ClientAccount = "own" | "other" | "gone"

interface End {
  readonly address: string
  readonly port: number
}

interface Ends {
  readonly client: End
  readonly server: End
}

/** A table that changes while it is read can skip a row. */
const searchesMax = 3
const commandMsMax = 10_000

const accountOfUid = (uid: number): ClientAccount => (uid === 0 || uid === process.geteuid?.() ? "own" : "other")

/** The ways in which Linux writes an end: an IPv4 address is in the table of IPv6 if the client uses an IPv6 socket. */
const linuxSpellingsOf = ({ address, port }: End): ReadonlyArray<string> => {
  const ipv4 = address.split(".").map(Number)
  const forms = address === "::1" ? [[...Buffer.alloc(15), 1]] : [ipv4, [...Buffer.alloc(10), 255, 255, ...ipv4]]
  return forms.map((form) => {
    const bytes = endianness() === "LE" ? Buffer.from(form).swap32() : Buffer.from(form)
    return `${bytes.toString("hex")}:${port.toString(16).padStart(4, "0")}`.toUpperCase()
  })
}

/** The kernel returns one page for each read, so asynchronous reads of a long table would take thousands of turns of the event loop. */
function* searchLinuxTables({ client, server }: Ends): Generator<void, ClientAccount | undefined> {
  const [sources, targets] = [linuxSpellingsOf(client), linuxSpellingsOf(server)]
  const page = Buffer.alloc(4096)
  for (const table of ["/proc/self/net/tcp", "/proc/self/net/tcp6"].filter(existsSync)) {
    const descriptor = openSync(table, "r")
    try {
      let rest = ""
      for (let length = readSync(descriptor, page); length > 0; length = readSync(descriptor, page)) {
        const rows = (rest + page.toString("latin1", 0, length)).split("\n")
        rest = rows.pop() ?? ""
        for (const row of rows.filter((one) => sources.some((source) => one.includes(source)))) {
          const [, source = "", target = "", , , , , uid, , inode] = row.trim().split(/ +/)
          if (!sources.includes(source) || !targets.includes(target)) continue
          // A socket that its program has closed has no inode, and is listed as root's.
          return inode === "0" ? "gone" : accountOfUid(Number(uid))
        }
        yield
      }
    } finally {
      closeSync(descriptor)
    }
  }
  return undefined
}

const onLinux = async (ends: Ends): Promise<ClientAccount> => {
  for (let count = 0; count < searchesMax; count++) {
    const account = await finishInSteps("network.socket-owner", searchLinuxTables(ends))
    if (account !== undefined) return account
  }
  return "gone"
}

const linesOf = async (command: string, ...parameters: ReadonlyArray<string>): Promise<ReadonlyArray<string>> => {
  const { execFile } = await import("node:child_process")
  const options = { timeout: commandMsMax, windowsHide: true, maxBuffer: 64 * 1024 * 1024 }
  return new Promise((resolve) => execFile(command, parameters, options, (_, output) => resolve(output.split(/\r?\n/))))
}

const textOf = ({ address, port }: End): string => `${address.includes(":") ? `[${address}]` : address}:${port}`

const onWindows = async ({ client, server }: Ends): Promise<ClientAccount> => {
  const rows = (await linesOf("netstat", "-no")).map((line) => line.trim().split(/ +/))
  const pid = rows.find(([, source, target]) => source === textOf(client) && target === textOf(server))?.at(-1)
  if (pid === undefined) return "gone"
  const { USERDOMAIN: domain, USERNAME: name } = process.env
  const own = await linesOf("tasklist", "/nh", "/fo", "csv", "/fi", `PID eq ${pid}`, "/fi", `USERNAME eq ${domain}\\${name}`)
  return own.some((line) => line.includes(`,"${pid}",`)) ? "own" : "other"
}

const withLsof = async ({ client, server }: Ends): Promise<ClientAccount> => {
  const lines = await linesOf("lsof", "-nP", "-Fn", "-a", `-u0,${process.geteuid?.()}`, `-iTCP:${client.port}`)
  return lines.includes(`n${textOf(client)}->${textOf(server)}`) ? "own" : "other"
}

const search = process.platform === "linux" ? onLinux : process.platform === "win32" ? onWindows : withLsof

type AcceptedEnds = {
  readonly [Name in "localAddress" | "localPort" | "remoteAddress" | "remotePort"]?: Socket[Name] | undefined
}

/** `accepted` is a connection from a loopback address. It rejects if the table cannot be read. */
export const clientAccountOf = async (accepted: AcceptedEnds): Promise<ClientAccount> => {
  const { localAddress, localPort, remoteAddress, remotePort } = accepted
  if (localPort === undefined || remotePort === undefined) return "gone"
  const client = { address: clientAddress(remoteAddress), port: remotePort }
  return search({ client, server: { address: clientAddress(localAddress), port: localPort } })
}

const answersBySocket = new WeakMap<Socket, Promise<boolean>>()

/** Asks the system once for each socket. Once a connection has ended, another program may have its ports, so the answer is then false. */
export const isOwnAccount = (socket: Socket): Promise<boolean> =>
  answersBySocket.getOrInsertComputed(socket, async () => (await clientAccountOf(socket)) === "own" && !socket.destroyed)
