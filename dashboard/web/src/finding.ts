export interface Finding { code: string; level: string; object: string; path: string; message: string; fix: string }
