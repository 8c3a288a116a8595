/**
 * The table of docs/how-to/sizing.md: a million connections in ten processes, from what one more connection was measured to cost.
 */
import { number } from "../report.mjs"

const each = 100_000
const gib = 2 ** 30

/** `tcp` and `tls`: `{ connections, bytes, baseBytes, connectSeconds, pingSeconds }`, the last four for one connection or one process. */
export const millionLines = (tcp, tls) => {
  const ofProcess = ({ baseBytes, bytes }) => baseBytes + each * bytes
  const row = (name, cell) => `| ${name} | ${cell(tcp)} | ${cell(tls)} |`
  return [
    "| | TCP | TLS |",
    "| --- | --- | --- |",
    row("measured: connections, processes", ({ connections, processes }) => `${number(connections)} in ${processes}`),
    row("measured: memory of a process without clients", ({ baseBytes }) => `${number(baseBytes / 2 ** 20)} MiB`),
    row("measured: memory of one more connection", ({ bytes }) => `${number(bytes / 1024)} KiB`),
    row("measured: processor time of a connect", ({ connectSeconds }) => `${number(connectSeconds * 1000)} ms`),
    row("*extrapolated:* a process with 100,000", (one) => `${number(ofProcess(one) / gib)} GiB`),
    row("*extrapolated:* a million in ten processes", (one) => `${number((10 * ofProcess(one)) / gib)} GiB`),
    row("*extrapolated:* request for each pod, twice its process", (one) => `${Math.ceil((4 * ofProcess(one)) / gib) / 2} GiB`),
    row(
      "*extrapolated:* keep-alives of 100,000, one a minute each",
      ({ pingSeconds }) => `${number((100 * each * pingSeconds) / 60)}% of a core`
    ),
    row("*extrapolated:* 100,000 connect again", ({ connectSeconds }) => `${number(each * connectSeconds)} s of a core`)
  ]
}
