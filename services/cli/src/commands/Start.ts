/**
 * `effectmq start`: runs a broker until it is told to stop, in this process or in several.
 */
import * as Command from "effect/cli/Command"
import * as Flag from "effect/cli/Flag"
import * as FileSystem from "effect/FileSystem"
import type { RunOptions } from "@effectmq/server/Main"
import type { Retirement } from "@effectmq/server/processes/OtherProcesses"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { failed, usage } from "../CliFailure.js"
import { awaitKilledOwner } from "../processes/awaitKilledOwner.js"
import * as Flags from "../options/Flags.js"
import { isLocalNode } from "../processes/LocalNodes.js"
import { machineSize } from "../processes/MachineSize.js"
import { canReusePorts, claimPort } from "../processes/PortClaims.js"
import { allRestored } from "../processes/ProcessMessages.js"
import { ownPart, runProcesses } from "../processes/ServerProcesses.js"
import { loadParts, loadSettings, settingsOptions } from "../options/SettingsOptions.js"

const processes = Flags.text("processes", "number of processes, or auto for one per core; they serve clients together").pipe(
  Flag.withDefault("1")
)

const roles = Flags.optionalText(
  "roles",
  "comma-separated list of meta, journal and broker; short for --set node.roles=ROLES; default: all three"
)

const asFailure = ({ message }: { readonly message: string }) => failed(message)

const processFolders = Effect.promise(() => import("@effectmq/server/retirement/processFolders"))

export const start = Command.make("start", { ...settingsOptions, processes, roles }, (given) =>
  Effect.gen(function* () {
    const options = { ...given, set: [...Option.toArray(given.roles).map((names) => `node.roles=${names}`), ...given.set] }
    const settings = yield* loadSettings(options)
    const { automaticProcesses, isRetiring, processesIn, processesMax, retiredFolder, settingsOfPart } = yield* Effect.promise(
      () => import("@effectmq/server/processes/ProcessPart")
    )
    const dataDir = settings.settings["data.dir"]
    const part = ownPart()
    if (part === undefined) {
      const files = yield* FileSystem.FileSystem
      const inDataDir = yield* Effect.orElseSucceed(files.readDirectory(dataDir), (): Array<string> => [])
      const count =
        options.processes === "auto" ? automaticProcesses(settings.settings, machineSize(), inDataDir) : Number(options.processes)
      if (!Number.isInteger(count) || count < 1 || count > processesMax)
        return yield* Effect.fail(usage(`--processes must be a number from 1 to ${processesMax}, or auto`))
      if (inDataDir.includes(retiredFolder)) yield* (yield* processFolders).deleteRetiredFolder(dataDir)
      if (Math.max(count, processesIn(inDataDir)) > 1) {
        const { planProcesses } = yield* Effect.promise(() => import("@effectmq/server/retirement/planProcesses"))
        const plan = yield* Effect.mapError(planProcesses(settings.settings, count, processesIn(inDataDir)), asFailure)
        const { hasFolder } = yield* processFolders
        const stopTimeoutMs = settings.settings["cluster.stopTimeoutSeconds"] * 1000
        return yield* runProcesses(plan, (index) => hasFolder(dataDir, index), stopTimeoutMs)
      }
    }
    const { run } = yield* Effect.promise(() => import("@effectmq/server/Main"))
    const ownOf = (resolved: typeof settings) => (part === undefined ? resolved : settingsOfPart(resolved, part))
    yield* awaitKilledOwner(ownOf(settings).settings["data.dir"])
    const readAgain = Effect.provide(Effect.map(loadSettings(options), ownOf), yield* Effect.context<FileSystem.FileSystem>())
    const parts = (yield* loadParts(options))?.options
    const own = parts && (yield* Effect.promise(() => import("@effectmq/server/presets/parts"))).runOptionsOf(parts)
    const { StartsWithAllNodes } = yield* Effect.promise(() => import("@effectmq/server/cluster/PartsCheck"))
    const serve = (more: RunOptions) =>
      Effect.provideService(run(ownOf(settings), { readAgain, ...own, ...more }), StartsWithAllNodes, isLocalNode())
    if (part === undefined) return yield* Effect.mapError(serve({}), asFailure)
    const { protocolsOfProcess } = yield* Effect.promise(() => import("@effectmq/server/presets/ProcessProtocols"))
    const { provideProcessChannel } = yield* Effect.promise(() => import("@effectmq/server/processes/ProcessChannels"))
    const running = serve({
      isQuiet: part.index > 1,
      protocols: protocolsOfProcess(part, parts?.protocols),
      reservedPorts: part.reservedPorts ?? []
    }).pipe(provideProcessChannel(part, ownOf(settings).settings["node.id"]))
    const { OtherProcesses } = yield* Effect.promise(() => import("@effectmq/server/processes/OtherProcesses"))
    const { processCounter, runUntilRetired } = yield* processFolders
    const runWith = (retirement?: Retirement) =>
      Effect.provideService(running, OtherProcesses, {
        count: processCounter(dataDir, part),
        retirement,
        restored: allRestored,
        claimPort: canReusePorts ? claimPort : undefined
      })
    return yield* Effect.mapError(
      isRetiring(part) ? runUntilRetired(settings.settings, part.index, runWith) : runWith(),
      asFailure
    )
  })
).pipe(Command.withDescription("run a broker"))
