import { place, type Shape } from './layout'

// The layout can take half a second, so it has its own thread.
addEventListener('message', (e: MessageEvent<Shape>) => postMessage(place(e.data)))
