/**
 * All pages of `--help`, by the words of their command. The bundle stores them, so that it can print one without loading the commands.
 */
import { type CommandInfo, commandTree } from "./commandLine/CommandTree.js"
import { commands } from "./Effectmq.js"
import * as Help from "./commandLine/Help.js"
import { rootCommand } from "./commandLine/rootCommand.js"

const pagesOf = (command: CommandInfo): ReadonlyArray<readonly [words: string, page: string]> => [
  [command.path.join(" "), Help.page(command)],
  ...command.subcommands.flatMap(pagesOf)
]

export const helpPages = pagesOf(commandTree(rootCommand(commands)))
