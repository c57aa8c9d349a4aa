export declare const OLDEST_NODE: string
export declare const isSupported: (version: string) => boolean
export declare const isTooOld: (version: string) => boolean
export declare const SUPPORTED_TEXT: string
export declare const NODE_PACKAGES: Readonly<Record<string, string>>
