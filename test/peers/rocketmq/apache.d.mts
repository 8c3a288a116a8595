/** What `java` needs to run a program of `java/` with the jars of a peer. It is compiled once. Logs and offsets go below `home`. */
export const javaArguments: (peer: string, program: string, home: string) => Array<string>

/** Writes the files that `AllInOne` reads. `more`: settings of the broker. */
export const configureApache: (
  folder: string,
  ports: Readonly<Record<"nameServer" | "broker" | "replication" | "grpc" | "proxy", number>>,
  more?: Readonly<Record<string, string | number | boolean>>
) => void
