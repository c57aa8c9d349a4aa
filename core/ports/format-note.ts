/**
 * The key under which the database records the log's format level (core/log/format/format-level.ts). Schema migrations
 * depend on the recorded level.
 */
export const FORMAT_LEVEL_NOTE = "format-level"
