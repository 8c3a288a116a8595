/**
 * Load this module before all others, so that every library takes its random numbers from the seed of a simulation. Jest needs it in
 * `setupFiles`. With other runners, it is enough to import the simulator before the code under test.
 */
import { forwardRandomFunctions } from "./world/randomFunctions.js"

forwardRandomFunctions()
