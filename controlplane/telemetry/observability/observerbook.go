package observability

import "isthmus.dev/isthmus/trust/observer"

// Observers are the programs elsewhere that may read this control plane's telemetry.
type Observers struct {
	// Book has their credentials; it is opened at first use.
	Book func() (*observer.Book, error)
	// Address is HOST:PORT where they ask; "": nowhere.
	Address string
}
