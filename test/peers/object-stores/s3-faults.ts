/**
 * The S3 fake's faults. `S3Fault` affects single requests (see fault-plan.ts), and `S3FakeSettings` applies until
 * changed.
 */

export type S3Operation = "put" | "get" | "head" | "list" | "delete" | "session" | "create"

export type S3Fault =
  /** Waits, then continues. */
  | { readonly kind: "delay"; readonly ms: number }
  /** Never responds. The request takes effect only with `after`. */
  | { readonly kind: "hang"; readonly when: "before" | "after" }
  /** Closes the connection instead of responding. With `after`, this simulates a lost response. */
  | { readonly kind: "cut"; readonly when: "before" | "after" }
  /** Closes the connection after `afterBytes` bytes of the request body. The request has no effect. */
  | { readonly kind: "cut-body"; readonly afterBytes: number }
  /** Flips all bits of one byte of the request body in transit. */
  | { readonly kind: "corrupt-request"; readonly byteIndex: number }
  /** Responds with an error, before or after the request has taken effect. */
  | {
      readonly kind: "answer"
      readonly when: "before" | "after"
      readonly status: number
      readonly code: string
      /** Further elements of the error document. */
      readonly fields?: Readonly<Record<string, string>>
      readonly headers?: Readonly<Record<string, string>>
    }
  /** Responds with an error at once, and closes the connection without reading the body. */
  | { readonly kind: "answer-early"; readonly status: number; readonly code: string }
  /** Responds with an HTML page instead of an S3 response, as a proxy might. */
  | { readonly kind: "page"; readonly status: number }
  /** Flips all bits of one byte of the response body. */
  | { readonly kind: "corrupt"; readonly byteIndex: number }
  /** Sends only the first `bytes` bytes of the response body, then closes the connection. */
  | { readonly kind: "truncate"; readonly bytes: number }
  /** Silently cuts the response body to `bytes` bytes, with a matching Content-Length. */
  | { readonly kind: "shorten"; readonly bytes: number }
  /** Sets response headers. A value of undefined removes the header. */
  | { readonly kind: "headers"; readonly headers: Readonly<Record<string, string | undefined>> }

export interface S3FakeSettings {
  /** Selects the requests that fail with AccessDenied. */
  isDenied: (operation: S3Operation, key: string) => boolean
  clockAheadMs: number
  /** Ignores `If-None-Match` and overwrites, like a store without conditional writes. */
  ignoresConditions: boolean
  /** Returns unordered listings for general-purpose buckets too, as some stores do. */
  listsUnordered: boolean
  /** Secrets by access key. */
  readonly keys: Map<string, string>
  /** Simulates a versioned bucket: the response to each put has a version id. */
  isVersioned: boolean
  /** Rejects requests without the header `x-amz-request-payer: requester`. */
  requesterPays: boolean
  /** Buckets that are in another region, each with the region to which the fake redirects. */
  readonly elsewhere: Map<string, string>
}
