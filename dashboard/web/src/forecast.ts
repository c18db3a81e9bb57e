import type { ForecastCluster } from './data'

/** outgrows reports whether a cluster's load would grow by more than a factor. Any load does if it has none now. */
export const outgrows = (c: ForecastCluster, factor: number) => (c.factor === null ? c.before === 0 && c.after > 0 : c.factor > factor)
