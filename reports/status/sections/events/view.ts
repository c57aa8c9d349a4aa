/** The recent changes of the cluster, as the responding agent has observed them [pure]. */
import { agoText } from "#core/model/text/formatting.ts"
import { type Cell } from "../../cell.ts"
import { facts, inTerminal, note, onPage, type SectionView, table } from "../../view.ts"

export interface EventsFields {
  readonly events: {
    /** The time at which the agent started to observe. It knows nothing about earlier events. */
    readonly since: string
    /** The newest events of each kind, newest first. */
    readonly shown: ReadonlyArray<ClusterEvent>
  }
}

export interface ClusterEvent {
  readonly time: string
  readonly kind: "agent" | "sequencer" | "region" | "bucket" | "database" | "topic" | "snapshot" | "drill" | "format"
  readonly level: "info" | "warning"
  readonly text: string
}

const TERMINAL_ROWS = 5

export const section: SectionView<EventsFields> = {
  title: "Recent events",
  position: 40,
  view: ({ events, state, time, answeredBy }) => {
    const ago = (event: ClusterEvent): string => `${agoText(event.time, time)} ago`
    const newest = events.shown.slice(0, TERMINAL_ROWS).map((event) => [ago(event), textCell(event)] as const)
    const period = `since it started ${agoText(events.since, time)} ago`
    return [
      onPage(
        table(events.shown, {
          nameOf: (event) => `${event.time} ${event.text}`,
          columns: [
            { head: "event", kind: "sentence", cell: textCell },
            { head: "when", kind: "number", cell: (event) => ({ text: ago(event), tone: "quiet", hint: event.time }) }
          ]
        })
      ),
      ...(newest.length === 0 ? [onPage(note(undefined, `Agent ${answeredBy} has observed no event ${period}.`))] : []),
      // In a terminal, the events are worth their space only if they may explain a problem.
      ...(newest.length > 0 && state !== "healthy" ? [inTerminal(facts("recent events", newest))] : [])
    ]
  }
}

const textCell = ({ text, level }: ClusterEvent): Cell => ({ text, tone: level === "warning" ? "warning" : undefined })
