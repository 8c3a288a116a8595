import type { ChildProcessWithoutNullStreams } from "node:child_process"

export interface Child extends ChildProcessWithoutNullStreams {
  readonly pid: number
  readonly output: string
  readonly errors: string
  /** The exit code, the signal, or the reason why the program could not start. */
  readonly ended: Promise<number | string>
}

export declare const start: (core: number | undefined, command: string, args: ReadonlyArray<string>) => Child
export declare const stop: (child: Child, signal?: NodeJS.Signals) => Promise<void>
export declare const freePort: () => Promise<number>
export declare const untilAccepts: (child: Child, port: number) => Promise<void>
