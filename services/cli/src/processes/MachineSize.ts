/**
 * The cores and the memory that this process may use, for `--processes auto`. Both obey the limits of a container.
 */
import { availableParallelism } from "node:os"
import type { MachineSize } from "@effectmq/server/processes/ProcessPart"
import { machineBytes } from "@effectmq/runtime/memory/machineBytes"

export const machineSize = (): MachineSize => ({ cores: availableParallelism(), memoryBytes: machineBytes() })
