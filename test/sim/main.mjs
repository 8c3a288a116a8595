/**
 * Bundles the simulations from their TypeScript sources and runs them; Main.ts says what can be asked for.
 */
import { bundleSimulation } from "./bundle.mjs"

const { lead } = await import(await bundleSimulation())
await lead(await bundleSimulation("worker", "test/sim/Worker.ts"))
