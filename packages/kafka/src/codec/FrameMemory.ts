/**
 * The memory of large requests. Storage uses the same for what it encrypts.
 */
export { asLent, leaveFrame, lendRecords, takeFrame, trimFrames } from "@effectmq/storage/batches/FrameMemory"
