/** The status board builds the mirrors' plans, because the overview needs the same reports (mirror/plan/status-plans.ts). */
import { defineSection } from "../../collector.ts"
import { section as view } from "./view.ts"

export const section = defineSection(view, { collect: ({ mirrorPlans }) => ({ mirrors: mirrorPlans }) })
