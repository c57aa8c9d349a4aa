export declare const TESTED: { readonly oldest: string; readonly newest: string }
export declare const isTested: (version: string) => boolean
export declare const isTooOld: (version: string) => boolean
export declare const TESTED_TEXT: string
export declare const NODE_PACKAGES: Readonly<Record<string, string>>
