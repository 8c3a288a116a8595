import type { Duplex } from "node:stream"

export declare const dialQuic: (port: number) => Duplex
