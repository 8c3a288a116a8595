/**
 * The state of a node in a word or two, as `effectmq cluster status` and the dashboard show it.
 */
import type { ClusterNode, NodeStanding } from "./Cluster.js"

const words: { readonly [Standing in NodeStanding]: string } = {
  alive: "alive",
  starting: "starting",
  joining: "joining",
  takenOut: "taken out",
  noSpace: "no space",
  fault: "fault"
}

/** Why the node does not work as it should. Its own report comes before the view of the others. */
export const troubleOf = ({ fenced, probation, report }: ClusterNode): string | undefined => {
  const standing = report?.standing ?? "alive"
  if (standing !== "alive") return words[standing]
  if (fenced) return "fenced"
  if (report === undefined) return "no answer"
  return probation === undefined ? undefined : "probation"
}

/** A removal begins with a drain, which says nothing about a node that has left. */
export const nodeStateOf = (node: ClusterNode): string =>
  [troubleOf(node), node.report?.standing !== "takenOut" && node.drain].filter(Boolean).join(", ") || words.alive
