/**
 * Decodes a text file that a user has written [pure].
 *
 * The file must be UTF-8, with or without a byte-order mark. Other encodings are rejected with advice, because decoding
 * them as UTF-8 would yield wrong names and passwords.
 */
import { isUtf8 } from "node:buffer"

type FileText = { readonly text: string } | { readonly problem: string }

export const fileText = (bytes: Uint8Array): FileText => {
  if (isUtf16(bytes)) {
    return {
      problem:
        "is saved as UTF-16: save it as UTF-8 (in an editor by its encoding; in PowerShell with `Set-Content -Encoding utf8`)"
    }
  }
  if (!isUtf8(bytes)) {
    const fix = "save it as UTF-8 (it is probably Windows-1252 or Latin-1)"
    return { problem: `is not UTF-8, from line ${lineOfFault(bytes)} on: ${fix}` }
  }
  const text = new TextDecoder().decode(bytes)
  return text.includes("\0") ? { problem: "contains binary data: give a text file" } : { text }
}

/** Recognises UTF-16 by its byte-order mark, or by a zero byte next to the first letter. */
const isUtf16 = (bytes: Uint8Array): boolean => {
  const [first, second] = bytes
  if ((first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff)) return true
  return bytes.length >= 2 && (first === 0) !== (second === 0) && bytes.length % 2 === 0
}

const lineOfFault = (bytes: Uint8Array): number => {
  const lines = Buffer.from(bytes).toString("latin1").split("\n")
  return lines.findIndex((line) => !isUtf8(Buffer.from(line, "latin1"))) + 1
}
