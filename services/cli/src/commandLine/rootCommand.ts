/**
 * The command `effectmq` with the given subcommands.
 */
import * as Command from "effect/cli/Command"

export const rootCommand = <Given extends ReadonlyArray<Command.Command.SubcommandEntry>>(subcommands: Given) =>
  Command.make("effectmq").pipe(
    Command.withDescription("run and administer the EffectMQ message broker"),
    Command.withSubcommands(subcommands)
  )
