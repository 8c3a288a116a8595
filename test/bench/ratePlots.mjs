/**
 * Plots the rates in the tables of docs/benchmarks.md, which are the stored results of `npm run bench -- protocols --write`.
 * Each case has its own scale, because only the figures within a row can be compared.
 */
import { sectionOf } from "./report.mjs"

const page = new URL("../../docs/benchmarks.md", import.meta.url)
const [width, barLeft, barWidthMax, lineHeight] = [480, 96, 300, 18]

export const plotFileOf = (section) => new URL(`plots/${section}.svg`, page)

const figurePattern = /^([\d,.]+) \(([\d,.]+) to ([\d,.]+)\)$/

const casesOf = (section) => {
  const lines = sectionOf(page, section).body.match(/^\|.*/gm)
  const [columns, , ...rows] = lines.map((line) => line.slice(2, -2).split(" | "))
  const barOf = (cell, at) => {
    const figures = figurePattern.exec(cell)?.slice(1)
    if (figures === undefined) return []
    const [median, least, most] = figures.map((figure) => Number(figure.replaceAll(",", "")))
    return [{ broker: columns[at], label: figures[0], median, least, most }]
  }
  return rows
    .filter(([, unit]) => /\/s$|per second/.test(unit))
    .map((cells) => ({ title: `${cells[0].replaceAll("`", "")} (${cells[1]})`, bars: cells.flatMap(barOf) }))
}

export const ratePlotOf = (section) => {
  const shapes = []
  let y = 0
  for (const { bars, title } of casesOf(section)) {
    y += lineHeight + 8
    shapes.push(`<text x="8" y="${y}">${title}</text>`)
    const x = (value) => Math.round(barLeft + (barWidthMax * value) / Math.max(...bars.map(({ most }) => most)))
    for (const { broker, label, least, median, most } of bars) {
      y += lineHeight
      shapes.push(
        `<text x="${barLeft - 6}" y="${y}" text-anchor="end" fill="#555">${broker}</text>`,
        `<path d="M${barLeft} ${y - 4}H${x(median)}" stroke-width="14" stroke="${broker === "EffectMQ" ? "#6aa5e6" : "#c4c4c4"}"/>`,
        `<path d="M${x(least)} ${y - 7}v6m0 -3H${x(most)}m0 -3v6" stroke="#222"/>`,
        `<text x="${x(most) + 6}" y="${y}">${label}</text>`
      )
    }
  }
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" viewBox="0 0 ${width} ${y + 40}" font-family="sans-serif" font-size="11">
<title>The rates of EffectMQ and its peers</title>
<rect width="100%" height="100%" fill="#fff"/>
${shapes.join("\n")}
<text x="8" y="${y + 28}" fill="#555">Median and range of the runs. Longer is better. Each case has its own scale.</text>
</svg>
`
}
