/**
 * Copy-on-write captures of the topics and partitions in a log state [pure].
 *
 * A checkpoint needs every partition as it was at one seq, but copying 100,000 partitions at once would block the thread
 * for too long. Opening a capture therefore copies nothing. A topic or partition is copied when the checkpoint reaches
 * it, or just before its first change, whichever comes first.
 *
 * Invariant: every method that changes a topic or a partition calls `beforeChange` first.
 */

/** A part of the log state. `image` returns a copy that later changes do not affect. */
export interface Part<Image> {
  image(): Image
}

export interface Capture {
  /** Returns the part as it was when the capture was opened. Each part can be taken only once. */
  readonly take: <Image>(part: Part<Image>) => Image
  /** Releases the copies. A capture that stays open eventually holds a copy of every partition. */
  readonly close: () => void
}

export class Captures {
  /** The copies of each open capture. An undefined value marks a part that has been taken. */
  private readonly all = new Set<Map<Part<unknown>, unknown>>()

  get openCount(): number {
    return this.all.size
  }

  beforeChange(part: Part<unknown>): void {
    if (this.all.size === 0) return
    for (const images of this.all) if (!images.has(part)) images.set(part, part.image())
  }

  open(): Capture {
    const images = new Map<Part<unknown>, unknown>()
    this.all.add(images)
    return {
      take: <Image>(part: Part<Image>): Image => {
        const image = (images.get(part) as Image | undefined) ?? part.image()
        images.set(part, undefined)
        return image
      },
      close: () => void this.all.delete(images)
    }
  }
}

/**
 * The copy-on-write generation of all overlays. The log state never has it, however many captures it takes while an
 * overlay is in use, so an overlay never modifies an object of the log state.
 */
export const OVERLAY_GENERATION = -2
