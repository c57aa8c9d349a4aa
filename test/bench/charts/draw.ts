/** Redraws the charts in docs/images from the tables of docs/benchmarks.md: `node test/bench/charts/draw.ts`. */
import { saveCharts } from "./charts.ts"

saveCharts()
