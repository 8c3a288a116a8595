/**
 * Writes and reads the reports on one link for generations. Every node reports to every other one every few seconds, and usually only the two
 * generation numbers have changed. Such a report is sent as a `GenerationAdvance`, from which the receiver rebuilds it, if the receiver has announced that it can.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import { type Generation, GenerationAdvance, GenerationReport, generationReportBytesMax } from "@effectmq/schemas/rpc/Generations"
import * as Schema from "effect/Schema"

const decodeReport = Schema.decodeUnknownSync(Schema.fromJsonString(GenerationReport))

const arrayStart = 0x5b

const renumbered = (generation: Generation | undefined, number: number): Generation | undefined =>
  generation && { ...generation, number }

const advanced = (report: GenerationReport, [own, yours]: GenerationAdvance): GenerationReport => ({
  ...report,
  own: renumbered(report.own, own),
  yours: renumbered(report.yours, yours)
})

export class ReportCodec {
  /** The last report that was sent, without its numbers. */
  private sent: string | undefined
  private received: GenerationReport | undefined

  encode(report: GenerationReport): Buffer {
    const before = this.sent
    this.sent = JSON.stringify(advanced(report, [0, 0]))
    const advance: GenerationAdvance = [report.own?.number ?? 0, report.yours?.number ?? 0]
    const isShort = this.sent === before && this.received?.readsAdvances === true
    return Buffer.from(JSON.stringify(isShort ? advance : { ...report, readsAdvances: true }))
  }

  /** Returns undefined if the frame cannot be read. */
  decode(frame: Uint8Array): GenerationReport | undefined {
    if (frame.length > generationReportBytesMax) return undefined
    try {
      this.received =
        frame[0] === arrayStart
          ? this.received && advanced(this.received, parseChecked(GenerationAdvance, frame))
          : decodeReport(Buffer.from(frame).toString())
      return this.received
    } catch {
      return undefined
    }
  }
}
