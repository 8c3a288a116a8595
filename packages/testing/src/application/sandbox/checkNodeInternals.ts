/**
 * Checks the undocumented parts of Node that the sandbox relies on. If a release of Node changes one of them, a run fails with a message that
 * names it, and not with a crash or a hang of the simulated application.
 */
import { createHook } from "node:async_hooks"
import { pbkdf2 } from "node:crypto"
import net from "node:net"
import process from "node:process"
import timers from "node:timers"
import zlib from "node:zlib"

type Fields = Readonly<Record<string, unknown>>

const fieldsOf = (value: unknown): Fields => Object(value)

const hasMethods = (value: unknown, ...names: ReadonlyArray<string>): boolean =>
  names.every((name) => typeof fieldsOf(value)[name] === "function")

/** Also returns the resource of this type that Node has announced to async hooks, and the fields that it had at that moment. */
const announced = <A>(wanted: string, create: () => A) => {
  let found = { resource: fieldsOf({}), initial: fieldsOf({}) }
  const init = (_id: number, type: string, _trigger: number, resource: object) => {
    if (type === wanted) found = { resource: fieldsOf(resource), initial: { ...resource } }
  }
  const hook = createHook({ init }).enable()
  try {
    return { made: create(), ...found }
  } finally {
    hook.disable()
  }
}

const callback = (_argument: string) => {}

const checksByPart: Readonly<Record<string, () => boolean>> = {
  timers: () => {
    const { initial, made, resource } = announced("Timeout", () => timers.setInterval(callback, 7, "argument"))
    timers.clearInterval(made)
    const { _idleTimeout, _onTimeout, _repeat, _timerArgs } = initial
    return _onTimeout === callback && String([_idleTimeout, _repeat, _timerArgs]) === "7,7,argument" && !resource["_onTimeout"]
  },
  immediates: () => {
    const { initial, made, resource } = announced("Immediate", () => timers.setImmediate(callback, "argument"))
    timers.clearImmediate(made)
    return initial["_onImmediate"] === callback && String(initial["_argv"]) === "argument" && !resource["_onImmediate"]
  },
  zlib: () => hasMethods(announced("ZLIB", () => zlib.deflateSync("")).resource, "init", "write", "writeSync"),
  crypto: () => hasMethods(announced("PBKDF2REQUEST", () => pbkdf2("", "", 1, 1, "sha256", () => {})).resource, "run", "ondone"),
  sockets: () => hasMethods(net.Socket.prototype, "_undestroy", "_unrefTimer"),
  servers: () => {
    const server = Object.assign(new net.Server().unref(), {
      _handle: { getsockname: (address: object) => void Object.assign(address, { port: 7 }) }
    })
    const { _connections, _unref } = fieldsOf(server)
    return server.listening && fieldsOf(server.address())["port"] === 7 && _unref === true && _connections === 0
  }
}

const holds = (check: () => boolean): boolean => {
  try {
    return check()
  } catch {
    return false
  }
}

export const unsupportedNode = (part: string): string =>
  `the simulator cannot run applications on Node ${process.versions.node}, because the internals of its ${part} have changed. ` +
  "Use a version of Node that docs/reference/platforms.md lists, or upgrade EffectMQ"

/** Returns the message for a Node that the sandbox does not fit. */
export const checkNodeInternals = (): string | undefined => {
  const changed = Object.keys(checksByPart).filter((part) => !holds(checksByPart[part]))
  return changed.length === 0 ? undefined : unsupportedNode(changed.join(" and "))
}
