/** The regions of the benchmarks. They are as far apart as the regions of `meridian playground --realistic`. */
import { wanOf } from "#backends/emulation/wan.ts"

export const WAN = wanOf(["home", "west", "eu"], "home")
